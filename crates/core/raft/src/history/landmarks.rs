//! Landmarks of the committed log, by which two nodes can tell whether they have the same history.
//!
//! Raft commits one entry at each index, for ever. Disks that return from snapshots break that: a
//! majority that has forgotten entries commits other ones at the same indexes. The log alone cannot
//! show this, because it is purged. So a node keeps the first and the last entry of each leader, as
//! PostgreSQL keeps its timelines.
//!
//! After a rollback, the same node may even lead the same term again, and repeat the log ids. So a
//! node also keeps the random id of each leader's first command.

use std::io;

use parking_lot::{Mutex, MutexGuard};
use prost::Message;

use crate::history::landmark::Landmark;
use crate::proto_codec::{LogIdProto, ProtoCodec};
use crate::traits::{Batch, Column, Store};
use crate::types::LogId;

/// The key of the row in the column `raft_meta` that stores the landmarks.
const LANDMARKS_ROW_KEY: [u8; 1] = [0x0a];
/// A leader leaves up to three landmarks, so these cover at least 340 leaders.
const MAX_KEPT: usize = 1024;
/// How many of its latest landmarks a node shows to another one.
const MAX_SHOWN: usize = 16;

/// The landmarks of the entries that this node has applied.
#[derive(Debug)]
pub(crate) struct History(Mutex<Landmarks>);

/// The landmarks of one committed log.
#[derive(Debug, Default)]
pub struct Landmarks {
    /// The stored ones, by index.
    kept: Vec<Landmark>,
    /// The last applied entry.
    last: Option<Landmark>,
}

impl History {
    pub(crate) fn load(store: &dyn Store, last_applied: Option<LogId>) -> io::Result<Self> {
        let stored = store.get(Column::RaftMeta, &LANDMARKS_ROW_KEY)?;
        let kept = stored.map(|bytes| Vec::<Landmark>::decode(bytes, "history")).transpose()?;
        let kept = kept.unwrap_or_default();
        // An interrupted installation of a snapshot leaves landmarks without a state.
        let ends = last_applied.map(Landmark::of_log_id).into_iter().chain(kept.last().copied());
        let last = ends.max_by_key(|end| end.log_id.index);
        Ok(Self(Mutex::new(Landmarks { kept, last })))
    }

    /// Records applied entries. If one of them is a landmark, adds the changed row to `batch`.
    pub(crate) fn record(&self, batch: &mut Batch, applied: &[Landmark]) {
        let mut landmarks = self.lock();
        let before = landmarks.kept.len();
        applied.iter().for_each(|entry| landmarks.push(*entry));
        if landmarks.kept.len() > before {
            let surplus = landmarks.kept.len().saturating_sub(MAX_KEPT);
            landmarks.kept.drain(..surplus);
            batch.put(Column::RaftMeta, LANDMARKS_ROW_KEY, landmarks.kept.encode());
        }
    }

    pub(crate) fn last(&self) -> Option<Landmark> {
        self.lock().last
    }

    pub(crate) fn latest(&self) -> Vec<Landmark> {
        self.lock().latest()
    }

    pub(crate) fn includes(&self, entry: LogId) -> bool {
        self.lock().includes(entry)
    }

    pub(crate) fn contradicts(&self, entries: impl IntoIterator<Item = Landmark>) -> bool {
        self.lock().contradicts(entries)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Landmarks> {
        self.0.lock()
    }
}

impl Landmarks {
    /// Returns the latest landmarks, and then the last applied entry.
    pub fn latest(&self) -> Vec<Landmark> {
        let Self { kept, last } = self;
        kept[kept.len().saturating_sub(MAX_SHOWN)..].iter().chain(last).copied().collect()
    }

    /// Whether a landmark shows that this node has the entry. A snapshot leaves a gap in the
    /// landmarks, so an entry that contradicts none of them may still be missing.
    pub fn includes(&self, entry: LogId) -> bool {
        let Self { kept, last } = self;
        kept.iter()
            .chain(last)
            .any(|own| own.log_id.leader_id == entry.leader_id && own.log_id.index >= entry.index)
    }

    /// Whether one of these entries cannot be in a log with the entries that this node has applied.
    pub fn contradicts(&self, entries: impl IntoIterator<Item = Landmark>) -> bool {
        let Self { kept, last } = self;
        entries.into_iter().any(|entry| {
            // If any landmark contradicts the entry, one of its neighbours does.
            let at = kept.partition_point(|one| one.log_id.index < entry.log_id.index);
            let neighbours = kept[at.saturating_sub(1)..].iter().take(2);
            neighbours.chain(last).any(|own| own.contradicts(&entry))
        })
    }

