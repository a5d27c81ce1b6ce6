//! The committed log, for an archive outside the cluster.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use keystead_state_machine::View;
use openraft::EntryPayload;

use crate::history::landmark::Landmark;
use crate::node::Node;
use crate::types::Entry;

/// An entry of the log. Without a command, it is a leader's first entry or changes the membership.
pub struct CommittedEntry {
    pub landmark: Landmark,
    /// As `crate::codec` has encrypted it, which is thus a part of the archive's format.
    pub sealed_command: Bytes,
}

impl Node {
    /// Returns the entries after an index that `view` includes, or the first few megabytes of them.
    /// Returns `None` if the log no longer has them.
    pub fn entries_after(
        &self,
        index: u64,
        view: &View,
    ) -> BoxFuture<'_, io::Result<Option<Vec<CommittedEntry>>>> {
        let (start, end) = (index + 1, view.applied_index() + 1);
        Box::pin(async move {
            let entries = self.core.log.read_chunk(start, end).await?;
            let is_there = entries.first().is_some_and(|first| first.log_id.index == start);
            let convert = |entry: Entry| CommittedEntry {
                landmark: Landmark::of_entry(&entry),
                sealed_command: match entry.payload {
                    EntryPayload::Normal(proposal) => proposal.sealed,
                    EntryPayload::Blank | EntryPayload::Membership(_) => Bytes::new(),
                },
            };
            Ok(is_there.then(|| entries.into_iter().map(convert).collect()))
        })
    }

    /// Waits until this node has applied an entry after this index.
    pub async fn view_after(&self, index: u64) -> Arc<View> {
        self.core.view_publisher.wait_for(index + 1).await
    }
}
