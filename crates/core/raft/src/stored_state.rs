//! Reads from a running node what `offline::read` reads from the disk of a stopped one.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_state_machine::View;
use tokio::time::sleep;

use crate::blocking::run_maybe_blocking;
use crate::codec::Codec;
use crate::history::disk_verdict::DiskVerdict;
use crate::log;
use crate::machine::offline::{Doubts, StoredState, known_members, replay_entry};
use crate::node::Node;
use crate::node_core::Core;
use crate::types::{LogId, Membership};

/// A leader may replace entries while they are read, and a snapshot may purge them.
const RETRIES: usize = 4;
const RETRY_DELAY: Duration = Duration::from_millis(50);

impl Node {
    /// Returns the state after all entries of the log, committed or not. This needs no quorum, and
    /// changes nothing in the node.
    pub fn stored_state(&self) -> BoxFuture<'_, io::Result<StoredState>> {
        Box::pin(async move {
            for _ in 0..RETRIES {
                if let Ok(state) = self.try_stored_state().await {
                    return Ok(state);
                }
                sleep(RETRY_DELAY).await;
            }
            self.try_stored_state().await
        })
    }

    async fn try_stored_state(&self) -> io::Result<StoredState> {
        let core = Arc::clone(&self.core);
        let membership = core.effective_membership().await.map_err(io::Error::other)?;
        let blocks = core.store.is_blocking();
        run_maybe_blocking(blocks, move || core.read_stored_state(membership.membership())).await
    }
}

impl Core {
    fn read_stored_state(&self, membership: &Membership) -> io::Result<StoredState> {
        let committed = log::committed(&*self.store)?.map_or(0, |log_id| log_id.index);
        let mut view = View::clone(&self.view_publisher.view());
        let known_committed_index = committed.max(view.applied_index());
        // An entry that is never committed must not rotate the root key of the running node.
        let keyring = Arc::new(self.codec.keyring().duplicate().map_err(io::Error::other)?);
        let codec = Codec::new(Arc::clone(&keyring), self.codec.cluster_id());
        let last = self.log.last_log_id();
        if let Some(last) = last.filter(|last| last.index > view.applied_index()) {
            self.replay_through(last, &mut view, &codec)?;
        }
        let members = known_members(membership);
        Ok(StoredState {
            view,
            known_committed_index,
            last_log_term: last.map_or(0, |log_id| log_id.leader_id.term),
            members,
            doubts: Doubts {
                verdict: DiskVerdict::read(&*self.store)?,
                diverged_at: self.divergence.mark().map(|mark| mark.index),
                // Such a node does not start.
                has_lost_data: false,
            },
            keyring,
        })
    }

    fn replay_through(&self, last: LogId, view: &mut View, codec: &Codec) -> io::Result<()> {
        let mut replayed = None;
        log::for_each_entry(&*self.store, view.applied_index() + 1..=last.index, |entry| {
            replayed = Some(entry.log_id);
            replay_entry(view, codec, &entry)
        })?;
        if replayed != Some(last) {
            return Err(io::Error::other("the log has changed while it was read"));
        }
        Ok(())
    }
}
