//! Whether this node serves, and reaches the other members.

use std::time::Duration;

use keystead_health::{Condition, Finding, Place, ServiceState};
use keystead_raft::{ForkCause, Verdict};
use keystead_state::ClockLeap;

use crate::health::facts::{Facts, privileged};
use crate::health_state::FailedCheck;

/// A member has then missed two questions in a row.
const MAX_SILENCE: Duration = Duration::from_secs(9);

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    let failed = facts.readiness.health.notes().not_ready.clone();
    let mut conditions = state(facts, failed.as_ref()).conditions();
    if failed.as_ref().is_some_and(|check| check.is_audit_failing) {
        conditions.retain(|one| *one != Condition::NotReady);
        conditions.push(Condition::AuditFailing);
    }
    let comparison = facts.status.last_state_comparison.as_ref();
    let lacks_majority = comparison.is_some_and(|last| last.verdict() == Verdict::NoMajority);
    if lacks_majority && facts.status.fork.is_none() {
        conditions.push(Condition::StatesDiffer);
    }
    let has_seals =
        facts.readiness.unseal_gate().is_some_and(|it| !it.automatic_seals().is_empty());
    if has_seals && facts.readiness.health.notes().trends.lacks_automatic_seal() {
        conditions.push(Condition::SealLost);
    }
    let reason = failed.map(|check| check.reason).unwrap_or_default();
    let mut found = Vec::from_iter(conditions.into_iter().map(|one| describe(facts, one, &reason)));
    // The members refuse a removed node, however well they are.
    if !facts.served.enrolment.was_removed() {
        found.extend(silent_members(facts));
    }
    found.extend(facts.readiness.health.notes().trends.findings());
    if facts.status.disk_full {
        found.retain(|one| !one.is(Condition::DiskLow));
    }
    found
}

fn state(facts: &Facts<'_>, failed: Option<&FailedCheck>) -> ServiceState {
    let (status, faults) = (facts.status, facts.served.enrolment.address_faults());
    let is_development = facts.served.server.settings.development.is_some();
    ServiceState {
        fork: status.fork.as_ref().map(|fork| match fork.cause() {
            ForkCause::Members => Condition::Forked,
            ForkCause::Archive => Condition::BehindArchive,
            ForkCause::Successor => Condition::Replaced,
        }),
        has_other_incarnation: !status.other_incarnations.is_empty(),
        has_diverged: status.diverged_at.is_some(),
        has_other_cluster: !faults.other_clusters.is_empty(),
        shares_address: !faults.shared_addresses.is_empty(),
        is_ready: failed.is_none(),
        // A removed node has no leader, but its cluster needs no recovery.
        knows_leader: status.leader.is_some() || facts.served.enrolment.was_removed(),
        lacks_quorum: failed.is_some_and(|check| check.lacks_quorum),
        clock_ahead_ms: facts.view.clock().0.saturating_sub(facts.now.0),
        has_clock_leapt: !is_development
            && facts.view.clock_leaps().longest_ms() > ClockLeap::LONG_MS,
        is_disk_full: status.disk_full,
    }
}

/// The commands lack `--yes`, because only a person can answer their questions.
fn describe(facts: &Facts<'_>, condition: Condition, reason: &str) -> Finding {
    let (found, faults) = (Finding::of(condition), facts.served.enrolment.address_faults());
    match condition {
        Condition::NotReady if facts.served.enrolment.was_removed() => Finding::new(
            condition,
            "The node was removed from its cluster, so it serves no requests.",
            "Stop the node. If it shall be a member again, move its data directory aside, make \
             sure that cluster.seeds lists present members, and start it. Keep that directory: \
             it may have audit records that the cluster lacks.",
        ),
        Condition::NotReady | Condition::AuditFailing => found.with_reason(reason),
        Condition::SeparateClusters => found.with_reason(&faults.other_clusters.join("; ")),
        Condition::SharedAddress => found.with_reason(&faults.shared_addresses.join("; ")),
        Condition::Diverged => {
            found.with_command(Place::Member, privileged("keystead cluster repair"))
        }
        Condition::ClockLeapt => {
            found.with_command(Place::Operator, "keystead cluster confirm-time")
        }
        Condition::ClockAhead => {
            found.with_command(Place::Member, privileged("keystead cluster reset-time"))
        }
        _ => found,
    }
}

fn silent_members(facts: &Facts<'_>) -> Vec<Finding> {
    let silent_since = facts.readiness.health.notes().silent_since.clone();
    let mut found = Vec::new();
    for other in &facts.status.members {
        if silent_since.get(&other.id).is_some_and(|since| since.elapsed() >= MAX_SILENCE) {
            let role = if other.is_voter { "voter" } else { "learner" };
            let finding = Finding::of(Condition::MemberUnreachable)
                .with_detail(format!("It is the {role} {}.", other.member))
                .with_member(&other.member.name)
                .with_subject(other.id.to_string());
            found.push(finding);
        }
    }
    found
}
