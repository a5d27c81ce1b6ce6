//! The state that `crate::history::rollback_detection` needs: the log indexes that members have
//! acknowledged, and the guard that keeps a starting node out of consensus.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use tokio::time::Instant;

use crate::history::fork::Fork;
use crate::traits::{Batch, Column, NoAnswer, Store};
use crate::types::{LogId, Vote};

/// The key of the row in the column `raft_meta` that stores the [`AckTable`].
const ACK_TABLE_ROW_KEY: [u8; 1] = [0x07];

/// The highest log index that each member has acknowledged, as far as this node knows. All these
/// entries are committed, so no election can lose them.
pub(crate) struct AckTable {
    store: Arc<dyn Store>,
    indexes: Mutex<BTreeMap<u64, u64>>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct AckTableProto {
    #[prost(btree_map = "fixed64, uint64", tag = "1")]
    indexes: BTreeMap<u64, u64>,
}

impl AckTable {
    pub(crate) fn load(store: Arc<dyn Store>) -> io::Result<Self> {
        let found = store.get(Column::RaftMeta, &ACK_TABLE_ROW_KEY)?.unwrap_or_default();
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        let indexes = Mutex::new(AckTableProto::decode(&found[..]).map_err(invalid)?.indexes);
        Ok(Self { store, indexes })
    }

    /// Merges indexes into the table and stores it. An index never decreases.
    pub(crate) fn record(&self, more: &BTreeMap<u64, u64>) -> io::Result<()> {
        let mut indexes = self.lock();
        let mut changed = false;
        for (node, index) in more {
            let entry = indexes.entry(*node).or_default();
            changed |= *entry < *index;
            *entry = (*entry).max(*index);
        }
        if !changed {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.put(
            Column::RaftMeta,
            ACK_TABLE_ROW_KEY,
            AckTableProto { indexes: indexes.clone() }.encode_to_vec(),
        );
        self.store.write(batch)
    }

    pub(crate) fn index_of(&self, node: NodeId) -> u64 {
        self.lock().get(&node.0).copied().unwrap_or_default()
    }

    pub(crate) fn indexes_of(&self, nodes: impl Iterator<Item = u64>) -> BTreeMap<u64, u64> {
        let indexes = self.lock();
        nodes.filter_map(|node| Some((node, *indexes.get(&node)?))).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, u64>> {
        self.indexes.lock()
    }
}

/// Keeps a starting node out of consensus until its disk is known not to be rolled back, and any node
/// once it knows of a fork.
#[derive(Debug, Default)]
pub struct RollbackGuard {
    is_verified: AtomicBool,
    /// Whether this node has asked the members for their histories since its start.
    has_compared: AtomicBool,
    fork: OnceLock<Fork>,
    /// The highest term known at the rollback check. The node votes only in later terms.
    highest_term_at_check: AtomicU64,
    /// The last entry of the longest log that a member reported at the rollback check, and a
    /// deadline. Until then, this node supports no candidate with a shorter log, not even itself.
    longest_log: Mutex<Option<(LogId, Instant)>>,
}

impl RollbackGuard {
    /// Whether the node is known to have every entry that it acknowledged, and knows of no fork.
    pub(crate) fn is_verified(&self) -> bool {
        self.is_verified.load(Ordering::Acquire) && self.fork().is_none()
    }

    pub(crate) fn fork(&self) -> Option<&Fork> {
        self.fork.get()
    }

    /// Returns false if a fork was known before.
    pub(crate) fn mark_forked(&self, fork: Fork) -> bool {
        self.fork.set(fork).is_ok()
    }

    pub(crate) fn has_compared(&self) -> bool {
        self.has_compared.load(Ordering::Acquire)
    }

    pub(crate) fn mark_compared(&self) {
        self.has_compared.store(true, Ordering::Release);
    }

    pub(crate) fn ensure_not_forked(&self) -> Result<(), NoAnswer> {
        self.fork().map_or(Ok(()), |fork| Err(NoAnswer(fork.to_string())))
    }

    pub(crate) fn ensure_verified(&self) -> Result<(), NoAnswer> {
        self.ensure_not_forked()?;
        let text =
            "this node has just started, and nobody has confirmed yet that it forgot nothing";
        if self.is_verified() { Ok(()) } else { Err(NoAnswer(text.to_owned())) }
    }

    /// Whether the node may have voted in the term of `vote` before it started.
    pub fn may_have_voted(&self, vote: &Vote) -> bool {
        vote.leader_id.term <= self.highest_term_at_check.load(Ordering::Acquire)
    }

    /// Whether a candidate whose log ends at `last` must still yield to a member with a longer log.
    pub(crate) fn must_yield_to_longer_log(&self, last: Option<LogId>, now: Instant) -> bool {
        let longest_log = *self.longest_log.lock();
        longest_log.is_some_and(|(longest_log, until)| now < until && last < Some(longest_log))
    }

    pub fn mark_verified(&self, term: u64, longest_log: Option<(LogId, Instant)>) {
        self.highest_term_at_check.store(term, Ordering::Release);
        *self.longest_log.lock() = longest_log;
        self.is_verified.store(true, Ordering::Release);
    }
}
