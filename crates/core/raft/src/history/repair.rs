//! Repairs a member whose state has diverged, by copying the state of another member.
//!
//! The repair copies a snapshot instead of replaying the log. The members may have diverged by
//! applying the same log differently, and a replay would then give the same wrong state.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_types::NodeId;
use tokio::time::timeout;

use crate::history::divergence::Verdict;
use crate::history::fork::Fork;
use crate::node::Node;
use crate::node_core::Core;
use crate::traits::{ConnectionPurpose, NoAnswer, PeerSnapshot};

/// How long a member may take to write and send a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
/// How long either member of a repair may take to catch up with the other's applied index.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    #[error("this node has the state of the majority; there is nothing to repair")]
    NotDiverged,
    #[error(
        "no majority of the voters is known to have the same state. Start or upgrade the missing \
         members, or name the member whose state is right with --from"
    )]
    NoMajority,
    /// The source is this node, or is not a member.
    #[error("the state must come from another member of the cluster")]
    InvalidSource,
    /// A repair would discard one of the two histories.
    #[error("{0}")]
    Forked(Fork),
    #[error("the disk of this node is full")]
    DiskFull,
    #[error("a repair of this node is already running")]
    AlreadyRunning,
    #[error("cannot keep a backup of the present state: {0}; nothing was changed")]
    CopyNotSaved(io::Error),
    #[error("cannot fetch the state of {member}: {cause}")]
    FetchFailed {
        /// The name of the member that was asked for its state.
        member: String,
        cause: NoAnswer,
    },
    #[error("this node lags behind the other member; try again when it has caught up")]
    Lagging,
    #[error("cannot replace the state: {0}")]
    Storage(#[from] io::Error),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepairReport {
    /// The name of the member whose state the node has now.
    pub source: String,
    /// The log index at which the state was replaced.
    pub index: u64,
    /// The copy of the state before the repair. `None` if no archive is configured.
    pub archive_path: Option<PathBuf>,
}

impl Node {
    /// Whether this node's state was found to differ from the majority's, and is not repaired yet.
    pub fn has_diverged(&self) -> bool {
        self.core.divergence.has_diverged()
    }

    /// Replaces this node's state with that of `source`, or of the majority if `source` is `None`.
    /// The node then serves requests again.
    ///
    /// # Errors
    /// See [`RepairError`]. The state is then unchanged, unless the disk failed and the node stops.
    pub fn repair(
        &self,
        source: Option<NodeId>,
    ) -> BoxFuture<'_, Result<RepairReport, RepairError>> {
        Box::pin(self.core.repair(source))
    }
}

impl Core {
    async fn pick_majority_member(&self) -> Result<NodeId, RepairError> {
        let _turn = self.divergence.state_lock.lock().await;
        let comparison = self.compare_states().await;
        if comparison.verdict() == Verdict::Agrees && !self.divergence.has_diverged() {
            return Err(RepairError::NotDiverged);
        }
        let mut others = comparison.digests.iter().filter(|(id, _)| *id != self.node_id);
        let source = others.find(|(_, digest)| Some(*digest) == comparison.majority_digest);
        source.map(|(id, _)| *id).ok_or(RepairError::NoMajority)
    }

    async fn repair(&self, source: Option<NodeId>) -> Result<RepairReport, RepairError> {
        let _repairing =
            self.divergence.repair_lock.try_lock().map_err(|_| RepairError::AlreadyRunning)?;
        self.compare_histories().await;
        if let Some(fork) = self.rollback_guard.fork() {
            return Err(RepairError::Forked(fork.clone()));
        }
        if self.disk.is_full(self.clock.monotonic()) {
            return Err(RepairError::DiskFull);
        }
        let source = match source {
            Some(source) => source,
            None => self.pick_majority_member().await?,
        };
        let snapshot = self.fetch_snapshot(source).await?;

        let _turn = self.divergence.state_lock.lock().await;
        let kept = self.save_diverged_state().await.map_err(RepairError::CopyNotSaved)?;
        let index = self.state_replacer.replace(snapshot).await?;
        self.divergence.set_mark(None).await?;
        let source = self.member_names([source].into_iter());
        tracing::info!(index, source, "replaced the state by that of another member");
        // openraft purges the log only up to a snapshot that it requested itself.
        let _ = self.raft.trigger().snapshot().await;
        self.compare_states().await;
        Ok(RepairReport { source, index, archive_path: kept })
    }

    /// Fetches a member's snapshot, and waits until this node has applied the log up to its index.
    async fn fetch_snapshot(&self, id: NodeId) -> Result<PeerSnapshot, RepairError> {
        let membership = self.membership();
        let member = membership.membership().get_node(&id.0).filter(|_| id != self.node_id);
        let peer = self.peers.get(
            id,
            member.ok_or(RepairError::InvalidSource)?,
            ConnectionPurpose::Snapshot,
        );
        let applied = self.view_publisher.applied_index().unwrap_or_default();
        let fetched =
            peer.fetch_snapshot(applied, self.snapshots.new_incoming_snapshot()?, SNAPSHOT_TIMEOUT);
        let failed =
            |cause| RepairError::FetchFailed { member: self.member_names([id].into_iter()), cause };
        let snapshot = fetched.await.map_err(failed)?;
        let covered = snapshot.meta.last_log_id.map_or(0, |log_id| log_id.index);
        let reached = timeout(CATCH_UP_TIMEOUT, self.view_publisher.wait_for(covered)).await;
        reached.map(|_| snapshot).map_err(|_| RepairError::Lagging)
    }

    /// Waits until index `at_least` is applied, then returns a snapshot to repair another member.
    pub(crate) async fn snapshot_for_repair(
        &self,
        at_least: u64,
    ) -> Result<PeerSnapshot, NoAnswer> {
        let reached = timeout(CATCH_UP_TIMEOUT, self.view_publisher.wait_for(at_least)).await;
        drop(reached.map_err(|_| NoAnswer("it lags behind".to_owned()))?);
        if self.disk.is_full(self.clock.monotonic()) {
            return Err(NoAnswer("its disk is full".to_owned()));
        }
        if self.divergence.has_diverged() {
            self.divergence.is_repair_source.store(true, Ordering::Relaxed);
        }
        Ok(self.state_replacer.export().await?)
    }
}