    /// Notes the next applied entry.
    pub fn push(&mut self, entry: Landmark) {
        if self.last.is_some_and(|last| entry.log_id.index <= last.log_id.index) {
            return;
        }
        let has_same_leader = |other: &Landmark| other.log_id.leader_id == entry.log_id.leader_id;
        let (previous, last_kept) = (self.last.replace(entry), self.kept.last().copied());
        if let Some(end) = previous.filter(|previous| !has_same_leader(previous))
            && last_kept.is_none_or(|kept| kept.log_id.index < end.log_id.index)
        {
            self.kept.push(end);
        }
        let of_leader = last_kept.filter(has_same_leader);
        if of_leader.is_none_or(|kept| kept.proposal.is_none() && entry.proposal.is_some()) {
            self.kept.push(entry);
        }
    }
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct LandmarksProto {
    #[prost(message, repeated, tag = "1")]
    landmarks: Vec<LandmarkProto>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct LandmarkProto {
    #[prost(message, optional, tag = "1")]
    log_id: Option<LogIdProto>,
    #[prost(bytes = "vec", optional, tag = "2")]
    proposal: Option<Vec<u8>>,
}

impl ProtoCodec for Vec<Landmark> {
    type Proto = LandmarksProto;

    fn to_proto(&self) -> LandmarksProto {
        let to_proto = |one: &Landmark| LandmarkProto {
            log_id: Some(one.log_id.to_proto()),
            proposal: one.proposal.map(Vec::from),
        };
        LandmarksProto { landmarks: self.iter().map(to_proto).collect() }
    }

    fn from_proto(form: LandmarksProto) -> Option<Self> {
        let from_proto = |one: LandmarkProto| {
            let proposal = one.proposal.map(TryInto::try_into).transpose().ok()?;
            Some(Landmark { log_id: LogId::from_proto(one.log_id?)?, proposal })
        };
        form.landmarks.into_iter().map(from_proto).collect()
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId;

    use super::*;
    use crate::store::MemStore;
    use crate::types::LeaderId;

    /// Appends the entries of up to five leaders. Each leader begins with a blank entry.
    fn extend(log: &mut Vec<Landmark>, rng: &mut fastrand::Rng) {
        for _ in 0..rng.usize(1..6) {
            let term = log.last().map_or(0, |last| last.log_id.leader_id.term) + rng.u64(1..3);
            for at in 0..rng.usize(2..6) {
                let log_id = LogId::new(LeaderId::new(term, 1), log.len() as u64);
                let proposal = (at > 0).then(|| rng.u128(..).to_be_bytes());
                log.push(Landmark { log_id, proposal });
            }
        }
    }

    /// The history of a node that has applied `log`, and has restarted after each entry.
    fn history_of(log: &[Landmark]) -> History {
        let (store, mut applied) = (MemStore::new(), None);
        for entry in log {
            let mut batch = Batch::default();
            History::load(&store, applied).unwrap().record(&mut batch, &[*entry]);
            store.write(batch).unwrap();
            applied = Some(entry.log_id);
        }
        History::load(&store, applied).unwrap()
    }

    #[test]
    fn a_member_that_began_with_a_snapshot_vouches_for_no_earlier_leader() {
        let entry = |term, index| Landmark::new(index, (term, 1), None);
        let log = [entry(1, 0), entry(1, 1), entry(1, 2), entry(2, 3), entry(2, 4)];
        let (whole, late, lost) = (history_of(&log), history_of(&log[4..]), entry(1, 3));
        assert!(log.iter().all(|one| whole.includes(one.log_id)));
        assert!(!whole.includes(lost.log_id) && !whole.includes(entry(2, 5).log_id));
        assert!(!late.contradicts([lost]) && !late.includes(lost.log_id));
    }

    #[test]
    fn a_fork_is_found_and_a_lagging_member_is_no_fork() {
        for seed in 0..200 {
            let (mut rng, mut log) = (fastrand::Rng::with_seed(seed), Vec::new());
            extend(&mut log, &mut rng);
            let mut copy = log[..rng.usize(1..=log.len())].to_vec();
            extend(&mut log, &mut rng);
            let (intact, lagging) = (history_of(&log), history_of(&copy));
            assert!(!intact.contradicts(lagging.latest()), "seed {seed}");
            assert!(!lagging.contradicts(log.iter().copied()), "seed {seed}");

            extend(&mut copy, &mut rng);
            let forked = history_of(&copy);
            assert!(intact.contradicts(forked.latest()) || forked.contradicts(intact.latest()));
        }
    }
}
