//! Retention: drops the segments that are too old, and then the oldest ones until the rest fits. It
//! deletes only records that it has verified.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use super::maintenance::Round;
use super::{Incident, SEGMENTS_PER_STORE, Store};
use crate::log::{Log, LogName};
use crate::note::{Signer, Verifier};
use crate::retention::{DropReason, Dropped};
use crate::segment::{Segment, Trust};
use crate::{evidence, integrity};

/// Earlier releases wrote their changes into one file with all other records.
const ORDER: [LogName; 3] = [LogName::Requests, LogName::Earlier, LogName::Changes];
/// However many requests arrive, they take only the room of this many segments from the changes.
const SEGMENTS_FOR_REQUESTS: u64 = 2;

impl Store {
    /// Returns whether it ran out of time. A trail that fails does not hold up the others.
    pub(super) fn drop_due(
        &self,
        Round { now, is_counting, .. }: Round,
        signer: Option<&Signer>,
        deadline: Instant,
    ) -> io::Result<bool> {
        let (inherited, mut result) = (self.inherited(), Ok(false));
        let mut stores = Vec::from_iter(inherited.values().map(Arc::as_ref).chain([self]));
        for (reason, log) in [DropReason::Age, DropReason::Size]
            .into_iter()
            .flat_map(|reason| ORDER.map(|log| (reason, log)))
        {
            let is_due = |latest: u64| match reason {
                DropReason::Age => {
                    latest < now.saturating_sub(self.retention.keep_for(log)) && !is_counting
                }
                _ => self.is_too_large(log),
            };
            loop {
                let candidates = stores
                    .iter()
                    .enumerate()
                    .filter_map(|(at, store)| Some((store.oldest(log)?, at)));
                let oldest = candidates.min_by_key(|((latest, _), _)| *latest);
                let Some(((_, segment), at)) = oldest.filter(|((latest, _), _)| is_due(*latest))
                else {
                    break;
                };
                if let Err(error) =
                    stores[at].drop_segment((stores[at].log(log), &segment), (reason, now), signer)
                {
                    stores.remove(at);
                    result = Err(error);
                } else if Instant::now() > deadline {
                    return Ok(true);
                }
            }
        }
        stores.iter().try_for_each(|store| store.forget_old_losses(now, signer)).and(result)
    }

    fn is_too_large(&self, log: LogName) -> bool {
        let (limit, mut bytes) = (self.retention.max_bytes, self.bytes_on_disk());
        if log != LogName::Requests {
            let room = limit / SEGMENTS_PER_STORE * SEGMENTS_FOR_REQUESTS;
            bytes = bytes.saturating_sub(self.bytes_of(LogName::Requests).saturating_sub(room));
        }
        self.retention.drops_at_limit && bytes > limit
    }

    /// Returns the next segment to drop, with the time of its latest record. If it has none, or that is
    /// unknown, a later segment's time stands in.
    pub(super) fn oldest(&self, log: LogName) -> Option<(u64, Arc<Segment>)> {
        let segments = self.log(log).own_segments();
        let mut spans = segments.iter().map(|segment| segment.run().span);
        let known = spans.find(|span| !span.is_empty() && span.latest < u64::MAX);
        let has_records = segments.iter().any(|segment| !segment.run().numbers.is_empty());
        let contents = segments.first()?.contents();
        (has_records && contents.is_finished && contents.trust == Trust::Inspected)
            .then(|| (known.map_or(u64::MAX, |span| span.latest), segments[0].clone()))
    }

    /// Afterwards the segment is gone, or counts as damaged.
    pub(super) fn drop_segment(
        &self,
        (log, segment): (&Log, &Arc<Segment>),
        (reason, now): (DropReason, u64),
        signer: Option<&Signer>,
    ) -> io::Result<()> {
        if self.lock.is_some() {
            log.outlive(segment, now, signer)?;
        }
        let segments = log.segments();
        let (before, from) = segments
            .split_at(segments.partition_point(|one| one.files.sequence < segment.files.sequence));
        if !self.passes(segment, integrity::prove(from, signer.map(Signer::verifier)))? {
            return Ok(());
        }
        for damaged in before.iter().filter(|one| !one.origin.is_empty()) {
            // On a full disk it stays where it is, until the next drop.
            let _ = evidence::move_segment(&self.dir, log, damaged);
        }
        let run = segment.run();
        if !run.numbers.is_empty() {
            let mut note = self.drop_note.lock().clone();
            note.add(&segment.origin, &run, now);
            note.write(signer)?;
            *self.drop_note.lock() = note;
            let (first, count) = (run.numbers.start, run.numbers.end - run.numbers.start);
            let (since, until) = (run.span.earliest, run.span.latest);
            self.report(Incident::Dropped(Dropped {
                log: log.name,
                reason,
                first,
                count,
                since,
                until,
            }));
        }
        log.forget(segment);
        segment.files.remove()
    }

    /// Removes the first of `segments` if a crash has interrupted its drop. Returns whether it did.
    pub(super) fn finish_drop(
        &self,
        log: &Log,
        segments: &[Arc<Segment>],
        verifier: Option<&Verifier>,
    ) -> io::Result<bool> {
        let (segment, numbers) = (&segments[0], segments[0].run().numbers);
        let first_kept = self.drop_note.lock().first_kept().get(&segment.origin).copied();
        if segment.origin.is_empty() || first_kept.unwrap_or_default() != numbers.end {
            return Ok(false);
        }
        let has_records = segment.files.plain().exists() || segment.files.packed().exists();
        if has_records && (numbers.is_empty() || integrity::prove(segments, verifier).is_err()) {
            return Ok(false);
        }
        log.forget(segment);
        segment.files.remove().map(|()| true)
    }

    /// A loss is reported for as long as requests are kept.
    fn forget_old_losses(&self, now: u64, signer: Option<&Signer>) -> io::Result<()> {
        let mut note = self.drop_note.lock();
        let count = note.losses.len();
        note.losses
            .retain(|_, loss| now.saturating_sub(loss.found) < self.retention.keep_requests_for);
        if note.losses.len() < count { note.write(signer) } else { Ok(()) }
    }
}
