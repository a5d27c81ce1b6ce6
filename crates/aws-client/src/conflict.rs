//! Finds out whether `KEYSTEAD_PROFILE` and `AWS_ENDPOINT_URL_KMS` name different clusters.
//!
//! A cluster has many names: those of its machines, and those of its load balancers.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use http::Uri;
use keystead_net::client::PooledClient;
use keystead_net::trusted_cas;
use serde_json::json;
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::client::Client;
use crate::credentials::Credentials;
use crate::profile_setting::Setting;
use crate::sections::Section;
use crate::settings::parse_endpoint;
use crate::shared_files::SharedFiles;
use crate::transport::{error_code, is_https, read_cas, try_connection};
use crate::{machines, profile_folder};

const TIMEOUT: Duration = Duration::from_secs(10);

/// The endpoints that the two variables name. The profile's counts.
pub struct Conflict {
    pub of_profile: Uri,
    pub of_variable: Uri,
}

/// An unknown endpoint that does not answer counts as another cluster, such as a stopped development node.
///
/// `AWS_ENDPOINT_URL` causes no conflict, because it often names an S3 store. Neither does a profile
/// that cannot be read: the command reports that when it needs the profile.
pub async fn find() -> Option<Conflict> {
    let name = profile_folder::implied()?;
    let of_variable = parse_endpoint(&std::env::var("AWS_ENDPOINT_URL_KMS").ok()?).ok()?;
    let files = SharedFiles::of_folder(&name).ok()?;
    let of_profile = parse_endpoint(&files.endpoint(&name, "kms")?).ok()?;
    let profile = files.profile(&name)?;
    let folder = Path::new(&name);
    if of_profile.authority() == of_variable.authority() || is_listed(folder, &of_variable) {
        return None;
    }
    let comparing = async {
        if is_https(&of_variable) {
            accepts_profile(&of_variable, folder, &profile).await
        } else {
            share_an_address(&of_profile, &of_variable).await
        }
    };
    let is_same_cluster = matches!(timeout(TIMEOUT, Box::pin(comparing)).await, Ok(Ok(true)));
    (!is_same_cluster).then_some(Conflict { of_profile, of_variable })
}

/// Whether the endpoint is one of the profile's machines, which may be down.
fn is_listed(folder: &Path, endpoint: &Uri) -> bool {
    machines::read(folder).unwrap_or_default().iter().any(|machine| {
        !machine.is_removed
            && endpoint.host().is_some_and(|host| host.eq_ignore_ascii_case(&machine.host))
            && port_of(endpoint) == machine.client_port
    })
}

/// Whether the endpoint has a certificate from the profile's CA, and knows the profile's access key.
/// The CA alone proves little, because a company's CA signs for all its clusters.
async fn accepts_profile(endpoint: &Uri, folder: &Path, profile: &Section) -> Result<bool> {
    let cas = read_cas("the profile's CA", &folder.join(profile_folder::CA_FILE))?;
    let tls = trusted_cas::client_config(cas)?;
    let Some(credentials) = access_key_in(profile) else {
        // The profile of an operator has only a certificate.
        return Ok(try_connection(tls, endpoint.clone()).await.is_ok());
    };
    let region = profile.get(Setting::Region).context("the profile has no Region")?;
    let client = Client::new(endpoint.clone(), region, credentials);
    let pool = PooledClient::new(tls, None);
    Ok(match client.call_pooled(&pool, "ListKeys", &json!({ "Limit": 1 })).await {
        Ok(_) => true,
        Err(error) => error_code(&error) == Some("AccessDeniedException"),
    })
}

fn access_key_in(profile: &Section) -> Option<Credentials> {
    Some(Credentials {
        access_key_id: profile.get(Setting::AccessKeyId)?.to_owned(),
        secret_access_key: profile.get(Setting::SecretAccessKey)?.to_owned().into(),
        session_token: profile.get(Setting::SessionToken).map(|token| token.to_owned().into()),
    })
}

/// Without TLS, an endpoint cannot prove who it is. So it gets no request, and only its address counts.
async fn share_an_address(one: &Uri, other: &Uri) -> Result<bool> {
    Ok(!addresses_of(one).await?.is_disjoint(&addresses_of(other).await?))
}

async fn addresses_of(endpoint: &Uri) -> Result<HashSet<SocketAddr>> {
    let host = endpoint.host().context("the endpoint has no host")?.trim_matches(['[', ']']);
    Ok(lookup_host((host, port_of(endpoint))).await?.collect())
}

fn port_of(endpoint: &Uri) -> u16 {
    endpoint.port_u16().unwrap_or(if is_https(endpoint) { 443 } else { 80 })
}
