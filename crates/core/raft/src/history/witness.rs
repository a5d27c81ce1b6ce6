//! Compares this node's history with a witness outside the cluster. If all disks return from
//! snapshots together, no member has evidence of that, but an archive of the log does.

use futures::future::BoxFuture;
use keystead_types::Incarnation;
use tokio::time::Instant;

use crate::history::fork::Fork;
use crate::history::landmark::Landmark;
use crate::node::Node;
use crate::reads::read_holds::ReadHold;
use crate::requests::Unavailable;

/// A leader leaves up to three landmarks.
const LANDMARKS_FOR_WITNESS: usize = 6;

impl Node {
    pub fn hold_reads(&self) -> ReadHold {
        self.core.read_holds.add()
    }

    /// Returns what identifies this node's history up to an applied entry.
    pub fn landmarks_through(&self, index: u64) -> BoxFuture<'_, Vec<Landmark>> {
        Box::pin(async move {
            let mut landmarks = self.core.history.latest();
            landmarks.retain(|one| one.index() <= index);
            landmarks.drain(..landmarks.len().saturating_sub(LANDMARKS_FOR_WITNESS));
            landmarks.extend(self.core.log.landmark_at(index).await);
            landmarks.dedup();
            landmarks
        })
    }

    /// Whether the cluster has a history that was committed up to `index` before this call.
    pub fn has_history<'a>(
        &'a self,
        index: u64,
        landmarks: &'a [Landmark],
        deadline: Instant,
    ) -> BoxFuture<'a, Result<bool, Unavailable>> {
        Box::pin(async move {
            let reaches_index = self.view().applied_index() >= index
                || self.barrier_despite_holds(deadline).await?.applied_index() >= index;
            Ok(reaches_index && !self.core.contradicts(landmarks).await)
        })
    }

    /// Stops this node and its members until an operator decides, as at any other fork. Members
    /// that have been serving go on: ask [`Node::has_been_serving`] first.
    pub fn stop_behind_archive(&self, location: String) -> BoxFuture<'_, ()> {
        let fork = Fork { witness: location, is_archive: true, successor: None };
        Box::pin(self.core.leave_consensus(fork))
    }

    /// Like [`Node::stop_behind_archive`], if the archive shows that `successor` has replaced this cluster.
    pub fn stop_for_successor(
        &self,
        location: String,
        successor: Incarnation,
    ) -> BoxFuture<'_, ()> {
        let fork = Fork { witness: location, is_archive: true, successor: Some(successor.0) };
        Box::pin(self.core.leave_consensus(fork))
    }
}
