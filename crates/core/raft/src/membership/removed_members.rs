//! The nodes that were removed from the cluster. Their requests are rejected, although their
//! certificates stay valid for a while.

use std::collections::BTreeSet;
use std::io;

use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;

use crate::traits::{Batch, Column, Store};
use crate::types::StoredMembership;

/// The row key under which the removed members' ids are stored in the column `raft_meta`.
const REMOVED_MEMBERS_ROW_KEY: [u8; 1] = [0x08];

/// The ids of the members whose removal this node has seen. An id is never reused.
#[derive(Debug)]
pub(crate) struct RemovedMembers(Mutex<BTreeSet<u64>>);

#[derive(Clone, PartialEq, Eq, Message)]
struct RemovedMembersProto {
    #[prost(fixed64, repeated, tag = "1")]
    ids: Vec<u64>,
}

impl RemovedMembers {
    pub(crate) fn load(store: &dyn Store) -> io::Result<Self> {
        let found = store.get(Column::RaftMeta, &REMOVED_MEMBERS_ROW_KEY)?.unwrap_or_default();
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        let ids = RemovedMembersProto::decode(&found[..]).map_err(invalid)?.ids;
        Ok(Self(Mutex::new(ids.into_iter().collect())))
    }

    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.lock().contains(&node.0)
    }

    /// Records the members that are in `old` but not in `new` as removed. `contains` reports them
    /// at once, but they are persisted only when `batch` is written.
    pub(crate) fn record_removals(
        &self,
        batch: &mut Batch,
        old: &StoredMembership,
        new: &StoredMembership,
    ) {
        let left = |id: &u64| new.membership().get_node(id).is_none();
        let left: Vec<u64> = old.membership().nodes().map(|(id, _)| *id).filter(left).collect();
        if left.is_empty() {
            return;
        }
        let mut known = self.lock();
        known.extend(left);
        let ids = known.iter().copied().collect();
        batch.put(
            Column::RaftMeta,
            REMOVED_MEMBERS_ROW_KEY,
            RemovedMembersProto { ids }.encode_to_vec(),
        );
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.0.lock()
    }
}
