//! The routes `auth/METHOD/login`, which give sessions of STS as tokens.
//!
//! Vault's operators choose the path of each method, so the parameters select the method here.

use keystead_api::messages;
use keystead_api::query::{self, FaultCode, Params, ResponseFormat};
use keystead_auth::credentials::Credentials;
use keystead_crypto::bearer_token;
use keystead_iam::CERTIFICATE_SESSION_SECONDS;
use keystead_iam::service::SIGN_IN;
use keystead_net::client_certificate::CertIdentity;
use keystead_net::workloads;
use keystead_state_machine::View;
use keystead_types::{IamArn, RootOrUserArn};
use serde_json::Value;

use crate::call::{Call, Output};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::mounts::APPROLE_SESSION_SECONDS;
use crate::{parameters, tokens};

/// A call of STS.
pub(crate) struct Login {
    action: &'static str,
    parameters: Vec<(&'static str, String)>,
    credentials: Option<Credentials>,
}

pub(crate) fn is_login(path: &[&str]) -> bool {
    matches!(path, ["auth", _, .., "login"] | ["auth", _, .., "login", _])
}

pub(crate) enum Method {
    /// The methods JWT and Kubernetes, whose role must still be looked up.
    Jwt { token: String, role: String },
    /// The methods AppRole and cert.
    Credentials(Box<Login>),
}

impl Method {
    pub fn read(call: &Call<'_>, path: &[&str], fields: &mut Fields) -> Result<Self, Fault> {
        // Such a path ends with the name of a user.
        if path.last() != Some(&"login") {
            return Err(Fault::invalid(
                "passwords are not supported: use a JWT, an AppRole or a certificate",
            ));
        }
        let given: parameters::Login = fields.take();
        let login = match (given.jwt.word()?, given.role_id.word()?, call.services.certificate) {
            (Some(token), None, _) => return read_jwt(token, fields.take()),
            (None, Some(id), _) => with_access_key(&id, fields.take())?,
            (None, None, Some(certificate)) => with_certificate(call, certificate, fields.take())?,
            _ => {
                return Err(Fault::invalid(
                    "a login needs either jwt and role, or role_id and secret_id, or a client certificate",
                ));
            }
        };
        Ok(Self::Credentials(Box::new(login)))
    }
}

pub(crate) async fn log_in(call: &Call<'_>, method: Method, path: &str) -> Result<Output, Fault> {
    let view = &*call.latest_view().await?;
    let login = match method {
        Method::Jwt { token, role } => with_token(call, view, token, role)?,
        Method::Credentials(login) => *login,
    };
    let used_certificate = matches!(login.credentials, Some(Credentials::Certificate(_)));
    let used_approle = matches!(login.credentials, Some(Credentials::AccessKey { .. }));
    let lease_seconds = call.services.mounts.approle_lease_seconds.filter(|_| used_approle);
    let reply = invoke(call, login).await?;
    let text = |name| reply["Credentials"][name].as_str().ok_or_else(messages::internal);
    let (session_token, secret) = (text("SessionToken")?, text("SecretAccessKey")?);
    let bearer_token = &bearer_token::of_session(session_token, secret);
    let login = tokens::login::Login { path, used_certificate, lease_seconds, view, bearer_token };
    tokens::login::issue(call, login).await
}

fn read_jwt(token: String, given: parameters::JwtLogin) -> Result<Method, Fault> {
    let role = given.role.word()?.ok_or_else(|| Fault::invalid("missing role"))?;
    Ok(Method::Jwt { token, role })
}

fn with_token(call: &Call<'_>, view: &View, token: String, role: String) -> Result<Login, Fault> {
    let parameters = vec![("RoleArn", role_arn(call, view, role)?), ("WebIdentityToken", token)];
    Ok(Login { action: "AssumeRoleWithWebIdentity", parameters, credentials: None })
}

/// A name stands for a role in the account of the mounts, whatever its path is.
fn role_arn(call: &Call<'_>, view: &View, role: String) -> Result<String, Fault> {
    if role.starts_with("arn:") {
        return Ok(role);
    }
    let invalid = |_| Fault::invalid("role must be the name or the ARN of an IAM role");
    let (name, account) = (role.parse().map_err(invalid)?, call.services.mounts.account);
    Ok(match view.role_named(account, &name) {
        Some(known) => known.arn().to_string(),
        // STS denies a missing role like any other.
        None => format!("arn:aws:iam::{account}:role/{role}"),
    })
}

/// The method AppRole.
fn with_access_key(id: &str, given: parameters::AppRoleLogin) -> Result<Login, Fault> {
    let secret = given.secret_id.word()?.ok_or_else(|| Fault::invalid("missing secret_id"))?;
    // Clients read both from files, which may end with a line end.
    let (id, secret) = (id.trim().to_owned(), secret.trim().to_owned().into());
    Ok(of_user(Credentials::AccessKey { id, secret }, APPROLE_SESSION_SECONDS))
}

/// The method cert.
fn with_certificate(
    call: &Call<'_>,
    certificate: &CertIdentity,
    given: parameters::CertificateLogin,
) -> Result<Login, Fault> {
    given.secret_id.refuse("without role_id, the login would use the client certificate")?;
    let role_name = |role: &IamArn| role.role_name().map(ToString::to_string);
    let own_name = match certificate {
        CertIdentity::Principal(RootOrUserArn::Root(_)) => Some("root".to_owned()),
        CertIdentity::Principal(RootOrUserArn::User(user)) => {
            user.user_name().map(ToString::to_string)
        }
        CertIdentity::Role(named) => role_name(&named.role),
        CertIdentity::Workload { id, .. } => {
            workloads::find_role(&call.services.region.settings.workloads, id).and_then(role_name)
        }
    };
    for field in [given.name, given.role] {
        let name = field.name();
        if let Some((asked, own)) = field.word()?.zip(own_name.as_ref())
            && !asked.eq_ignore_ascii_case(own)
        {
            return Err(Fault::invalid(format!(
                "{name} must be {own}: the certificate is for no other"
            )));
        }
    }
    let credentials = Credentials::Certificate(certificate.clone());
    Ok(match certificate {
        CertIdentity::Principal(_) => of_user(credentials, CERTIFICATE_SESSION_SECONDS),
        _ => Login { action: "AssumeRole", parameters: Vec::new(), credentials: Some(credentials) },
    })
}

fn of_user(credentials: Credentials, seconds: u64) -> Login {
    let parameters = vec![("DurationSeconds", seconds.to_string())];
    Login { action: "GetSessionToken", parameters, credentials: Some(credentials) }
}

/// Returns the result of the action.
async fn invoke(call: &Call<'_>, login: Login) -> Result<Value, Fault> {
    let (Login { action, parameters, credentials }, mut form) = (login, Params::default());
    form.set("Action", action);
    parameters.iter().for_each(|(name, value)| form.set(name, value));
    let mut context = call.context_for_record()?;
    if let Some(credentials) = credentials {
        context.credentials = credentials;
    }
    let (region, audit) = (call.services.region, call.services.audit);
    let reply = SIGN_IN.invoke(region, audit, &context, Ok(form), ResponseFormat::Json);
    let reply = Box::pin(reply).await.map_err(|fault| refusal(&fault))?;
    let mut reply: Value = serde_json::from_str(&reply).map_err(|_| messages::internal())?;
    Ok(reply[format!("{action}Response")][format!("{action}Result")].take())
}

fn refusal(fault: &query::Fault) -> Fault {
    let status = match fault.code() {
        FaultCode::Throttling => 429,
        // Vault's clients try again only after such a status.
        FaultCode::IDPCommunicationError => 503,
        _ if fault.http_status() >= 500 => fault.http_status(),
        _ => 400,
    };
    Fault::new(status, format!("the login failed: {}", fault.message()))
}
