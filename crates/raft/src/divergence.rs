//! What a node knows of how its state compares with those of the other members.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwapOption;
use keystead_state::StateDigest;
use keystead_types::NodeId;

use crate::blocking::run_blocking;
use crate::seams::{Batch, Column, Store};

/// In the column `raft_meta`: the log index at which the state was found to differ from the majority's.
const KEY: [u8; 1] = [0x09];
/// Stands for no index.
const NEVER: u64 = u64::MAX;

/// The result of a comparison, for the node that made it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// A majority of the voters has the state of this node.
    Agrees,
    /// All members that answered have the state of this node, but they are no majority.
    Unconfirmed,
    /// Members differ, and no majority of the voters has the same state.
    NoMajority,
    /// A majority of the voters has another state.
    Diverged,
}

impl Verdict {
    /// Its name in metrics and in the status.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Agrees => "agrees",
            Self::Unconfirmed => "unconfirmed",
            Self::NoMajority => "no_majority",
            Self::Diverged => "diverged",
        }
    }
}

/// The digests of the members at one log index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    /// The log index.
    pub index: u64,
    /// The digest of this node.
    pub own: StateDigest,
    /// The digest that a majority of the voters has.
    pub majority: Option<StateDigest>,
    /// The members that answered, this node among them.
    pub digests: Vec<(NodeId, StateDigest)>,
}

impl Comparison {
    /// `voters` has two sets while the membership changes. A majority must then be one in both.
    pub(crate) fn new(
        index: u64,
        own: StateDigest,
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
        Self { index, own, majority, digests }
    }

    /// What follows from it.
    pub fn verdict(&self) -> Verdict {
        match self.majority {
            Some(majority) if majority == self.own => Verdict::Agrees,
            Some(_) => Verdict::Diverged,
            None if self.differing().next().is_some() => Verdict::NoMajority,
            None => Verdict::Unconfirmed,
        }
    }

    /// The members whose state differs from that of this node.
    pub fn differing(&self) -> impl Iterator<Item = NodeId> {
        self.digests.iter().filter(|(_, digest)| *digest != self.own).map(|(id, _)| *id)
    }
}

/// The last comparison, and whether the node has diverged. That mark outlasts a restart, and only a repair
/// removes it.
pub(crate) struct Divergence {
    store: Arc<dyn Store>,
    diverged_at: AtomicU64,
    pub(crate) last: ArcSwapOption<Comparison>,
    /// Held during a comparison or a repair, so that no verdict is about a state that was replaced.
    pub(crate) turn: tokio::sync::Mutex<()>,
}

impl Divergence {
    pub(crate) fn load(store: Arc<dyn Store>) -> io::Result<Self> {
        let damaged = |_| io::Error::new(io::ErrorKind::InvalidData, "a stored index is damaged");
        let stored = store.get(Column::RaftMeta, &KEY)?;
        let stored = stored.map(|bytes| bytes.try_into().map_err(damaged)).transpose()?;
        let diverged_at = AtomicU64::new(stored.map_or(NEVER, u64::from_be_bytes));
        Ok(Self {
            store,
            diverged_at,
            last: ArcSwapOption::empty(),
            turn: tokio::sync::Mutex::new(()),
        })
    }

    /// The log index at which the node found that it differs from the majority.
    pub(crate) fn diverged_at(&self) -> Option<u64> {
        Some(self.diverged_at.load(Ordering::Acquire)).filter(|index| *index != NEVER)
    }

    pub(crate) fn has_diverged(&self) -> bool {
        self.diverged_at().is_some()
    }

    /// Whether this node agreed with the majority at the last comparison, and that member did not.
    pub(crate) fn is_outvoted(&self, member: NodeId) -> bool {
        self.last.load().as_deref().is_some_and(|last| {
            last.verdict() == Verdict::Agrees && last.differing().any(|id| id == member)
        })
    }

    /// Sets or removes the mark: at once in memory, then on the disk.
    pub(crate) async fn mark(&self, diverged_at: Option<u64>) -> io::Result<()> {
        self.diverged_at.store(diverged_at.unwrap_or(NEVER), Ordering::Release);
        let (mut batch, store) = (Batch::default(), Arc::clone(&self.store));
        match diverged_at {
            Some(index) => batch.put(Column::RaftMeta, KEY, index.to_be_bytes()),
            None => batch.delete(Column::RaftMeta, KEY),
        }
        run_blocking(store.blocks(), move || store.write(batch).and_then(|()| store.sync())).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict of node 1. `states` has one letter for each node from 1 on, or `-` for no answer.
    fn verdict(states: &str, voters: &[&[u64]]) -> Verdict {
        let digest = |letter| StateDigest::from_bytes([letter; 16]);
        let answers = (1..).zip(states.bytes()).filter(|(_, letter)| *letter != b'-');
        let digests = answers.map(|(id, letter)| (NodeId(id), digest(letter))).collect();
        let voters: Vec<_> = voters.iter().map(|set| set.iter().copied().collect()).collect();
        Comparison::new(1, digest(states.as_bytes()[0]), digests, &voters).verdict()
    }

    #[test]
    fn only_a_majority_of_all_voters_decides() {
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
    fn a_changing_membership_needs_both_majorities() {
        assert_eq!(verdict("abba", &[&[1, 2, 3], &[1, 2, 4]]), Verdict::NoMajority);
        assert_eq!(verdict("abbb", &[&[1, 2, 3], &[1, 2, 4]]), Verdict::Diverged);
    }
}
