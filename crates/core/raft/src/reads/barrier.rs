//! The read barrier: proves that a View includes everything acknowledged before a request.
//!
//! ```text
//! any node    request ─► ViewRound ─► read index from the leader ─► wait until it is applied
//! the leader  read index request ─► ReadIndexRound ─► a majority still follows this leader
//! ```
//!
//! A round is one confirmation, shared by all requests that were waiting when it began.
//!
//! Openraft's own confirmation is an empty append, which passes through Raft's task on both sides.
//! A round instead asks the voters whether they have seen a higher vote, which they know at once.
//! A leader that was replaced before the round began fails this check: every majority includes a
//! voter that elected the successor. So a confirmed leader's commit index covers all that was
//! acknowledged before the round, provided that an entry of the leader's own term is committed.
//!
//! A follower sends its own vote when it asks for the read index. If it and the leader are a
//! majority, as two of three voters are, the leader has its confirmation and needs no round.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use keystead_background::spawn_for_request;
use keystead_state_machine::View;
use keystead_types::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout_at};

use crate::node_core::Core;
use crate::reads::leadership::Leadership;
use crate::reads::round_pacing::RoundPacing;
use crate::reads::rounds::Round;
use crate::requests::{NotLeader, Unavailable};
use crate::traits::ConnectionPurpose;
use crate::types::{TypeConfig, Vote};

type ServerMetricsWatch = WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>;

/// A round also collects the voters' clocks. If the last one is older than this, none is skipped.
const MAX_ROUND_AGE: Duration = Duration::from_secs(1);
/// A round asks the voters that answered the last one. It asks the others after this delay.
const SPARE_VOTER_DELAY: Duration = Duration::from_millis(10);
/// So often a round asks all voters at once, for their clocks and to find the quickest.
const FULL_ROUND_INTERVAL: Duration = Duration::from_millis(200);

impl Core {
    /// Returns the vote with which this node may confirm a leader.
    pub(crate) fn confirming_vote(&self) -> Option<Vote> {
        let takes_part = self.rollback_guard.is_verified() && self.is_running();
        self.log.vote().filter(|_| takes_part)
    }

    fn is_running(&self) -> bool {
        !self.is_stopping() && self.health.failure().is_none()
    }

    /// Returns the read index at once if the `vote` of `follower` confirms this leader.
    pub(crate) async fn read_index_confirmed_by(
        &self,
        follower: NodeId,
        vote: Vote,
    ) -> Option<u64> {
        self.read_index_rounds.confirmation_age(&*self.clock).filter(|age| *age < MAX_ROUND_AGE)?;
        let own = self.leadership().await.ok()?;
        own.is_confirmed_by(follower, vote).then_some(own.commit_index)
    }

    /// Returns the state of this node if it takes itself for the leader, and knows the commit index.
    async fn leadership(&self) -> Result<Leadership, Unavailable> {
        let log_version = self.log.version();
        if let Some(settled) =
            self.settled_leadership.get(log_version).filter(|_| self.is_running())
        {
            return Ok(settled);
        }
        let taken = self.raft.with_raft_state(|state| {
            let membership = Arc::clone(state.membership_state.effective());
            let last = state.log_ids.last().copied();
            (*state.vote_ref(), state.cluster_committed().copied(), last, membership)
        });
        let (vote, committed, last, membership) = taken.await.map_err(|_| Unavailable::Stopped)?;
        let leadership = Leadership::of(self.node_id, vote, committed, membership);
        let leadership = leadership.ok_or(Unavailable::NoLeader)?;
        if leadership.is_settled(last) {
            self.settled_leadership.set(log_version, leadership.clone());
        }
        Ok(leadership)
    }
}

/// The barrier round of any node: gets a read index, and waits until the View includes it.
pub(crate) struct ViewRound {
    core: Arc<Core>,
    server_metrics: ServerMetricsWatch,
    pacing: Mutex<RoundPacing>,
}

impl ViewRound {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self { server_metrics: core.raft.server_metrics(), core, pacing: Mutex::default() }
    }

    fn pacing(&self) -> MutexGuard<'_, RoundPacing> {
        self.pacing.lock()
    }

    async fn read_index(&self, attempt: Instant) -> Result<u64, Unavailable> {
        let Some((leader, member)) = self.core.leader() else {
            // A node that has failed will never learn of a leader, so its requests must not wait.
            let is_running = self.core.is_running();
            return Err(if is_running { Unavailable::NoLeader } else { Unavailable::Stopped });
        };
        if leader == self.core.node_id {
            let index = self.core.read_index(attempt).await;
            // A timeout means that the followers do not respond, so report that there is no leader.
            // The next attempt shows whether this node has a quorum again.
            return index.map_err(|error| match error {
                Unavailable::Timeout => Unavailable::NoLeader,
                error => error,
            });
        }
        let peer = self.core.peers.get(leader, &member, ConnectionPurpose::Heartbeat);
        let limit = attempt.saturating_duration_since(self.core.clock.monotonic());
        let began = self.core.clock.monotonic();
        match peer.read_index(self.core.confirming_vote(), limit).await {
            Ok(Ok(index)) => {
                let took = self.core.clock.monotonic().saturating_duration_since(began);
                metrics::histogram!("keystead_raft_read_index_seconds").record(took);
                Ok(index)
            }
            Ok(Err(NotLeader { .. })) => Err(Unavailable::NoLeader),
            Err(error) => {
                tracing::debug!(%error, %leader, "the leader confirmed nothing");
                Err(Unavailable::NoLeader)
            }
        }
    }
}

