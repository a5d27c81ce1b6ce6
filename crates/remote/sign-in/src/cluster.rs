//! The cluster's part of a sign-in: a person's roles, and the beginning and the end of a session.

use std::time::Duration;

use anyhow::Result;
use http::Uri;
use keystead_aws_client::sts::RoleToAssume;
use keystead_aws_client::{
    Client, Credentials, Route, ServiceError, call_unsigned, error_code, now,
};
use keystead_review_api::credentials::RevokeCredentials;
use keystead_review_api::sign_in::{AssumableRoles, ListRolesForWebIdentity, SignInRefusal};
use keystead_types::JsonOperation;
use keystead_types::{AccountId, UnixMillis};
use serde_json::json;

use crate::failure::{Cause, Failure};
use crate::id_token::IdToken;

/// AssumeRoleWithWebIdentity takes no longer token.
const MAX_TOKEN_BYTES: usize = 20_000;
/// Clocks that differ by less count as equal. A node allows an issuer as much.
const SAME_TIME_MS: u64 = 60_000;
/// A node refuses signatures whose time is further off.
const MAX_SIGNATURE_SKEW_MS: u64 = 5 * 60_000;
const THROTTLED_ATTEMPTS: u32 = 8;
const THROTTLED_DELAY: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub struct Cluster {
    pub endpoint: Uri,
    pub route: Route,
}

impl Cluster {
    /// Returns the roles of an account that the token may assume: at least one.
    pub async fn roles_of(
        &self,
        account: AccountId,
        token: &IdToken,
        session_name: &str,
    ) -> Result<AssumableRoles, Failure> {
        let length = token.expose().len();
        if length > MAX_TOKEN_BYTES {
            let text = format!("the token has {length} bytes, and may have {MAX_TOKEN_BYTES}");
            return Err(Cause::TooManyGroups.because(text));
        }
        let input = json!(ListRolesForWebIdentity {
            account: account.to_string(),
            web_identity_token: token.expose().to_owned(),
            role_session_name: session_name.to_owned(),
        });
        let target = ListRolesForWebIdentity::DECLARATION.target();
        let call = || call_unsigned(&self.route, &self.endpoint, &target, &input);
        let output = patiently(call).await.map_err(|error| explain(&error, token))?;
        let roles: AssumableRoles = serde_json::from_value(output)
            .map_err(|_| Cause::ClusterDown.because("its list of roles cannot be read"))?;
        if roles.now.abs_diff(now().0) > MAX_SIGNATURE_SKEW_MS {
            let (own, cluster) = (now(), UnixMillis(roles.now));
            return Err(Cause::WrongClock.because(format!(
                "the machine that runs this program has {own}, and the cluster has {cluster}"
            )));
        }
        Ok(roles)
    }

    /// Returns the request for a session. The caller may set its name and its duration.
    pub fn role(&self, arn: &str) -> RoleToAssume {
        RoleToAssume {
            role_arn: arn.to_owned(),
            endpoint: self.endpoint.clone(),
            is_from_profile: false,
            session_name: None,
            duration_seconds: None,
            route: self.route.clone(),
        }
    }

    pub fn client(&self, region: &str, credentials: &Credentials) -> Client {
        Client::new(self.endpoint.clone(), region, credentials.clone())
            .with_route(self.route.clone())
    }

    /// Lets a session revoke itself and the sessions that came from it, which needs no permission.
    /// What else it has made stays, such as an application's access key. Returns `false` if the
    /// cluster does not accept the session: it was revoked before, or it is another cluster's.
    pub async fn end_session(&self, region: &str, credentials: &Credentials) -> Result<bool> {
        let id = Some(credentials.access_key_id.clone());
        let input =
            json!(RevokeCredentials { id, with_sessions: true, ..RevokeCredentials::default() });
        let client = self.client(region, credentials);
        let target = RevokeCredentials::DECLARATION.target();
        let service = RevokeCredentials::DECLARATION.service.signing_name;
        match patiently(|| client.call_service(service, &target, &input)).await {
            Err(error) if Self::is_too_old(&error) => Err(error.context(
                "until all nodes run 0.6.0, only `keystead account revoke-sessions --role` revokes \
                 a session",
            )),
            Err(error) if !Self::has_session_ended(&error) => Err(error),
            Err(error) => Ok(error_code(&error) == Some("ExpiredTokenException")),
            Ok(_) => Ok(true),
        }
    }

    pub fn is_too_old(error: &anyhow::Error) -> bool {
        matches!(
            error_code(error),
            Some("UnknownOperationException" | "UnsupportedOperationException")
        )
    }

    /// Whether the error says that the caller's session has expired, or was revoked.
    pub fn has_session_ended(error: &anyhow::Error) -> bool {
        matches!(error_code(error), Some("ExpiredTokenException" | "UnrecognizedClientException"))
    }
}

/// Many people of one company sign in at the same minute.
async fn patiently<T, F: Future<Output = Result<T>>>(call: impl Fn() -> F) -> Result<T> {
    for attempt in 1..THROTTLED_ATTEMPTS {
        match call().await {
            Err(error) if error_code(&error) == Some("ThrottlingException") => {
                tokio::time::sleep(THROTTLED_DELAY * attempt).await;
            }
            result => return result,
        }
    }
    call().await
}

fn explain(error: &anyhow::Error, token: &IdToken) -> Failure {
    let answer = error.downcast_ref::<ServiceError>();
    let refusal = answer.and_then(|answer| Some((SignInRefusal::of_code(&answer.code)?, answer)));
    let Some((refusal, ServiceError { message, .. })) = refusal else {
        return match error_code(error) {
            Some("UnknownOperationException") => {
                Cause::ClusterTooOld.because("it cannot list the roles of a person")
            }
            _ => Cause::ClusterDown.because(format!("{error:#}")),
        };
    };
    let cause = match refusal {
        SignInRefusal::UnknownIssuer | SignInRefusal::UnknownClient => Cause::NotConnected,
        SignInRefusal::IssuerKeysUnavailable => Cause::KeysUnavailable,
        SignInRefusal::TokenNotCurrent => return blame_clock(message, token.issued_at()),
        SignInRefusal::InvalidToken => Cause::InvalidToken,
        SignInRefusal::PersonRevoked => Cause::Revoked,
        SignInRefusal::SignInPredatesRevocation => Cause::SignedInTooEarly,
        SignInRefusal::IncompleteClaim => Cause::TooManyGroups,
        SignInRefusal::MissingClaim => Cause::MissingGroups,
        SignInRefusal::NoMatchingRole => Cause::NoMatchingGroup,
    };
    cause.because(message)
}

/// The token is a moment old, and yet the cluster refuses its times. This machine's clock decides.
fn blame_clock(message: &str, issued_at: Option<UnixMillis>) -> Failure {
    let own = now();
    let verdict = match issued_at {
        Some(time) if time.0.abs_diff(own.0) <= SAME_TIME_MS => format!(
            "The provider and this program agree that it is {time}, so the cluster's clock is \
             probably wrong."
        ),
        Some(time) => format!(
            "The provider has {time} and this program has {own}, so the provider's clock is \
             probably wrong."
        ),
        None => format!("This program has {own}, and the provider's token does not name its time."),
    };
    Cause::WrongClock.because(format!("{message} {verdict}"))
}
