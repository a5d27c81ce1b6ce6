//! `keystead node status`: shows the state of a node and its Regions.

use anyhow::Result;
use keystead_admin_api::proto::{ForkCause, OriginCause, RegionStatus, Role, StatusResponse};
use keystead_terminal::output::{self, OutputFormat, format_cell};
use keystead_terminal::prompt::eprint_line;
use keystead_terminal::screen;
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use crate::arguments::ShowNodeArguments;
use crate::command_line::spellings;

pub async fn run(arguments: ShowNodeArguments) -> Result<()> {
    let status = arguments.node.connect_to_one_node().await?.status().await?;
    match arguments.output {
        OutputFormat::Json => output::print_object(true, &as_json(&status)),
        OutputFormat::Table if status.regions.is_empty() => {
            let sealed = "The node is sealed: `keystead unseal` opens it.";
            output::print_line(if status.sealed { sealed } else { "The node is starting." })
        }
        OutputFormat::Table => {
            warn_of_faults(&status);
            let (columns, mut rows) = as_table(&status);
            let columns: Vec<&str> = columns.iter().map(String::as_str).collect();
            if screen::is_terminal() {
                let regions = &columns[1..];
                rows.retain(|row| {
                    regions.iter().any(|region| !format_cell(&row[region]).is_empty())
                });
            }
            output::print_table(&columns, &rows)
        }
    }
}

pub fn warn_of_faults(status: &StatusResponse) {
    if !status.not_ready.is_empty() {
        eprint_line(&format!("warning: this node serves no requests: {}", status.not_ready));
    }
    for fault in status.other_clusters.iter().chain(&status.shared_addresses) {
        let fault = output::escape_controls(fault);
        eprint_line(&format!("warning: {fault}; run `keystead diagnose`"));
    }
}

fn as_json(status: &StatusResponse) -> Value {
    let regions: Vec<_> = status.regions.iter().map(region_as_json).collect();
    let not_ready = Some(&status.not_ready).filter(|why| !why.is_empty());
    json!({
        "Version": status.version,
        "Commit": build_commit(status),
        "FipsModule": status.fips_module,
        "FipsRefusesUnapproved": status.fips_refuses_unapproved,
        "Sealed": status.sealed,
        "NotReady": not_ready,
        "LacksQuorum": status.lacks_quorum,
        "OtherClusters": status.other_clusters,
        "SharedAddresses": status.shared_addresses,
        "Regions": regions,
    })
}

/// Returns the node's build commit. Nodes before version 0.3.0 do not report one.
fn build_commit(status: &StatusResponse) -> Option<&str> {
    Some(status.commit.as_str()).filter(|commit| !commit.is_empty())
}

fn region_as_json(region: &RegionStatus) -> Value {
    let mut members = serde_json::Map::new();
    members.insert("Region".into(), region.name.as_str().into());
    members.extend(status_fields(region).map(|(name, _, value)| (name.to_owned(), value)));
    Value::Object(members)
}

/// Builds a table with a column for each Region and a row for each status field.
fn as_table(status: &StatusResponse) -> (Vec<String>, Vec<Value>) {
    let names = status.regions.iter().map(|region| region.name.clone());
    let columns = std::iter::once("Region".to_owned()).chain(names).collect();
    let mut rows = Vec::<Value>::new();
    for region in &status.regions {
        for (at, (_, label, value)) in status_fields(region).enumerate() {
            if rows.len() == at {
                rows.push(json!({ "Region": label }));
            }
            rows[at][&region.name] = value;
        }
    }
    let mut of_node =
        vec![("Software", json!(status.version)), ("Commit", json!(build_commit(status)))];
    if status.fips_module.is_some() || status.fips_refuses_unapproved {
        of_node.push(("FIPS module", json!(status.fips_module.as_deref().unwrap_or("none"))));
        of_node.push(("Refuses unapproved", json!(status.fips_refuses_unapproved)));
    }
    for (label, value) in of_node {
        let mut row = json!({ "Region": label });
        for region in &status.regions {
            row[&region.name] = value.clone();
        }
        rows.push(row);
    }
    if spellings::is_called_as("status") {
        add_earlier_labels(&mut rows);
    }
    (columns, rows)
}

/// Repeats the renamed rows at the end, under the labels that they had up to release 0.4.0.
fn add_earlier_labels(rows: &mut Vec<Value>) {
    for (label, earlier) in [
        ("Timeline", "Incarnation"),
        ("Other timelines", "Other incarnations"),
        ("Longest clock jump", "Longest leap"),
    ] {
        if let Some(mut row) = rows.iter().find(|row| row["Region"] == label).cloned() {
            row["Region"] = earlier.into();
            rows.push(row);
        }
    }
}

