//! `keystead login`: signs a user in at an OIDC issuer and saves a role's credentials to a profile.

mod browser;
mod cluster_settings;
mod credential_process;
mod device;
mod earlier;
pub mod logout;
mod options;
mod record;
pub mod renewal;
mod role;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use keystead_aws_client::profile::Profile;
use keystead_aws_client::sts::{RoleToAssume, claimed_session_name};
use keystead_aws_client::{Route, Trust, now, settings};
use keystead_sign_in::{Cause, Provider, Session, Tokens};
use keystead_terminal::output;
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::{SessionName, UnixMillis};
use serde_json::json;

use crate::arguments::provider::Registration;
pub use browser::DEFAULT_REDIRECT_URI;
use browser::Ports;
use options::Options;
pub use options::{LoginArguments, MissingOptions};
use record::{LockedRecord, Record, Renewal};

const DEFAULT_SESSION_SECONDS: u32 = 3600;

/// All that is checked before the user is asked to sign in.
struct Login {
    profile: Profile,
    /// The path of the profile's record.
    path: PathBuf,
    options: Options,
    role: RoleToAssume,
    registration: Registration,
    provider: Provider,
    scope: String,
    /// The `credential_process`, if the sign-in renews itself.
    process: Option<[String; 4]>,
}

pub async fn run(arguments: LoginArguments) -> Result<()> {
    let login = Login::prepare(arguments).await?;
    let mut until = login.sign_in().await?;
    if !login.renews_after_ending_earlier().await {
        eprint_line(
            "The provider has revoked this sign-in together with the earlier one. Sign in once \
             more.",
        );
        until =
            login.sign_in().await.context("the profile has a session, but does not renew it")?;
        ensure!(
            login.renews_after_ending_earlier().await,
            "the profile has a session, but the provider has revoked its refresh token; repeat \
             this command"
        );
    }
    let name = login.profile.name();
    output::print_escaped(&format!("Profile {name} is signed in until {until}."))?;
    output::print_json_result(&json!({
        "Profile": name,
        "RoleArn": login.role.role_arn,
        "Expiration": until,
        "Renews": login.process.is_some(),
    }))
}

impl Login {
    async fn prepare(arguments: LoginArguments) -> Result<Self> {
        let profile = Profile::open(&arguments.profile)?;
        settings::select_for_login(profile.name());
        let options = Options::choose(arguments, &profile)?;
        let mut role = options.role()?.into_role().await?;
        if let Some(ca) = &options.ca {
            role.route = Route::trusting(Trust::File(ca.clone()));
        }
        let path = profile.sign_in_path()?;
        let process = options.renew_for.map(|_| credential_process::words(&path)).transpose()?;
        // The device flow alone has always trusted the same CAs for the provider as for the cluster.
        let registration = options.provider().into_registration(|| match options.is_plain() {
            true => Ok(Trust::OfEnvironment),
            false => Trust::of_other_server(),
        })?;
        let provider = Provider::discover(registration.application()?).await?;
        warn(provider.warning_about_claims());
        let mut scope = options.scope.clone().unwrap_or_else(|| match options.browser {
            true => provider.usual_scope(),
            false => "openid".to_owned(),
        });
        if options.renew_for.is_some() {
            scope = provider.scope_for_renewal(&scope);
        }
        Ok(Self { profile, path, options, role, registration, provider, scope, process })
    }

    async fn ask_user(&self) -> Result<Tokens> {
        let Self { options, provider, scope, .. } = self;
        let ports = match options.browser {
            true => Some(Ports::open(&options.redirect_uri.parse()?).await?),
            false => None,
        };
        warn(earlier::end_if_over(&self.path).await.err().as_ref().map(earlier::not_ended));
        let Some(ports) = ports else { return device::sign_in(provider, scope).await };
        let for_renewal = options.renew_for.map(|_| provider.parameters_for_renewal(scope));
        browser::sign_in(provider, ports, scope, for_renewal.unwrap_or_default()).await
    }

