//! The result of comparing this node's state with the states of the other members.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwapOption;
use keystead_state_machine::StateDigest;
use keystead_types::NodeId;

use crate::blocking::run_maybe_blocking;
use crate::traits::{Batch, Column, Store};

/// Where the [`DivergenceMark`] is stored in the `raft_meta` column, as index and then digest.
const MARK_ROW: [u8; 1] = [0x09];

/// What a comparison of state digests says about this node's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// A majority of the voters has the same state as this node.
    Agrees,
    /// All members that responded have the same state as this node, but they are not a majority.
    Unconfirmed,
    /// Members differ, and no majority of the voters has the same state.
    NoMajority,
    /// A majority of the voters has another state.
    Diverged,
}

impl Verdict {
    /// Returns the name used in metrics and in the status.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Agrees => "agrees",
            Self::Unconfirmed => "unconfirmed",
            Self::NoMajority => "no_majority",
            Self::Diverged => "diverged",
        }
    }
}

/// The members' state digests at one log index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    pub index: u64,
    pub own_digest: StateDigest,
    /// The digest that a majority of the voters has.
    pub majority_digest: Option<StateDigest>,
    /// The members that answered, this node among them.
    pub digests: Vec<(NodeId, StateDigest)>,
}

impl Comparison {
    /// Finds the majority digest. A joint membership has two voter sets, and needs a majority of
    /// each.
    pub(crate) fn new(
        index: u64,
        own_digest: StateDigest,
        digests: Vec<(NodeId, StateDigest)>,
        voters: &[BTreeSet<u64>],
    ) -> Self {
        let is_majority = |digest: &StateDigest, set: &BTreeSet<u64>| {
            let same = digests.iter().filter(|(id, other)| other == digest && set.contains(&id.0));
            2 * same.count() > set.len()
        };
        let majority = digests
            .iter()
            .map(|(_, digest)| *digest)
            .find(|digest| !voters.is_empty() && voters.iter().all(|set| is_majority(digest, set)));
        Self { index, own_digest, majority_digest: majority, digests }
    }

    pub fn verdict(&self) -> Verdict {
        match self.majority_digest {
            Some(majority) if majority == self.own_digest => Verdict::Agrees,
            Some(_) => Verdict::Diverged,
            None if self.differing_members().next().is_some() => Verdict::NoMajority,
            None => Verdict::Unconfirmed,
        }
    }

    /// Whether this node agrees with the majority, and `member` does not.
    pub(crate) fn differs_from_majority(&self, member: NodeId) -> bool {
        self.verdict() == Verdict::Agrees && self.differing_members().any(|id| id == member)
    }

    /// The members whose state differs from that of this node.
    pub fn differing_members(&self) -> impl Iterator<Item = NodeId> {
        self.digests.iter().filter(|(_, digest)| *digest != self.own_digest).map(|(id, _)| *id)
    }
}

/// The log index and digest at which this node's state was found to differ from the majority's.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DivergenceMark {
    pub(crate) index: u64,
    pub(crate) digest: StateDigest,
}