/// Returns a Region's status fields: JSON name, table label and value.
fn status_fields(
    region: &RegionStatus,
) -> impl Iterator<Item = (&'static str, &'static str, Value)> {
    let role = match region.role() {
        Role::Unspecified => "unknown",
        Role::Learner => "learner",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
        Role::Stopping => "stopping",
    };
    let snapshot = region.snapshot.as_ref();
    let origin = region.origin.as_ref();
    let parent_clock = origin.map(|origin| UnixMillis(origin.parent_time_ms).to_string());
    [
        ("ClusterId", "Cluster", json!(region.cluster_id)),
        ("Incarnation", "Timeline", json!(Some(&region.incarnation).filter(|id| !id.is_empty()))),
        ("OriginCause", "Began by", json!(origin.map(|origin| origin_cause_name(origin.cause())))),
        ("ParentIncarnation", "Parent", json!(origin.map(|origin| &origin.parent))),
        ("ParentIndex", "Parent's last entry", json!(origin.map(|origin| origin.parent_index))),
        ("ParentClock", "Parent's clock", json!(parent_clock)),
        ("OtherIncarnations", "Other timelines", json!(region.other_incarnations)),
        ("NodeId", "Node", json!(region.node_id)),
        ("Role", "Role", json!(role)),
        ("Leader", "Leader", json!(region.leader)),
        ("Term", "Term", json!(region.term)),
        ("LastLogIndex", "Last log entry", json!(region.last_log)),
        ("AppliedIndex", "Applied", json!(region.applied)),
        ("SnapshotIndex", "Snapshot", json!(snapshot.map(|snapshot| snapshot.index))),
        ("SnapshotDigest", "Snapshot digest", json!(snapshot.map(|snapshot| &snapshot.digest))),
        ("PurgedIndex", "Purged", json!(region.purged)),
        ("StateComparison", "State comparison", json!(region.comparison)),
        ("ComparedIndex", "Compared at", json!(region.compared)),
        ("DivergedIndex", "Diverged at", json!(region.diverged)),
        ("ForkWitness", "Fork shown by", json!(region.forked)),
        ("ForkCause", "Cause of the fork", json!(fork_cause_name(region.fork_cause()))),
        ("Successor", "Replaced by", json!(region.successor)),
        ("Accounts", "Accounts", json!(region.accounts)),
        ("Keys", "Keys", json!(region.keys)),
        ("ClusterVersion", "Cluster version", json!(region.cluster_version)),
        ("Clock", "Clock", json!(UnixMillis(region.clock_ms).to_string())),
        ("UnconfirmedSeconds", "Unconfirmed seconds", json!(region.leaps_ms / 1000)),
        ("LongestLeapSeconds", "Longest clock jump", json!(region.longest_leap_ms / 1000)),
        ("DiskFull", "Disk full", json!(region.disk_full)),
        ("Failure", "Failure", json!(region.failure)),
    ]
    .into_iter()
}

/// Nodes before version 0.5.0 report a fork without its cause.
fn fork_cause_name(cause: ForkCause) -> Option<&'static str> {
    match cause {
        ForkCause::Unspecified => None,
        ForkCause::Members => Some("Members"),
        ForkCause::Archive => Some("Archive"),
        ForkCause::Successor => Some("Successor"),
    }
}

fn origin_cause_name(cause: OriginCause) -> &'static str {
    match cause {
        OriginCause::Unspecified => "Unknown",
        OriginCause::Recovery => "Recovery",
        OriginCause::Restore => "Restore",
        OriginCause::EarlierTime => "EarlierTime",
        OriginCause::Drill => "Drill",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_regions() -> StatusResponse {
        let region = |name: &str, keys| RegionStatus {
            name: name.into(),
            role: Role::Leader.into(),
            keys,
            ..RegionStatus::default()
        };
        let regions = vec![region("us-east-1", 3), region("eu-west-1", 4)];
        StatusResponse { version: "9.8.7".into(), regions, ..StatusResponse::default() }
    }

    #[test]
    fn the_table_has_a_column_for_each_region() {
        let (columns, rows) = as_table(&two_regions());
        assert_eq!(columns, ["Region", "us-east-1", "eu-west-1"]);
        let row = |label: &str| rows.iter().find(|row| row["Region"] == label).unwrap().clone();
        assert_eq!(row("Keys"), json!({ "Region": "Keys", "us-east-1": 3, "eu-west-1": 4 }));
        assert_eq!(row("Role")["eu-west-1"], "leader");
        assert_eq!(row("Software")["us-east-1"], "9.8.7");
    }

    #[test]
    fn missing_values_are_null_in_json() {
        let status = as_json(&two_regions());
        assert_eq!(status["Version"], "9.8.7");
        assert_eq!(status.get("Commit"), Some(&Value::Null));
        assert_eq!(status["Regions"][1]["Region"], "eu-west-1");
        assert_eq!(status["Regions"][1]["Keys"], 4);
        assert!(status["Regions"][0].as_object().unwrap()["Leader"].is_null());
    }
}
