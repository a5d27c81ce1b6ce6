//! The background work of a store: it inspects, packs, drops and imports.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{Incident, SEGMENTS_PER_STORE, Store};
use crate::files::is_damage;
use crate::index::IndexFormat;
use crate::integrity;
use crate::log::{Log, LogName};
use crate::note::Signer;
use crate::segment::{Segment, Trust};

/// A segment is closed after this many seconds, or after a tenth of its time to live.
const MAX_SEGMENT_AGE: u64 = 24 * 3600;
pub(super) const STEP_TIME: Duration = Duration::from_secs(1);
/// A file that cannot be read for this long counts as damaged, so that retention goes on.
const MAX_READ_FAILURE: Duration = Duration::from_secs(300);

/// What the oldest release that can run in the cluster knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterStage {
    /// It signs nothing, so the cluster has no key.
    Unsigned,
    /// It reads only the first format of indexes.
    FirstIndexes,
    /// It reads the first two formats.
    SecondIndexes,
    /// It reads the first three formats.
    ThirdIndexes,
    Current,
}

/// What a round of maintenance must know.
#[derive(Debug, Clone, Copy)]
pub struct Round {
    /// In seconds.
    pub now: u64,
    pub stage: ClusterStage,
    /// Whether old records wait to be counted. Only a lack of room drops them then.
    pub is_counting: bool,
}

impl Store {
    /// Does a bounded part of the background work. Returns whether more waits.
    pub fn maintain(&self, round: Round) -> io::Result<bool> {
        let Round { now, stage, .. } = round;
        // Counting and the floor of free space wait for the end of this round.
        keystead_background::hurry_after(STEP_TIME);
        let mut import = self.maintenance.lock();
        self.now.store(now, Ordering::Relaxed);
        let signer = self.signer();
        let signer = signer.as_deref();
        let format = match stage {
            ClusterStage::Unsigned | ClusterStage::FirstIndexes => IndexFormat::First,
            ClusterStage::SecondIndexes => IndexFormat::Second,
            ClusterStage::ThirdIndexes => IndexFormat::Third,
            ClusterStage::Current => IndexFormat::Fourth,
        };
        if signer.is_none() && (stage != ClusterStage::Unsigned || self.has_signed()) {
            // Without its key, the node can vouch only for what this process has written.
            return self.pack_some(now, format);
        }
        let found = self.find_inherited();
        let new = found.as_deref().unwrap_or_default();
        new.iter().for_each(|name| self.report(Incident::Inherited(name.clone())));
        // The records of a new trail are counted before the next round drops any.
        if !self.inspect(signer, Instant::now() + STEP_TIME)? || !new.is_empty() {
            return Ok(true);
        }
        // Packing needs space, so records are dropped also if it failed.
        let packed = self.pack_some(now, format);
        let has_more = self.drop_due(round, signer, Instant::now() + STEP_TIME)?;
        found.and(self.remove_old_drafts())?;
        if packed? || has_more {
            return Ok(true);
        }
        let Some(unfinished) = import.as_mut() else { return Ok(false) };
        let earlier = self.log(LogName::Earlier);
        let (start, has_ended) = (unfinished.rest(earlier).start, unfinished.step(earlier));
        let copied = start..unfinished.rest(earlier).start;
        if !copied.is_empty() {
            self.report(Incident::Imported(copied));
        }
        if has_ended? {
            earlier.checkpoint(signer, true)?;
            import.take().into_iter().for_each(|import| import.end(&self.dir));
            self.is_importing.store(false, Ordering::Release);
        }
        Ok(true)
    }

    /// Inspects the segments that this process has not written. Returns whether it got to all.
    pub(super) fn inspect(&self, signer: Option<&Signer>, deadline: Instant) -> io::Result<bool> {
        let verifier = signer.map(Signer::verifier);
        for log in &self.logs {
            let segments = log.segments();
            for (at, segment) in segments.iter().enumerate() {
                let is_finished = segment.contents().is_finished;
                if !is_finished || segment.contents().trust != Trust::Unknown {
                    continue;
                }
                if Instant::now() > deadline {
                    return Ok(false);
                }
                if self.finish_drop(log, &segments[at..], verifier)? {
                    continue;
                }
                if !segment.origin.is_empty() {
                    // Without its index the segment is a gap in searches, which names the cause.
                    let _ = segment.restore_index();
                }
                if self.passes(segment, integrity::inspect(segment, verifier))? {
                    segment.contents().trust = Trust::Inspected;
                }
            }
        }
        for store in self.inherited().values() {
            signer.inspect(|signer| store.take_over(signer));
            if !store.inspect(signer, deadline)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Takes the result of a check. If that has failed, the segment counts as damaged from now on.
    pub(super) fn passes(&self, segment: &Segment, checked: io::Result<()>) -> io::Result<bool> {
        let since = segment.contents().failing_since.take().unwrap_or_else(Instant::now);
        let cause = match checked {
            Ok(()) => return Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                "one of its files is missing".to_owned()
            }
            Err(error) if is_damage(&error) || since.elapsed() > MAX_READ_FAILURE => {
                error.to_string()
            }
            Err(error) => {
                segment.contents().failing_since = Some(since);
                return Err(error);
            }
        };
        self.report_damage(segment, &cause);
        segment.contents().trust = Trust::Damaged(cause);
        Ok(false)
    }

    /// Takes the result of reading records. Fails if another attempt may succeed.
    pub(super) fn note_read(&self, segment: &Segment, read: io::Result<()>) -> io::Result<()> {
        if read.is_ok() || segment.contents().is_removed || segment.is_damaged() {
            return Ok(());
        }
        // The inspection may yet restore its index.
        let is_inspected = segment.contents().trust == Trust::Inspected;
        if is_inspected { self.passes(segment, read).map(drop) } else { read }
    }

    /// For other work that holds the lock of the maintenance: it must not delay packing by giving way.
    pub(super) fn hurry_if_packing_waits(&self) {
        let has_work =
            |log: &Log| log.has_closed_unfinished_segment() || ready_to_pack(log).next().is_some();
        if self.logs.iter().any(has_work) {
            keystead_background::hurry();
        }
    }

    /// Packs the closed segments, but at most one store's worth. Returns whether it did anything.
    fn pack_some(&self, now: u64, format: IndexFormat) -> io::Result<bool> {
        let mut has_worked = false;
        for log in &self.logs {
            let max_age = MAX_SEGMENT_AGE.min(self.retention.keep_for(log.name) / 10);
            if log.name != LogName::Earlier {
                log.close_if_older(now.saturating_sub(max_age));
            }
            if log.has_closed_unfinished_segment() {
                log.checkpoint(self.signer().as_deref(), false)?;
                has_worked = true;
            }
            // If a second segment waits, records arrive faster than they are packed.
            if ready_to_pack(log).count() > 1 {
                keystead_background::hurry();
            }
            for segment in ready_to_pack(log).take(SEGMENTS_PER_STORE as usize) {
                match segment.pack(format) {
                    Err(error) if is_damage(&error) => _ = self.passes(&segment, Err(error))?,
                    packed => packed?,
                }
                has_worked = true;
            }
        }
        Ok(has_worked)
    }
}

fn ready_to_pack(log: &Log) -> impl Iterator<Item = Arc<Segment>> {
    log.own_segments().into_iter().filter(|segment| {
        let contents = segment.contents();
        contents.is_finished && contents.plain.is_some() && contents.trust == Trust::Inspected
    })
}