impl DivergenceMark {
    fn encode(self) -> Vec<u8> {
        [&self.index.to_be_bytes()[..], &self.digest.to_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (index, digest) = bytes.split_first_chunk()?;
        let digest = StateDigest::from_bytes(digest.try_into().ok()?);
        Some(Self { index: u64::from_be_bytes(*index), digest })
    }
}

/// Holds the last comparison and, if this node has diverged, a mark that records it. The mark
/// survives a restart, and only a repair removes it.
pub(crate) struct Divergence {
    store: Arc<dyn Store>,
    mark: ArcSwapOption<DivergenceMark>,
    pub(crate) last_comparison: ArcSwapOption<Comparison>,
    /// Whether an operator has copied this node's diverged state to another member. If so, the
    /// mark is removed once a majority has that state.
    pub(crate) is_repair_source: AtomicBool,
    /// Held while comparing or replacing the state, so that no verdict is about a replaced state.
    pub(crate) state_lock: tokio::sync::Mutex<()>,
    pub(crate) repair_lock: tokio::sync::Mutex<()>,
}

impl Divergence {
    pub(crate) fn load(store: Arc<dyn Store>) -> io::Result<Self> {
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "a stored digest is damaged");
        let stored = store.get(Column::RaftMeta, &MARK_ROW)?;
        let mark =
            stored.map(|bytes| DivergenceMark::decode(&bytes).ok_or_else(damaged)).transpose()?;
        Ok(Self {
            store,
            mark: ArcSwapOption::from_pointee(mark),
            last_comparison: ArcSwapOption::empty(),
            is_repair_source: AtomicBool::new(false),
            state_lock: tokio::sync::Mutex::new(()),
            repair_lock: tokio::sync::Mutex::new(()),
        })
    }

    pub(crate) fn mark(&self) -> Option<DivergenceMark> {
        self.mark.load().as_deref().copied()
    }

    pub(crate) fn has_diverged(&self) -> bool {
        self.mark.load().is_some()
    }

    /// Whether this node agreed with the majority at the last comparison, and `member` did not.
    pub(crate) fn differs_from_majority(&self, member: NodeId) -> bool {
        self.last_comparison
            .load()
            .as_deref()
            .is_some_and(|last| last.differs_from_majority(member))
    }

    /// Sets or removes the divergence mark, first in memory and then on disk.
    pub(crate) async fn set_mark(&self, mark: Option<DivergenceMark>) -> io::Result<()> {
        self.is_repair_source.store(false, Ordering::Relaxed);
        self.mark.store(mark.map(Arc::new));
        let (mut batch, store) = (Batch::default(), Arc::clone(&self.store));
        match mark {
            Some(mark) => batch.put(Column::RaftMeta, MARK_ROW, mark.encode()),
            None => batch.delete(Column::RaftMeta, MARK_ROW),
        }
        run_maybe_blocking(store.is_blocking(), move || {
            store.write(batch).and_then(|()| store.sync())
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns node 1's verdict. `states` has a letter for each node's state, or `-` for no reply.
    fn verdict(states: &str, voters: &[&[u64]]) -> Verdict {
        let digest = |letter| StateDigest::from_bytes([letter; 16]);
        let answers = (1..).zip(states.bytes()).filter(|(_, letter)| *letter != b'-');
        let digests = answers.map(|(id, letter)| (NodeId(id), digest(letter))).collect();
        let voters: Vec<_> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        Comparison::new(1, digest(states.as_bytes()[0]), digests, &voters).verdict()
    }

    #[test]
    fn verdict_requires_a_majority_of_all_voters() {
        for (states, expected) in [
            ("aaa", Verdict::Agrees),
            ("aab", Verdict::Agrees),
            ("a-a", Verdict::Agrees),
            ("a--", Verdict::Unconfirmed),
            ("abb", Verdict::Diverged),
            ("ab-", Verdict::NoMajority),
            ("abc", Verdict::NoMajority),
            // Nodes 4 and 5 are learners.
            ("ab-bb", Verdict::NoMajority),
        ] {
            assert_eq!(verdict(states, &[&[1, 2, 3]]), expected, "{states}");
        }
        assert_eq!(verdict("ab", &[&[1, 2]]), Verdict::NoMajority);
        assert_eq!(verdict("ab", &[&[2]]), Verdict::Diverged);
        assert_eq!(verdict("a", &[]), Verdict::Unconfirmed);
    }

    #[test]
    fn joint_membership_requires_both_majorities() {
        assert_eq!(verdict("abba", &[&[1, 2, 3], &[1, 2, 4]]), Verdict::NoMajority);
        assert_eq!(verdict("abbb", &[&[1, 2, 3], &[1, 2, 4]]), Verdict::Diverged);
    }
}