    /// Returns the time until which the profile works. Changes the profile only once it has a session.
    async fn sign_in(&self) -> Result<String> {
        let Self { profile, path, options, provider, .. } = self;
        let tokens = self.ask_user().await?;
        let token = &tokens.id_token;
        // People can often choose their own `preferred_username` or `email`, but not their subject.
        let usual_name = match options.is_plain() {
            true => claimed_session_name(token.expose())
                .unwrap_or(SessionName::fitting(token.subject())),
            false => token.session_name(),
        };
        let mut role = self.role.clone();
        role.session_name.get_or_insert(usual_name);
        let renewal = options.renew_for.map(|age| self.plan_renewal(&tokens, &mut role, age));
        let renewal = renewal.transpose()?;
        let credentials = role::assume(provider, &role, token).await?;
        // A script that uses only the device flow expects no further call, and no secret in a second file.
        let is_known = options.is_plain()
            && !cluster_settings::leads_elsewhere(profile.name(), &role.endpoint);
        let given_region = settings::region().unwrap_or_default().filter(|_| is_known);
        let named_region = match given_region {
            Some(_) => None,
            None => role::region(&role, token).await,
        };
        let replaced = profile.credentials().unwrap_or_default().filter(|_| !options.is_plain());
        let mut record = Record::new(&role, given_region.or(named_region.clone()))?;
        let until = match (renewal, &self.process) {
            (Some(renewal), Some(process)) => {
                let until = UnixMillis(renewal.ends).to_string();
                record.renewal = Some(renewal);
                record.set_sessions(&[Session::from_json(&credentials)?]);
                LockedRecord::open(path).await?.replace(record, replaced)?;
                profile.save_process(&process.each_ref().map(String::as_str))?;
                until
            }
            _ => {
                profile.save_credentials(&credentials)?;
                // Without the record, `keystead logout` asks for the endpoint.
                let locked = LockedRecord::open(path).await;
                let _ = locked.and_then(|locked| locked.replace(record, replaced));
                credentials["Expiration"].as_str().unwrap_or_default().to_owned()
            }
        };
        self.save_settings(named_region.as_deref()).await;
        Ok(until)
    }

    /// Also shortens the first session, if it would outlast the sign-in.
    fn plan_renewal(
        &self,
        tokens: &Tokens,
        role: &mut RoleToAssume,
        age: Duration,
    ) -> Result<Renewal> {
        let refresh_token = tokens.refresh_token.as_ref().ok_or_else(|| {
        Cause::ScopeRefused.because(
            "--renew-for needs a refresh token, and the provider gave none. The client may need the \
             scope offline_access, or the grant type refresh_token",
        )
    })?;
        let age_seconds = u32::try_from(age.as_secs())?;
        let session_seconds =
            role.duration_seconds.unwrap_or(DEFAULT_SESSION_SECONDS).min(age_seconds);
        role.duration_seconds = Some(session_seconds);
        Ok(Renewal {
            registration: self.registration.clone(),
            scope: self.provider.scope_to_repeat(&self.scope, tokens),
            refresh_token: refresh_token.to_string(),
            subject: tokens.id_token.subject().to_owned(),
            role_arn: role.role_arn.clone(),
            session_name: role.session_name.clone().unwrap_or_default(),
            session_seconds,
            ends: now().plus(u64::from(age_seconds) * 1000).0,
            failed_at: None,
            failure: None,
        })
    }

    /// The session works without these files, and a script may not be able to write them.
    async fn save_settings(&self, region: Option<&str>) {
        let Self { profile, options, role, .. } = self;
        let ca = options.ca.as_deref();
        let completed =
            cluster_settings::complete(profile.name(), &role.endpoint, region, ca).await;
        warn(completed.unwrap_or_else(|error| vec![format!("{error:#}")]));
        if let Err(error) = options.remember(profile) {
            warn([format!("the options are not remembered: {error:#}")]);
        }
    }

    async fn renews_after_ending_earlier(&self) -> bool {
        if !self.path.exists() {
            return true;
        }
        let renews = earlier::end_replaced(&self.path, &self.provider).await;
        renews.inspect_err(|error| warn([earlier::not_ended(error)])).unwrap_or(true)
    }
}
