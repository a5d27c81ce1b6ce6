//! Runs the probes of this node, and waits for none of them for long.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join;
use keystead_background::{spawn_blocking, spawn_for_request};
use keystead_health::{Answer, Condition, Finding, NotAsked, Place, Severity};
use keystead_lifecycle::seals::has_manual_seal;
use keystead_raft::Node;
use keystead_raft::traits::Clock;
use keystead_region::clock::{self, ServerClock};
use tokio::time::timeout;

use super::facts::{Facts, privileged};
use super::{probes, publication, restart};
use crate::health_state::ProbeGroup;
use crate::readiness::Readiness;

/// After this time, the last result of a check counts.
const PATIENCE: Duration = Duration::from_secs(1);
/// After this time, that result is too old to call the node healthy.
const MAX_PROBE_TIME: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
enum Probes {
    InMemory,
    OnDisk,
}

impl Probes {
    fn group(self, readiness: &Readiness) -> &ProbeGroup {
        match self {
            Self::InMemory => &readiness.health.in_memory,
            Self::OnDisk => &readiness.health.on_disk,
        }
    }

    /// Both groups get a thread, because Raft's status measures the free space of the disk.
    async fn refresh(self, readiness: Arc<Readiness>) {
        let turn = self.group(&readiness).turn.clone().lock_owned().await;
        let running = spawn_blocking(move || {
            let group = self.group(&readiness);
            group.result().running_since.get_or_insert_with(Instant::now);
            let found = self.run(&readiness);
            let mut result = group.result();
            result.findings = Some(found);
            result.running_since = None;
            drop(turn);
        });
        // A run that has failed stays noted as running.
        let _ = running.await;
    }

    fn run(self, readiness: &Readiness) -> Vec<Finding> {
        let mut all = Vec::new();
        for served in readiness.regions().unwrap_or_default() {
            let (status, view) = (served.server.node().status(), served.server.view());
            let facts =
                Facts { readiness, served, view: &view, status: &status, now: clock::now() };
            let mut found = match self {
                Self::InMemory => probes::in_memory(&facts),
                Self::OnDisk => probes::on_disk(&facts),
            };
            // A member that has no state yet would miss everything.
            let takes_advice = facts.is_production() && view.is_initialised();
            found.retain(|one| takes_advice || one.severity > Severity::Advice);
            all.extend(found);
        }
        all
    }
}

/// Returns the Raft node, once it has started. Only development nodes have several, and no members.
pub(super) fn node(readiness: &Readiness) -> Option<&Node> {
    Some(readiness.regions()?.first()?.server.node())
}

/// Like [`look`], but first renews the check of readiness and the quick restart check. With the id of an
/// operator's request, it also starts the thorough restart check.
pub(super) async fn check_and_look(readiness: &Arc<Readiness>, request_id: Option<u64>) -> Answer {
    let is_checking = request_id.is_some_and(|id| restart::request_thorough_check(readiness, id));
    let checked = readiness.clone();
    // Without a quorum the check takes longer. It then goes on, for the next question.
    let is_ready = spawn_for_request(async move { checked.check().await.is_ok() });
    let _ = timeout(PATIENCE, join(is_ready, restart::run_quick_check(readiness))).await;
    let mut answer = look(readiness).await;
    if is_checking {
        answer.checking.clone_from(&answer.asked);
    }
    answer
}

/// Returns the findings of this node, and tells them to its log and its metrics.
pub(super) async fn look(readiness: &Arc<Readiness>) -> Answer {
    if readiness.regions().is_none() {
        return conclude(readiness, vec![not_started(readiness)], true);
    }
    let in_memory = Probes::InMemory.refresh(readiness.clone());
    let on_disk = Probes::OnDisk.refresh(readiness.clone());
    let _ = timeout(PATIENCE, join(in_memory, on_disk)).await;
    let (mut found, mut is_complete) = (Vec::new(), true);
    for kind in [Probes::InMemory, Probes::OnDisk] {
        let result = kind.group(readiness).result();
        found.extend(result.findings.iter().flatten().cloned());
        is_complete &= result.findings.is_some()
            && result.running_since.is_none_or(|since| since.elapsed() < MAX_PROBE_TIME);
    }
    let of_restart = restart::findings(readiness);
    // The restart check knows the reason for a lost seal, which the probe does not.
    found.retain(|known| of_restart.iter().all(|finding| finding.condition != known.condition));
    found.extend(of_restart);
    let quick_check_began = readiness.health.restart.quick.result().running_since;
    is_complete &= quick_check_began.is_none_or(|since| since.elapsed() < MAX_PROBE_TIME);
    is_complete &= !restart::is_overdue(readiness);
    conclude(readiness, found, is_complete)
}

fn conclude(readiness: &Readiness, mut found: Vec<Finding>, is_complete: bool) -> Answer {
    let name = readiness.health.notes().name.clone().unwrap_or_else(|| "this node".to_owned());
    found.extend(probes::of_process(readiness, clock::now()));
    let findings = Vec::from_iter(found.into_iter().map(|one| one.found_by(&name)));
    publication::publish(&mut readiness.health.notes(), &findings);
    let unfinished = (!is_complete).then(|| NotAsked {
        member: name.clone(),
        reason: "some of its checks have not ended; a disk or an HSM may hang".to_owned(),
    });
    Answer {
        findings,
        clocks: BTreeMap::from([(name.clone(), ServerClock.unix_millis().0)]),
        asked: vec![name],
        not_asked: Vec::from_iter(unfinished),
        checking: Vec::new(),
        reached: readiness.health.notes().reached.clone(),
    }
}

fn not_started(readiness: &Readiness) -> Finding {
    if readiness.healing_obstacle().is_some() {
        let next = "Take the next step of HealingWaits.";
        return Finding::new(Condition::Starting, "The node cannot finish its start.", next);
    }
    let Some(seals) = readiness.unseal_gate().and_then(|gate| gate.seals_while_sealed()) else {
        return Finding::of(Condition::Starting);
    };
    let how = if has_manual_seal(&seals) { "" } else { " --automatic" };
    Finding::of(Condition::Sealed)
        .with_command(Place::Member, privileged(&format!("keystead unseal{how}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_is_starting_until_it_has_its_regions() {
        let readiness = Arc::new(Readiness::starting());
        assert!(look(&readiness).await.findings[0].is(Condition::Starting));
        readiness.mark_started(Vec::new());
        assert!(look(&readiness).await.findings.is_empty());
    }

    #[tokio::test]
    async fn a_probe_that_hangs_leaves_the_answer_incomplete() {
        let readiness = Arc::new(Readiness::new(Vec::new()));
        let _hanging = readiness.health.on_disk.turn.clone().lock_owned().await;
        assert_eq!(look(&readiness).await.not_asked.len(), 1);
    }
}
