//! Keeps the state's digest at each recent log index, so that members can compare their states.

use std::collections::VecDeque;

use keystead_state_machine::StateDigest;

/// How many digests are kept. Members further apart than this many entries cannot compare states.
const MAX_DIGESTS: usize = 32_768;

/// The state digests of the most recent consecutive log indexes.
#[derive(Debug, Default)]
pub(super) struct RecentDigests {
    digests: VecDeque<StateDigest>,
    /// The log index that the next digest is expected to have.
    next_index: u64,
}

impl RecentDigests {
    /// Adds the digest at `index`. An unexpected index means that the state was replaced, so the
    /// earlier digests are dropped.
    pub(super) fn push(&mut self, index: u64, digest: StateDigest) {
        if index != self.next_index {
            self.digests.clear();
        }
        if self.digests.len() == MAX_DIGESTS {
            self.digests.pop_front();
        }
        self.digests.push_back(digest);
        self.next_index = index + 1;
    }

    pub(super) fn at(&self, index: u64) -> Option<StateDigest> {
        let from_end = usize::try_from(self.next_index.checked_sub(index)?).ok()?;
        self.digests.get(self.digests.len().checked_sub(from_end)?).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(number: u64) -> StateDigest {
        StateDigest::from_bytes(u128::from(number).to_be_bytes())
    }

    #[test]
    fn keeps_the_last_digests_by_index() {
        let (mut recent, last) = (RecentDigests::default(), MAX_DIGESTS as u64 + 10);
        (5..=last).for_each(|index| recent.push(index, digest(index)));
        let found = [10, 11, last, last + 1, last + 2].map(|index| recent.at(index));
        assert_eq!(found, [None, Some(digest(11)), Some(digest(last)), None, None]);
    }

    #[test]
    fn replacing_the_state_drops_earlier_digests() {
        let mut recent = RecentDigests::default();
        (0..=7).for_each(|index| recent.push(index, digest(index)));
        recent.push(7, digest(70));
        assert_eq!([recent.at(6), recent.at(7)], [None, Some(digest(70))]);
    }
}
