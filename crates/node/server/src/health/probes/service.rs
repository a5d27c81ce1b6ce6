//! Whether this node serves, and reaches the other members.

use std::time::Duration;

use keystead_health::{Condition, Finding, Place, ServiceState};
use keystead_raft::{DiskSpace, ForkCause, MemberStatus, Verdict};
use keystead_state_machine::ClockLeap;

use crate::health::facts::{Facts, privileged};
use crate::health_state::FailedCheck;

/// A member has then missed two questions in a row.
const MAX_SILENCE: Duration = Duration::from_secs(9);
/// After a start, a node may take this long to catch up with its leader.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);

pub(super) fn find(facts: &Facts<'_>) -> Vec<Finding> {
    let failed = facts.readiness.health.notes().not_ready.clone();
    let mut conditions = state(facts, failed.as_ref()).conditions();
    if let Some(planned) = planned_outage(facts, failed.as_ref()) {
        conditions
            .retain(|condition| !matches!(condition, Condition::NotReady | Condition::NoQuorum));
        conditions.push(planned);
    }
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

/// Returns why the node does not serve, if every restart has that reason.
fn planned_outage(facts: &Facts<'_>, failed: Option<&FailedCheck>) -> Option<Condition> {
    if facts.readiness.is_draining() {
        return Some(Condition::Stopping);
    }
    let started = facts.readiness.health.notes().catching_up_since?;
    let is_catching_up = failed?.is_usual_at_start && started.elapsed() < CATCH_UP_TIME;
    is_catching_up.then_some(Condition::Starting)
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
        Condition::NoQuorum => match sealed_voters(facts).join(", ").as_str() {
            "" => found,
            sealed => Finding::new(
                condition,
                format!("{} These members are sealed: {sealed}.", condition.summary()),
                "Run `keystead unseal` on the machine of each sealed member. Start the other \
                 members that are down.",
            ),
        },
        // Only a person knows the right time, so there is no command.
        Condition::ClockLeapt => found.with_detail(format!("It says {}.", facts.view.clock())),
        Condition::ClockAhead => {
            found.with_command(Place::Member, privileged("keystead cluster reset-time"))
        }
        Condition::DiskFull => unmeasurable_disk(facts).unwrap_or(found),
        _ => found,
    }
}

/// A disk that cannot be measured counts as full, but more space would not help.
fn unmeasurable_disk(facts: &Facts<'_>) -> Option<Finding> {
    let data_dir = facts.served.maintenance.data_dir.as_deref()?;
    let error = DiskSpace::of_dir(data_dir).err()?;
    let cause = format!(
        "The node takes no changes, because it cannot measure the free space in {}: {error}.",
        data_dir.display()
    );
    let next = "Do not stop the node. Take the next step of DatabaseDamaged first.";
    Some(Finding::new(Condition::DiskFull, cause, next))
}

fn sealed_voters(facts: &Facts<'_>) -> Vec<String> {
    let notes = facts.readiness.health.notes();
    let is_sealed = |id| notes.silent.get(id).is_some_and(|silence| silence.is_sealed);
    let sealed =
        facts.status.members.iter().filter(|status| status.is_voter && is_sealed(&status.id));
    let mut names = Vec::from_iter(sealed.map(|status| status.member.name.clone()));
    names.sort();
    names
}

/// A node with `cluster.learner` and a new disk cannot know that it is the silent member's successor.
fn left_beside_namesake(silent: &MemberStatus, namesake: &MemberStatus) -> Finding {
    let command = if silent.is_voter {
        format!("keystead cluster promote {}", namesake.id)
    } else {
        format!("keystead cluster remove {}", silent.id)
    };
    let next = format!(
        "The learner {} has the same name. If it is that machine with a new disk, run `{command}`. \
         Otherwise start or replace the member.",
        namesake.id
    );
    Finding::new(Condition::MemberUnreachable, Condition::MemberUnreachable.summary(), next)
}

fn silent_members(facts: &Facts<'_>) -> Vec<Finding> {
    let (silent, own_name) = {
        let notes = facts.readiness.health.notes();
        (notes.silent.clone(), notes.name.clone().unwrap_or_default())
    };
    let mut found = Vec::new();
    for other in &facts.status.members {
        let Some(silence) = silent.get(&other.id) else { continue };
        let finding = if silence.is_sealed {
            let next = "Run `keystead unseal` on its machine; `keystead health` there shows how. \
                        Restart no other member meanwhile.";
            let cause = "A member is sealed, so the cluster tolerates fewer failures.";
            Finding::new(Condition::MemberUnreachable, cause, next)
        } else if silence.since.elapsed() < MAX_SILENCE {
            continue;
        } else {
            let is_namesake = |status: &&MemberStatus| {
                !status.is_voter
                    && status.member.name == other.member.name
                    && !silent.contains_key(&status.id)
            };
            match facts.status.members.iter().find(is_namesake) {
                Some(namesake) => left_beside_namesake(other, namesake),
                None => Finding::of(Condition::MemberUnreachable),
            }
        };
        let role = if other.is_voter { "voter" } else { "learner" };
        let detail = format!("It is the {role} {}, and {own_name} misses it.", other.member);
        let finding = finding.with_detail(detail).with_member(&other.member.name);
        found.push(finding.with_subject(other.id.to_string()));
    }
    found
}
