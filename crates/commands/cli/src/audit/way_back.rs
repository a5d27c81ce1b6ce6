//! The part of `keystead audit trace` that asks for the present state, and prints the way back.

use std::collections::BTreeSet;

use anyhow::Result;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto::{ListRegionPeersRequest, ReviewRequest};
use keystead_audit_api::client::Start;
use keystead_aws_client::Client;
use keystead_cluster_client::{Backend, IamLists};
use keystead_install::prepared::operator_profile;
use keystead_review_api::{FoundKey, GetKeyDetails, KeyDetails};
use keystead_terminal::output::{escape_controls, print_line};
use keystead_types::JsonOperation;
use keystead_types::shell::quote;
use keystead_types::{CredentialId, UnixMillis};
use keystead_way_back::{Check, Findings, PresentState, Step};
use serde_json::{Value, json};

use super::source::Source;

const LISTS_OF_IAM: [(&str, &str); 3] =
    [("User", "UserDetailList"), ("Group", "GroupDetailList"), ("Role", "RoleDetailList")];

/// Reads what the caller may read. Each step says how it was checked, so a refusal is no error.
pub async fn read_present_state(source: &mut Source, findings: &Findings) -> PresentState {
    let is_live = !matches!(source, Source::Files(_));
    let mut present = PresentState { is_live, ..PresentState::default() };
    for key in findings.keys() {
        if let Some(details) = read_key(source, key).await {
            present.keys.insert(key.to_owned(), details);
        }
    }
    if !findings.concerns_iam() {
        return present;
    }
    // Other AWS credentials than those of the operator's profile may belong to another cluster.
    let client = match source {
        Source::Account(client) => Some(client.clone()),
        Source::Operator(..) if operator_profile::is_in_selected_folder() => {
            Client::from_environment(None).await.ok()
        }
        _ => None,
    };
    if let Some(client) = client
        && let Ok(account) = client.account().await
        && findings.concerns_iam_of(&account)
        && let Ok(entities) = read_entities(&client).await
    {
        present.entities.insert(account, entities);
    }
    present
}

/// Returns `None` if the key cannot be read, and `Some(None)` if it does not exist.
async fn read_key(source: &mut Source, key: &str) -> Option<Option<KeyDetails>> {
    let input = GetKeyDetails { key_id: key.to_owned() };
    match source {
        Source::Operator(client, _) => {
            let mut parts = key.split(':').skip(3).map(str::to_owned);
            let request = ReviewRequest {
                region: parts.next()?,
                account: parts.next()?,
                operation: GetKeyDetails::NAME.to_owned(),
                json: serde_json::to_vec(&input).ok()?,
            };
            let response = client.review(request).await.ok()?;
            Some(serde_json::from_slice::<FoundKey>(&response.json).ok()?.key)
        }
        // An account cannot tell a missing key from one that it may not describe.
        Source::Account(client) => {
            Backend::of_client(client).review(&input).await.ok()?.key.map(Some)
        }
        Source::Files(_) => None,
    }
}

async fn read_entities(client: &Client) -> Result<Vec<Value>> {
    let mut entities = Vec::new();
    for (kind, list) in LISTS_OF_IAM {
        let filter = [("Filter.member.1", kind)];
        entities.extend(client.list_iam("GetAccountAuthorizationDetails", &filter, list).await?);
    }
    Ok(entities)
}

/// Returns the traces for the Regions of the intruder's replicas, and for those that an operator sees
/// connected. A certificate or a person may work in all Regions, but an access key only in one.
pub async fn next_traces(
    source: &mut Source,
    start: &Start,
    since: Option<u64>,
    spared: &[CredentialId],
    findings: &Findings,
) -> Vec<String> {
    let sought = match start {
        Start::Credential(id) => id.fingerprint().map(|_| id.to_string()),
        Start::Principal(name) => quote(name).map(|name| format!("--principal={name}")),
        Start::Person(name) => quote(name).map(|name| format!("--person={name}")),
    };
    let Some(sought) = sought else { return Vec::new() };
    let mut regions =
        BTreeSet::from_iter(findings.replica_regions().into_iter().map(str::to_owned));
    if let Source::Operator(client, region) = source {
        let request = ListRegionPeersRequest { region: region.clone() };
        if let Ok(listed) = client.api().list_region_peers(request).await.into_message() {
            regions.extend(listed.peers.into_iter().map(|peer| peer.region));
        }
    }
    let since = since.map(|since| format!(" --since {}", UnixMillis(since.saturating_mul(1000))));
    let since = since.unwrap_or_default();
    let spare = String::from_iter(spared.iter().map(|id| format!(" --spare {id}")));
    let regions = regions.iter().filter_map(|region| quote(region));
    regions
        .map(|region| format!("keystead audit trace {sought}{since}{spare} --region {region}"))
        .collect()
}

pub fn to_json(step: &Step) -> Value {
    let checked_by = match step.check {
        Check::State => Some("State"),
        Check::Trail => Some("Trail"),
        Check::NotChecked => None,
    };
    json!({
        "EventId": step.event_id,
        "Operation": step.operation,
        "Region": step.region,
        "Account": Some(&step.account).filter(|account| !account.is_empty()),
        "Commands": step.commands,
        "Reason": step.reason,
        "Notes": step.notes,
        "CheckedBy": checked_by,
    })
}

/// Prints the steps as a script, in which all but the commands is a comment.
pub fn print(steps: &[Step]) -> Result<()> {
    if steps.iter().any(|step| !step.commands.is_empty()) {
        print_line("The way back, in this order:")?;
    } else {
        print_line("No command is left to undo their changes.")?;
    }
    for step in steps {
        let mut heading = format!("{} {}", step.operation, step.event_id);
        if !step.account.is_empty() {
            heading.push_str(&format!(", account {}", step.account));
        }
        if step.check == Check::NotChecked {
            heading.push_str(" (not checked whether it still has an effect)");
        }
        let reason = step.reason.iter().map(|reason| format!("No command: {reason}"));
        for comment in [heading].into_iter().chain(step.notes.iter().cloned()).chain(reason) {
            print_line(&format!("# {}", escape_controls(&comment)))?;
        }
        step.commands.iter().try_for_each(|command| print_line(command))?;
    }
    print_line("")
}
