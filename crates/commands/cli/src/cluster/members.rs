//! `keystead cluster status`: shows the members of the cluster.

use anyhow::Result;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto::{Member, MembersRequest};
use keystead_health::Answer;
use keystead_terminal::output::{self, OutputFormat};
use keystead_terminal::screen;
use serde_json::{Value, json};

use super::health::warn_of_problems;
use super::status::warn_of_faults;
use crate::arguments::NodeArguments;

const COLUMNS: [&str; 12] = [
    "Name",
    "NodeId",
    "Address",
    "Role",
    "Voter",
    "MatchedIndex",
    "Answers",
    "InMajority",
    "StateDigest",
    "Version",
    "Commit",
    "MaxClusterVersion",
];
const OPTIONAL_COLUMNS: [&str; 7] = [
    "MaxClusterVersion",
    "Commit",
    "StateDigest",
    "Voter",
    "MatchedIndex",
    "InMajority",
    "Version",
];

pub(super) async fn print(node: &NodeArguments, shown: OutputFormat) -> Result<()> {
    let request = MembersRequest { region: String::new(), with_health: true };
    let mut client = node.connect().await?;
    let mut found = client.api().members(request).await.into_message()?;
    let health = Answer::decode(&found.health);
    if shown == OutputFormat::Json {
        let members = json!({
            "Region": found.region,
            "Leader": found.leader,
            "Members": Vec::from_iter(found.members.iter().map(row)),
            "Health": health.as_ref().map(Answer::to_json),
        });
        return output::print_object(true, &members);
    }
    warn_of_faults(&client.status().await?);
    if let Some(health) = &health {
        warn_of_problems(health);
    }
    if screen::is_terminal() {
        found.members.sort_by(|first, second| first.name.cmp(&second.name));
        if let Some(health) = &health {
            complete_answers(&mut found.members, health);
        }
    }
    let rows = Vec::from_iter(found.members.iter().map(row));
    output::print_wide_table(&COLUMNS, &OPTIONAL_COLUMNS, &rows)
}

/// Only the leader reports who answers. But any other node has just asked all members for their health.
fn complete_answers(members: &mut [Member], health: &Answer) {
    let silent = Vec::from_iter(health.not_asked.iter().map(|silent| &silent.member));
    let count_with = |name: &String| members.iter().filter(|member| member.name == *name).count();
    // Otherwise it is unknown which members were not asked.
    if silent.iter().all(|name| count_with(name) == 1) {
        for member in members {
            let has_told_health = !silent.contains(&&member.name);
            // A member of an early release tells no health, but it does tell its version.
            member.answers.get_or_insert(has_told_health || member.software.is_some());
        }
    }
}

fn row(member: &Member) -> Value {
    let role = match (member.leader, member.voter) {
        (true, _) => "leader",
        (false, true) => "follower",
        (false, false) => "learner",
    };
    json!({
        "Name": member.name,
        "NodeId": member.node_id,
        "Address": member.address,
        "Role": role,
        "Voter": member.voter,
        "MatchedIndex": member.matched,
        "Answers": member.answers,
        "InMajority": member.in_majority,
        "StateDigest": member.state_digest,
        "Version": member.software,
        "Commit": member.commit,
        "MaxClusterVersion": member.max_cluster_version,
    })
}
