//! Names the situations of a node: the health conditions that its status or its disk shows.
//! The node may be stopped, or run an older release.

use std::path::Path;

use keystead_config::Config;
use keystead_health::{Answer, Condition, Finding, ServiceState, Status};
use keystead_lifecycle::recovery::{RecoveryError, inspect};
use keystead_raft::{DiskVerdict, ForkCause, OpenError};
use keystead_state_machine::ClockLeap;
use keystead_types::UnixMillis;
use serde_json::{Value, json};

/// With less, a full disk is the likely reason why a node has stopped.
const MIN_FREE_BYTES: u64 = 1 << 20;

/// Whether other sources may have state that a node in this situation lacks.
pub fn needs_survey(situation: Condition) -> bool {
    matches!(
        situation,
        Condition::NoQuorum
            | Condition::RolledBack
            | Condition::Forked
            | Condition::BehindArchive
            | Condition::Replaced
            | Condition::OtherIncarnation
            | Condition::Empty
            | Condition::Damaged
            | Condition::NoAnswer
    )
}

/// Describes the situations, or else says `Serving`. `status` is the output of `keystead node status`.
/// `name` is the node's name.
pub fn to_json(
    situations: &[Condition],
    status: &Value,
    name: &str,
    health: Option<&Answer>,
) -> Value {
    if situations.is_empty() {
        let (meaning, next) = match health.filter(|answer| answer.status() != Status::Ok) {
            Some(answer) => (
                format!("The node serves, but the cluster needs attention: {}.", answer.summary()),
                "Run `keystead health`, and take the steps that it names.",
            ),
            None => ("The node serves, and knows of no fault.".to_owned(), "Nothing."),
        };
        return json!([{ "Name": "Serving", "Meaning": meaning, "Next": next }]);
    }
    let own_finding = |condition: Condition| {
        let mut findings = health.iter().flat_map(|answer| &answer.findings);
        findings
            .find(|finding| finding.is(condition) && finding.member.as_deref() == Some(name))
            .cloned()
    };
    let describe = |situation: &Condition| {
        let listed = Finding::of(*situation);
        let found = match (situation, status["NotReady"].as_str()) {
            (Condition::NotReady, Some(reason)) => listed.with_reason(reason),
            // The node knows which of the other members are sealed.
            (Condition::NoQuorum, _) => own_finding(*situation).unwrap_or(listed),
            (Condition::DatabaseDamaged, _) => Finding::new(
                *situation,
                "The node serves, but its data directory is gone. Its memory may be the last copy.",
                "Do not stop the node. Put the data directory back, or create an empty one for the \
                 node's user. Then run `keystead health`.",
            ),
            _ => listed,
        };
        json!({ "Name": found.condition, "Meaning": found.cause, "Next": found.next })
    };
    situations.iter().map(describe).collect()
}

/// `status` and `seals` are the outputs of `keystead node status` and `keystead seal status`. The gravest
/// situation comes first.
pub fn find(status: &Value, seals: &Value, config: &Config, now: UnixMillis) -> Vec<Condition> {
    let data_dir = &config.data_dir;
    if let Some(region) = status["Regions"].get(0) {
        let none_opens = |all: &Vec<Value>| all.iter().all(|seal| seal["OpensNode"] == false);
        // A new member lists no seals until it has the state.
        let listed = seals["Seals"].as_array().filter(|all| !all.is_empty());
        let is_seal_lost = !config.seals.is_empty() && listed.is_some_and(none_opens);
        let fork = fork_of(region, data_dir);
        return of_running_node(status, region, fork, is_seal_lost, now);
    }
    let waits = match status["Sealed"].as_bool() {
        Some(true) => Some(Condition::Sealed),
        Some(false) => Some(Condition::Starting),
        None => None,
    };
    let free = rustix::fs::statvfs(data_dir).ok().filter(|disk| disk.f_blocks > 0);
    let free = free.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    let full = free.is_some_and(|free| free < MIN_FREE_BYTES).then_some(Condition::DiskFull);
    let found: Vec<_> = of_disk(data_dir).into_iter().chain(full).chain(waits).collect();
    if found.is_empty() { vec![Condition::NoAnswer] } else { found }
}

fn fork_of(region: &Value, data_dir: &Path) -> Option<Condition> {
    if region["ForkWitness"].is_null() {
        return None;
    }
    Some(match region["ForkCause"].as_str() {
        Some("Archive") => Condition::BehindArchive,
        Some("Successor") => Condition::Replaced,
        // A node of 0.4.0 has the cause only on its disk.
        None if of_disk(data_dir) == Some(Condition::BehindArchive) => Condition::BehindArchive,
        _ => Condition::Forked,
    })
}

fn of_running_node(
    status: &Value,
    region: &Value,
    fork: Option<Condition>,
    is_seal_lost: bool,
    now: UnixMillis,
) -> Vec<Condition> {
    let clock = region["Clock"].as_str().and_then(|text| text.parse::<UnixMillis>().ok());
    let state = ServiceState {
        fork,
        has_other_incarnation: region["OtherIncarnations"].get(0).is_some(),
        has_diverged: !region["DivergedIndex"].is_null(),
        has_other_cluster: status["OtherClusters"].get(0).is_some(),
        shares_address: status["SharedAddresses"].get(0).is_some(),
        is_ready: status["NotReady"].is_null(),
        knows_leader: !region["Leader"].is_null(),
        lacks_quorum: status["LacksQuorum"] == true,
        clock_ahead_ms: clock.map_or(0, |clock| clock.0.saturating_sub(now.0)),
        has_clock_leapt: region["LongestLeapSeconds"].as_u64() > Some(ClockLeap::LONG_MS / 1000),
        is_disk_full: region["DiskFull"] == true,
    };
    let mut found = state.conditions();
    found.extend(is_seal_lost.then_some(Condition::SealLost));
    found
}

fn of_disk(data_dir: &Path) -> Option<Condition> {
    match inspect(data_dir) {
        Ok(Some((_, doubts))) => match doubts.verdict {
            Some(DiskVerdict::RolledBack(_)) => Some(Condition::RolledBack),
            Some(DiskVerdict::Forked(fork)) => Some(match fork.cause() {
                ForkCause::Members => Condition::Forked,
                ForkCause::Archive => Condition::BehindArchive,
                ForkCause::Successor => Condition::Replaced,
            }),
            None if doubts.has_lost_data => Some(Condition::Damaged),
            None => doubts.diverged_at.map(|_| Condition::Diverged),
        },
        Ok(None) => Some(Condition::Empty),
        Err(RecoveryError::Store(OpenError::Damaged { .. })) => Some(Condition::Damaged),
        Err(_) => Some(Condition::Unknown),
    }
}
