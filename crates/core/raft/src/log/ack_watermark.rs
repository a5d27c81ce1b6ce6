//! The watermark: the last vote and log id that this node acknowledged, stored beside the log.
//!
//! RocksDB accepts a write-ahead log whose end is missing, because a crash can interrupt a write.
//! It cannot tell that case from a disk that lost synced data. So the watermark is stored outside
//! RocksDB, and a node whose Raft log or vote is behind the watermark does not start.
//!
//! Appends write the watermark without fsync, so it survives a process crash but may be outdated
//! after a power failure. The other members then detect lost data (`crate::history::rollback_detection`).
//! The first entry of each leader is synced, because members may know no entry of a much older leader.

use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use prost::Message;

use crate::proto_codec::{LogIdProto, ProtoCodec, VoteProto};
use crate::traits::Store;
use crate::types::{LogId, Vote};

/// The last vote and log id that a node has acknowledged as durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Watermark {
    pub(super) vote: Option<Vote>,
    pub(super) last_log_id: Option<LogId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct WatermarkProto {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteProto>,
    #[prost(message, optional, tag = "2")]
    last_log_id: Option<LogIdProto>,
}

impl ProtoCodec for Watermark {
    type Proto = WatermarkProto;

    fn to_proto(&self) -> WatermarkProto {
        let (vote, last) = (self.vote.as_ref(), self.last_log_id.as_ref());
        WatermarkProto {
            vote: vote.map(ProtoCodec::to_proto),
            last_log_id: last.map(ProtoCodec::to_proto),
        }
    }

    fn from_proto(form: WatermarkProto) -> Option<Self> {
        let WatermarkProto { vote, last_log_id: last } = form;
        Some(Self {
            vote: vote.and_then(Vote::from_proto),
            last_log_id: last.and_then(LogId::from_proto),
        })
    }
}

/// Returns the last log entry that a stored watermark names.
pub(crate) fn acknowledged_entry(watermark: &[u8]) -> io::Result<Option<LogId>> {
    Ok(Watermark::decode(watermark.to_vec(), "note of what was promised")?.last_log_id)
}

/// Returns the stored form of the watermark of a node that has acknowledged nothing.
pub(crate) fn first_watermark() -> Vec<u8> {
    Watermark::default().encode()
}

/// On a node that has stopped, notes that the watermark is final if it names the end of the log.
/// After a snapshot was installed, it does so only from the next entry on.
pub(super) fn finalise_watermark(
    store: &dyn Store,
    log_end: Option<LogId>,
    landmarks: &[u8],
) -> io::Result<()> {
    let Some(watermark) = store.read_watermark()? else { return Ok(()) };
    let is_final = acknowledged_entry(&watermark)? == log_end;
    store.set_watermark_final(is_final.then_some(landmarks))
}

/// Keeps the stored watermark up to date.
pub(super) struct WatermarkStore {
    store: Arc<dyn Store>,
    state: Mutex<WatermarkState>,
}

struct WatermarkState {
    watermark: Watermark,
    truncation_count: u64,
    /// The last entry that this process has written with a sync.
    synced: Option<LogId>,
}

/// The last log id at some moment. `truncation_count` reveals if the log was truncated since.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogEnd {
    last_log_id: Option<LogId>,
    truncation_count: u64,
}

impl WatermarkStore {
    /// Compares the stored watermark with the vote and log id `found` on the disk.
    ///
    /// # Errors
    /// The disk is behind the watermark: it lost synced data.
    pub(super) fn open(store: Arc<dyn Store>, found: Watermark) -> io::Result<Self> {
        if let Some(bytes) = store.read_watermark()? {
            found.ensure_not_behind(&Watermark::decode(bytes, "note of what was promised")?)?;
        }
        let state = WatermarkState { watermark: found, truncation_count: 0, synced: None };
        Ok(Self { store, state: Mutex::new(state) })
    }

    /// Captures `last` as the log's end. Pass the result to `advance` once the log is synced.
    pub(super) fn capture_log_end(&self, last: Option<LogId>) -> LogEnd {
        LogEnd { last_log_id: last, truncation_count: self.lock().truncation_count }
    }

    /// Advances the watermark to cover these synced writes, before the node acknowledges them.
    pub(super) fn advance(
        &self,
        ends: impl Iterator<Item = LogEnd>,
        vote: Option<Vote>,
    ) -> io::Result<()> {
        let mut state = self.lock();
        let mut watermark = state.watermark;
        // Ignore log ends from before the last truncation.
        let truncations = state.truncation_count;
        if let Some(end) = ends.filter(|end| end.truncation_count == truncations).last() {
            watermark.last_log_id = end.last_log_id;
        }
        watermark.vote = vote.or(watermark.vote);
        let leader = |entry: Option<LogId>| entry.map(|entry| entry.leader_id);
        let has_new_leader = leader(watermark.last_log_id) != leader(state.synced);
        state.set(&*self.store, watermark, has_new_leader)
    }

    /// Lowers the watermark before the log is truncated after `last`.
    pub(super) fn lower_before_truncation(&self, last: Option<LogId>) -> io::Result<()> {
        let mut state = self.lock();
        state.truncation_count += 1;
        let watermark =
            Watermark { last_log_id: state.watermark.last_log_id.min(last), ..state.watermark };
        // Sync, or the truncation could reach the disk before the lowered watermark.
        state.set(&*self.store, watermark, true)
    }

    fn lock(&self) -> MutexGuard<'_, WatermarkState> {
        self.state.lock()
    }
}

impl WatermarkState {
    fn set(&mut self, store: &dyn Store, watermark: Watermark, durably: bool) -> io::Result<()> {
        if watermark != self.watermark {
            store.write_watermark(&watermark.encode(), durably)?;
            self.watermark = watermark;
            if durably {
                self.synced = watermark.last_log_id;
            }
        }
        Ok(())
    }
}

impl Watermark {
    fn ensure_not_behind(&self, watermark: &Self) -> io::Result<()> {
        let voted = |of: &Self| of.vote.map(|vote| (vote.leader_id.term, vote.leader_id.node_id));
        let term = |of: &Self| voted(of).map_or(0, |(term, _)| term);
        let index = |of: &Self| of.last_log_id.map_or(0, |last| last.index);
        let what = if self.last_log_id < watermark.last_log_id {
            format!(
                "the log up to entry {}, but has it only up to {}",
                index(watermark),
                index(self)
            )
        } else if voted(self) < voted(watermark) {
            format!("a vote in term {}, but has only one of term {}", term(watermark), term(self))
        } else {
            return Ok(());
        };
        let text = format!("the disk of this node lost data: it had acknowledged {what}");
        Err(io::Error::new(io::ErrorKind::InvalidData, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::SimStore;

    #[test]
    fn after_a_power_cut_the_watermark_names_an_entry_of_the_last_leader() {
        let store = Arc::new(SimStore::default());
        let watermarks = WatermarkStore::open(store.clone(), Watermark::default()).unwrap();
        let entry = |term, index| LogId::new(Vote::new(term, 1).leader_id, index);
        for last in [entry(1, 1), entry(1, 2), entry(2, 3), entry(2, 4)] {
            watermarks.advance([watermarks.capture_log_end(Some(last))].into_iter(), None).unwrap();
        }
        let stored = store.after_crash(0).read_watermark().unwrap().unwrap();
        assert_eq!(acknowledged_entry(&stored).unwrap(), Some(entry(2, 3)));
    }
}
