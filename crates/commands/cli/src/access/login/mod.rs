//! `keystead login`: signs a user in at an OIDC issuer and saves a role's credentials to a profile.

mod browser;
mod device;
pub mod logout;
mod record;
pub mod renewal;
mod role;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_aws_client::profile::{Profile, check_process};
use keystead_aws_client::sts::{RoleToAssume, claimed_session_name};
use keystead_aws_client::{Credentials, Trust, now, settings};
use keystead_sign_in::{Cause, Provider, Session, Tokens};
use keystead_terminal::output;
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::{SessionName, UnixMillis};
use serde_json::json;

use crate::arguments::provider::{ProviderArguments, Registration};
use crate::arguments::role::RoleArguments;
pub use browser::DEFAULT_REDIRECT_URI;
use browser::{Ports, RedirectUri};
use record::{LockedRecord, Record, Renewal};
use renewal::MIN_SESSION_SECONDS;

const DEFAULT_SESSION_SECONDS: u32 = 3600;
const MAX_AGE: Duration = Duration::from_secs(7 * 24 * 3600);

/// Arguments of `keystead login`.
#[derive(Args)]
pub struct LoginArguments {
    #[command(flatten)]
    provider: ProviderArguments,
    /// Sign in with a browser on this machine, and not with a code on any device.
    #[arg(long)]
    browser: bool,
    /// With --browser: the address to which the provider sends the browser back; without a port, any free one.
    #[arg(long, requires = "browser", default_value = DEFAULT_REDIRECT_URI, value_name = "URL")]
    redirect_uri: RedirectUri,
    /// Renew the session without asking, until the sign-in has this age, such as 12h; at most 7d.
    #[arg(long, value_name = "DURATION", value_parser = parse_age)]
    renew_for: Option<Duration>,
    /// OIDC scopes to request. With --browser, the provider's scopes for names and groups are the default.
    #[arg(long, default_value = "openid", default_value_if("browser", "true", None))]
    #[arg(value_name = "SCOPES")]
    scope: Option<String>,
    #[command(flatten)]
    role: RoleArguments,
    /// AWS profile to write the credentials to, in the shared credentials file.
    #[arg(long, env = "AWS_PROFILE", default_value = "keystead", value_name = "PROFILE")]
    profile: String,
}

fn parse_age(text: &str) -> Result<Duration> {
    let age = keystead_config::parse_duration(text)?;
    let allowed = Duration::from_secs(MIN_SESSION_SECONDS.into())..=MAX_AGE;
    ensure!(allowed.contains(&age), "expected a duration from 15m to 7d");
    Ok(age)
}

pub async fn run(arguments: LoginArguments) -> Result<()> {
    let LoginArguments { provider, browser, redirect_uri, renew_for, scope, role, profile: name } =
        arguments;
    // The profile is checked first, so that a problem is reported before the user signs in.
    let profile = Profile::open(&name)?;
    settings::select_for_login(&name);
    let mut role = role.into_role().await?;
    let path = profile.sign_in_path()?;
    let process = renew_for.map(|_| credential_process(&path)).transpose()?;
    // The device flow alone has always trusted the same CAs for the provider as for the cluster.
    let is_plain = !browser && renew_for.is_none();
    let registration = provider.into_registration(|| match is_plain {
        true => Ok(Trust::OfEnvironment),
        false => Trust::of_other_server(),
    })?;
    let provider = Provider::discover(registration.application()?).await?;
    let mut scope = scope.unwrap_or_else(|| provider.usual_scope());
    let mut more: &[_] = &[];
    if renew_for.is_some() {
        (scope, more) = (provider.scope_for_renewal(&scope), provider.parameters_for_renewal());
    }
    let ports = if browser { Some(Ports::open(&redirect_uri).await?) } else { None };
    if let Err(error) = end_earlier_renewal(&path).await {
        warn([format!("`keystead logout` will try again to end the earlier sign-in: {error:#}")]);
    }
    let tokens = match ports {
        Some(ports) => browser::sign_in(&provider, ports, &scope, more).await?,
        None => device::sign_in(&provider, &scope).await?,
    };
    let token = &tokens.id_token;
    // People can often choose their own `preferred_username` or `email`, but not their subject.
    let usual_name = match is_plain {
        true => {
            claimed_session_name(token.expose()).unwrap_or(SessionName::fitting(token.subject()))
        }
        false => token.session_name(),
    };
    role.session_name.get_or_insert(usual_name);
    let renewal = renew_for.map(|age| plan_renewal((registration, scope), &tokens, &mut role, age));
    let renewal = renewal.transpose()?;
    let credentials = role::assume(&role, token).await?;
    // A script that uses only the device flow expects no further call, and no secret in a second file.
    let has_region = is_plain && settings::region().is_ok_and(|region| region.is_some());
    let region = if has_region { settings::region()? } else { role::region(&role, token).await };
    let replaced = profile.credentials().unwrap_or_default().filter(|_| !is_plain);
    let until = match (renewal, process) {
        (Some(renewal), Some(process)) => {
            let until = UnixMillis(renewal.ends).to_string();
            let renewing = Some((renewal, Session::from_json(&credentials)?));
            remember(&path, (&role, region), replaced, renewing).await?;
            profile.save_process(&process.each_ref().map(String::as_str))?;
            until
        }
        _ => {
            profile.save_credentials(&credentials)?;
            // Without the record, `keystead logout` asks for the endpoint.
            let _ = remember(&path, (&role, region), replaced, None).await;
            credentials["Expiration"].as_str().unwrap_or_default().to_owned()
        }
    };
    output::print_escaped(&format!("Profile {name} is signed in until {until}."))?;
    output::print_json_result(&json!({
        "Profile": name,
        "RoleArn": role.role_arn,
        "Expiration": until,
        "Renews": renew_for.is_some(),
    }))
}

