//! The background tasks of a node: barrier rounds, clock and disk checks, rows, snapshots,
//! rollback detection, healing, and comparisons of states and of histories.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{EssentialTask, Next, Periodic, TaskHandle, every, repeat};
use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::election::quorum_loss::pause_without_quorum;
use crate::node_core::Core;
use crate::proposal_queue::WaitingProposals;
use crate::reads::barrier::{ReadIndexRound, ViewRound};
use crate::reads::rounds::RoundRunner;
use crate::snapshot_schedule::keep_snapshot;
use crate::timings::Timings;

/// How long requests wait for a leader. Once there has been none for this long, they fail at once.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(3);
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a node that avoids leading waits for another leader before it stands for election.
const UNHEALTHY_ELECTION_DELAY: Duration = Duration::from_secs(2);
/// An error is logged if the replicated clock is this far ahead of all voters' clocks. That happens
/// after wrong clocks are corrected, because only an operator sets the replicated clock back.
const MAX_TIME_AHEAD_MS: u64 = 60_000;
const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long changed rows may wait. This bounds what a node applies again after a crash.
const ROW_WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// The unexpected end of any of these tasks trips the node's failure latch. They keep `core` alive until
/// their handles are dropped.
pub(crate) fn spawn(
    core: &Arc<Core>,
    proposals: WaitingProposals,
    failed_snapshot_sends: watch::Receiver<u64>,
    timings: &Timings,
) -> Vec<TaskHandle> {
    let clock = || Arc::clone(&core.clock);
    let view_rounds = ViewRound::new(Arc::clone(core));
    let view_rounds =
        RoundRunner::new(Arc::clone(&core.view_rounds), view_rounds, clock(), LEADER_WAIT_TIMEOUT);
    // Read index rounds do not wait for a leader: the node that asks for the index does that.
    let read_index_rounds = ReadIndexRound::new(Arc::clone(core));
    let read_index_rounds = RoundRunner::new(
        Arc::clone(&core.read_index_rounds),
        read_index_rounds,
        clock(),
        Duration::ZERO,
    );
    let spawn = |task: EssentialTask, work: BoxFuture<'static, ()>| {
        task.spawn_with_latch(work, core.health.task_latch())
    };
    let core = || Arc::clone(core);
    vec![
        spawn(EssentialTask::BarrierRounds, Box::pin(view_rounds.run())),
        spawn(EssentialTask::ReadIndexRounds, Box::pin(read_index_rounds.run())),
        spawn(EssentialTask::ClockComparison, Box::pin(compare_clocks(core()))),
        spawn(EssentialTask::LeaderFitness, Box::pin(avoid_leading_if_unhealthy(core()))),
        spawn(
            EssentialTask::QuorumLossPause,
            Box::pin(pause_without_quorum(core(), timings.clone())),
        ),
        spawn(EssentialTask::LeaderLog, Box::pin(log_leader_changes(core()))),
        spawn(EssentialTask::RowWriter, repeat(RowWriter { core: core() })),
        spawn(
            EssentialTask::Snapshots,
            Box::pin(keep_snapshot(core(), failed_snapshot_sends, timings.clone())),
        ),
        spawn(EssentialTask::RollbackDetection, Box::pin(run_rollback_detection(core()))),
        spawn(EssentialTask::StateComparison, Box::pin(core().compare_states_forever())),
        spawn(EssentialTask::HistoryComparison, Box::pin(core().compare_histories_forever())),
        spawn(EssentialTask::ServiceRecord, Box::pin(core().keep_service_record())),
        spawn(EssentialTask::HungDiskHandover, core().hand_over_when_disk_hangs()),
        spawn(EssentialTask::MembershipCompletion, Box::pin(core().complete_interrupted_changes())),
        spawn(EssentialTask::ProposalBatches, Box::pin(proposals.write_batches(core()))),
    ]
}

async fn compare_clocks(core: Arc<Core>) {
    sleep(CLOCK_CHECK_INTERVAL).await;
    repeat(ClockComparison { core, was_ahead: false }).await;
}

struct ClockComparison {
    core: Arc<Core>,
    was_ahead: bool,
}

impl Periodic for ClockComparison {
    async fn run_once(&mut self) -> Next {
        let ahead_ms = self.core.compare_clocks().await;
        let is_ahead = ahead_ms > MAX_TIME_AHEAD_MS;
        if is_ahead && !self.was_ahead {
            tracing::error!(
                ahead_ms,
                "the cluster clock stands still until the clocks of its nodes reach it: they were \
                 wrong before. `keystead cluster reset-time` sets it back"
            );
        }
        self.was_ahead = is_ahead;
        Next::After(CLOCK_CHECK_INTERVAL)
    }
}

/// A node with a full disk or a diverged state cannot propose, and one with an unreadable log cannot
/// help a member to catch up. So they avoid leading. They still lead if no other member can: without a
/// leader, reads would fail too, and a member with a shorter log would never catch up.
async fn avoid_leading_if_unhealthy(core: Arc<Core>) {
    sleep(DISK_CHECK_INTERVAL).await;
    every(DISK_CHECK_INTERVAL, || async {
        let cannot_propose =
            core.disk.is_full(core.clock.monotonic()) || core.divergence.has_diverged();
        let unfit = cannot_propose || core.log.read_failure().is_some();
        let delay = UNHEALTHY_ELECTION_DELAY + core.election_grace.extra_election_time();
        let may_lead = !unfit || core.is_leader() || core.is_leader_silent_for(delay).await;
        core.raft.runtime_config().elect(may_lead && core.rollback_guard.is_verified());
        if cannot_propose {
            core.transfer_to_healthier_member().await;
        } else if unfit {
            core.transfer_to_member_with_readable_log().await;
        }
    })
    .await;
}

struct RowWriter {
    core: Arc<Core>,
}

impl Periodic for RowWriter {
    async fn run_once(&mut self) -> Next {
        match self.core.state_replacer.write_rows() {
            Ok(()) => Next::After(ROW_WRITE_INTERVAL),
            // The error has stopped the node.
            Err(_) => Next::Never,
        }
    }
}

async fn log_leader_changes(core: Arc<Core>) {
    let (mut server_metrics, mut last) = (core.server_metrics.clone(), None);
    loop {
        let term = server_metrics.borrow_and_update().vote.leader_id.term;
        let leader = core.leader().map(|(id, member)| (term, id, member));
        if let Some((term, node, member)) = leader.filter(|leader| Some(leader) != last.as_ref()) {
            tracing::info!(%node, name = member.name, term, "the cluster has a new leader");
            last = Some((term, node, member));
        }
        if server_metrics.changed().await.is_err() {
            return;
        }
    }
}

/// Waits until this node has verified that its disk was not rolled back. Then, whenever it leads,
/// broadcasts each member's acknowledged index, which the members need for the same check.
async fn run_rollback_detection(core: Arc<Core>) {
    core.wait_for_rollback_check().await;
    core.broadcast_acks().await;
}
