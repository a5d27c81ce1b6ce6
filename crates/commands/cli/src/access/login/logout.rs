//! `keystead logout`: ends what `keystead login` has begun.

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use http::Uri;
use keystead_aws_client::profile::Profile;
use keystead_aws_client::{Trust, endpoints, settings};
use keystead_terminal::output;
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::eprint_line;
use serde_json::json;

use super::record::{LockedRecord, Record};

/// Arguments of `keystead logout`.
#[derive(Args)]
pub struct LogoutArguments {
    /// AWS profile that `keystead login` has written.
    #[arg(long, env = "AWS_PROFILE", default_value = "keystead", value_name = "PROFILE")]
    profile: String,
    /// Endpoint of the service; default: that of the sign-in, else the profile's.
    #[arg(long, alias = "endpoint", value_name = "URL", value_parser = settings::parse_endpoint)]
    endpoint_url: Option<Uri>,
    /// Region; default: that of the sign-in, else AWS_REGION, else the profile's.
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
}

pub async fn run(arguments: LogoutArguments) -> Result<()> {
    harden_process();
    let LogoutArguments { profile: name, endpoint_url, region } = arguments;
    let profile = Profile::open(&name)?;
    settings::select_for_login(&name);
    let (path, saved) = (profile.sign_in_path()?, profile.credentials()?);
    if saved.is_none() && !path.exists() {
        output::print_escaped(&format!("Profile {name} is not signed in."))?;
        return output::print_json_result(&json!({ "Profile": name, "WasSignedIn": false }));
    }
    let locked = LockedRecord::open(&path).await?;
    let recorded = locked.read()?;
    let has_record = recorded.is_some();
    let mut record = match recorded {
        Some(record) => record,
        None => record_of_earlier_release(endpoint_url.clone()).await?,
    };
    let mut failures = Vec::from_iter(record.end_renewal().await.err());
    if has_record {
        locked.write(&record)?;
    }
    let region = match region.or(record.region.clone()) {
        Some(region) => region,
        None => settings::region()?.context("name the cluster's Region with --region")?,
    };
    let mut cluster = record.cluster()?;
    let is_own_cluster =
        has_record && endpoint_url.as_ref().is_none_or(|url| *url == cluster.endpoint);
    cluster.endpoint = endpoint_url.unwrap_or(cluster.endpoint);
    let mut remaining = Vec::new();
    for session in record.all_sessions(saved) {
        let id = &session.credentials.access_key_id;
        match cluster.end_session(&region, &session.credentials).await {
            Ok(is_known) => ensure!(
                is_known || is_own_cluster,
                "{} does not know the session {id}: it has expired, was already revoked, or \
                 belongs to another cluster. Profile {name} keeps it",
                cluster.endpoint
            ),
            Err(error) => {
                failures.push(error.context(format!("the session {id} may still work")));
                remaining.push(session);
            }
        }
    }
    if failures.is_empty() {
        profile.clear()?;
        locked.remove()?;
        output::print_escaped(&format!("Profile {name} is signed out."))?;
        return output::print_json_result(&json!({ "Profile": name, "WasSignedIn": true }));
    }
    // Without a record, the endpoint is only a guess, so the profile keeps its session.
    if has_record {
        record.retire(&remaining);
        locked.write(&record)?;
        profile.clear()?;
    }
    failures.iter().for_each(|failure| eprint_line(&format!("{failure:#}")));
    bail!(
        "the sign-in of profile {name} is not fully revoked. Repeat this command later; to \
         give up, delete {}",
        path.display()
    )
}

/// Releases before 0.6.0 saved only the credentials.
async fn record_of_earlier_release(given: Option<Uri>) -> Result<Record> {
    let endpoint = match given {
        Some(given) => given,
        None => endpoints::of_service("sts")
            .await?
            .context("give the address of Keystead with --endpoint-url")?,
    };
    let trust = Trust::of_endpoint(&endpoint)?;
    Ok(Record { endpoint: endpoint.to_string(), trust, ..Record::default() })
}
