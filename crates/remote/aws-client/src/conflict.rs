//! Finds out whether `KEYSTEAD_PROFILE` and `AWS_ENDPOINT_URL_KMS` name different clusters.
//!
//! A cluster has many names: those of its machines, and those of its load balancers.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use http::Uri;
use serde_json::json;
use tokio::net::lookup_host;
use tokio::time::timeout;

use crate::client::Client;
use crate::credentials::Credentials;
use crate::profile_setting::Setting;
use crate::route::{Route, Trust};
use crate::sections::Section;
use crate::settings::parse_endpoint;
use crate::shared_files::SharedFiles;
use crate::transport::{host_and_port, is_https};
use crate::{machines, profile_folder};

/// A person waits for each step of the comparison, and sees nothing meanwhile.
const TIMEOUT: Duration = Duration::from_secs(3);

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
    let is_same_cluster = leads_to_known_address(&of_variable, &of_profile, folder).await
        || Box::pin(have_same_identity([&of_variable, &of_profile], folder, &profile)).await;
    (!is_same_cluster).then_some(Conflict { of_profile, of_variable })
}

/// Whether the endpoint leads to the profile's own, or to one of its machines. They may be down or sealed.
async fn leads_to_known_address(endpoint: &Uri, of_profile: &Uri, folder: &Path) -> bool {
    let machines = machines::read(folder).unwrap_or_default();
    let present = machines.into_iter().filter(|machine| !machine.is_removed);
    let mut known: Vec<_> = present.map(|machine| (machine.host, machine.client_port)).collect();
    known.push(host_and_port(of_profile));
    let (host, port) = host_and_port(endpoint);
    known.retain(|(_, known_port)| *known_port == port);
    if known.iter().any(|(known_host, _)| known_host.eq_ignore_ascii_case(&host)) {
        return true;
    }
    let others = join_all(known.iter().map(|(known_host, _)| addresses_of(known_host, port)));
    let (own, others) = tokio::join!(addresses_of(&host, port), others);
    others.iter().any(|addresses| !addresses.is_disjoint(&own))
}

/// Whether both endpoints name the same cluster and timeline. That they accept the same CA and access key
/// proves nothing, because a restored copy does that too.
async fn have_same_identity(endpoints: [&Uri; 2], folder: &Path, profile: &Section) -> bool {
    let [first, second] = endpoints.map(|endpoint| identity_at(endpoint, folder, profile));
    let answers = timeout(TIMEOUT, async { tokio::join!(first, second) }).await;
    matches!(answers, Ok((Some(first), Some(second))) if first == second)
}

/// Returns the cluster's id and its timeline, which nodes before 0.7.0 do not tell.
async fn identity_at(endpoint: &Uri, folder: &Path, profile: &Section) -> Option<(String, String)> {
    // Without a certificate from the profile's CA, an endpoint gets no signed request.
    if !is_https(endpoint) {
        return None;
    }
    let trust = Trust::file_or_system(Some(folder.join(profile_folder::CA_FILE)));
    let client =
        Client::new(endpoint.clone(), profile.get(Setting::Region)?, access_key_in(profile)?);
    let client = client.with_route(Route::trusting(trust));
    let caller = client.call_service("keystead", "Keystead.GetCaller", &json!({})).await.ok()?;
    Some((caller["ClusterId"].as_str()?.to_owned(), caller["Timeline"].as_str()?.to_owned()))
}

fn access_key_in(profile: &Section) -> Option<Credentials> {
    Some(Credentials {
        access_key_id: profile.get(Setting::AccessKeyId)?.to_owned(),
        secret_access_key: profile.get(Setting::SecretAccessKey)?.to_owned().into(),
        session_token: profile.get(Setting::SessionToken).map(|token| token.to_owned().into()),
    })
}

/// A name that cannot be resolved has no addresses.
async fn addresses_of(host: &str, port: u16) -> HashSet<SocketAddr> {
    match timeout(TIMEOUT, lookup_host((host, port))).await {
        Ok(Ok(addresses)) => addresses.collect(),
        _ => HashSet::new(),
    }
}