fn credential_process(record: &Path) -> Result<[String; 4]> {
    let text = |path: &Path| {
        path.to_str().map(str::to_owned).with_context(|| format!("{} is not UTF-8", path.display()))
    };
    let program = text(&std::env::current_exe().context("find this program")?)?;
    let words = [program, "credentials".to_owned(), "renew".to_owned(), text(record)?];
    check_process(&words.each_ref().map(String::as_str))?;
    Ok(words)
}

/// Also shortens the first session, if it would outlast the sign-in.
fn plan_renewal(
    (registration, scope): (Registration, String),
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
    let session_seconds = role.duration_seconds.unwrap_or(DEFAULT_SESSION_SECONDS).min(age_seconds);
    role.duration_seconds = Some(session_seconds);
    Ok(Renewal {
        registration,
        scope,
        refresh_token: refresh_token.to_string(),
        subject: tokens.id_token.subject().to_owned(),
        role_arn: role.role_arn.clone(),
        session_name: role.session_name.clone().unwrap_or_default(),
        session_seconds,
        ends: now().plus(u64::from(age_seconds) * 1000).0,
        failed_at: None,
    })
}

/// This comes before the new sign-in, because Google and Keycloak would end the new token with the old.
async fn end_earlier_renewal(path: &Path) -> Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let locked = LockedRecord::open(path).await?;
    let Some(mut record) = locked.read()?.filter(|record| record.renewal.is_some()) else {
        return Ok(());
    };
    eprint_line("The profile's earlier sign-in no longer renews its session.");
    let ended = record.end_renewal().await;
    locked.write(&record).and(ended)
}

async fn remember(
    path: &Path,
    (role, region): (&RoleToAssume, Option<String>),
    replaced: Option<Credentials>,
    renewing: Option<(Renewal, Session)>,
) -> Result<()> {
    let locked = LockedRecord::open(path).await?;
    let (endpoint, trust) = (role.endpoint.to_string(), Trust::of_endpoint(&role.endpoint)?);
    let (mut earlier, mut unrevoked) = (Vec::new(), Vec::new());
    if let Some(record) = locked.read().unwrap_or_default() {
        earlier.extend(record.all_sessions(replaced).into_iter().filter(|one| !one.has_expired()));
        if record.endpoint != endpoint && !earlier.is_empty() {
            warn([format!(
                "the profile's sessions at {} stay valid until they expire",
                record.endpoint
            )]);
            earlier.clear();
        }
        unrevoked.extend(record.unrevoked.into_iter().chain(record.renewal));
    }
    let (renewal, session) = renewing.unzip();
    let sessions = session.iter().map(Session::expose).collect();
    let earlier_sessions = earlier.iter().map(Session::expose).collect();
    locked.write(&Record {
        endpoint,
        trust,
        region,
        sessions,
        earlier_sessions,
        renewal,
        unrevoked,
    })
}