#[async_trait::async_trait]
impl Round for ViewRound {
    type Output = Arc<View>;

    async fn confirm(&self, attempt: Instant, latest: Instant) -> Result<Arc<View>, Unavailable> {
        let began = self.core.clock.monotonic();
        let index = self.read_index(attempt).await?;
        self.pacing().record_answer(self.core.clock.monotonic().saturating_duration_since(began));
        let applied = self.core.view_publisher.wait_for(index);
        timeout_at(latest, applied).await.map_err(|_| Unavailable::Timeout)
    }

    async fn leader_changed(&mut self) -> Option<bool> {
        leader_changed(&mut self.server_metrics).await
    }

    /// The call to the leader, the leader's round that has begun already, and its next round.
    fn network_time(&self) -> Duration {
        3 * self.core.latencies.round_trip()
    }

    fn wait_for(&self, requests: usize) -> Option<Duration> {
        self.pacing().wait_for(requests)
    }

    fn extra_leader_wait(&self) -> Duration {
        self.core.election_grace.extra_election_time()
    }
}

/// The barrier round of the leader: confirms its leadership, and returns the read index.
pub(crate) struct ReadIndexRound {
    core: Arc<Core>,
    server_metrics: ServerMetricsWatch,
    /// When all voters were last asked, and the majority of the last round if that succeeded.
    last_majority: Mutex<Option<(Instant, Vec<u64>)>>,
}

impl ReadIndexRound {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self { server_metrics: core.raft.server_metrics(), core, last_majority: Mutex::default() }
    }
}

#[async_trait::async_trait]
impl Round for ReadIndexRound {
    type Output = u64;

    async fn confirm(&self, attempt: Instant, _latest: Instant) -> Result<u64, Unavailable> {
        let leadership = self.core.leadership().await?;
        let now = self.core.clock.monotonic();
        let last_majority = || self.last_majority.lock();
        let (all_asked_at, first) =
            last_majority().take().filter(|(at, _)| now < *at + FULL_ROUND_INTERVAL).unzip();
        let majority = following_majority(&self.core, &leadership, first.as_deref(), attempt).await;
        *last_majority() =
            Some((all_asked_at.unwrap_or(now), majority.ok_or(Unavailable::NoLeader)?));
        Ok(leadership.commit_index)
    }

    async fn leader_changed(&mut self) -> Option<bool> {
        leader_changed(&mut self.server_metrics).await
    }

    fn network_time(&self) -> Duration {
        self.core.latencies.round_trip()
    }
}

/// Returns a majority of the voters that still follows this leader. It asks those in `first` at once,
/// or else all. Also records the clock time in each answer.
async fn following_majority(
    core: &Arc<Core>,
    leadership: &Leadership,
    first: Option<&[u64]>,
    attempt: Instant,
) -> Option<Vec<u64>> {
    let (vote, membership) = (leadership.vote, &leadership.membership);
    let began = core.clock.monotonic();
    let mut followers = vec![core.node_id.0];
    let others = membership.voter_ids().filter(|id| *id != core.node_id.0);
    let mut answers: FuturesUnordered<_> = others
        .filter_map(|id| {
            let member = membership.membership().get_node(&id)?;
            let peer = core.peers.get(NodeId(id), member, ConnectionPurpose::Heartbeat);
            let is_spare = first.is_some_and(|first| !first.contains(&id));
            // A late answer must not keep a stopped node alive.
            let (clock, core) = (Arc::clone(&core.clock), Arc::downgrade(core));
            Some(async move {
                if is_spare {
                    sleep(SPARE_VOTER_DELAY).await;
                }
                let (limit, asked) =
                    (attempt.saturating_duration_since(clock.monotonic()), clock.boottime());
                let answer = peer.confirm_leadership(vote, limit).await.ok()?;
                core.upgrade()?.time.record_voter_clock(
                    NodeId(id),
                    answer.clock,
                    asked,
                    clock.boottime(),
                );
                answer.follows_leader.then_some(id)
            })
        })
        .collect();
    while !leadership.is_majority(&followers) {
        followers.extend(answers.next().await?);
    }
    if first.is_none() && !answers.is_empty() {
        // The slower voters still report their clocks.
        spawn_for_request(answers.count());
    }
    let took = core.clock.monotonic().saturating_duration_since(began);
    metrics::histogram!("keystead_raft_confirm_duration_seconds").record(took);
    metrics::histogram!("keystead_raft_confirm_seconds").record(took);
    Some(followers)
}

async fn leader_changed(server_metrics: &mut ServerMetricsWatch) -> Option<bool> {
    server_metrics.changed().await.ok()?;
    Some(server_metrics.borrow_and_update().current_leader.is_some())
}
