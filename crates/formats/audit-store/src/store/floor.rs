//! Drops records of requests to free space on the disk. The other logs have records of changes, so
//! they are never dropped for this. Neither are damaged files, which are evidence.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use super::Store;
use super::maintenance::STEP_TIME;
use crate::blocks::Span;
use crate::log::LogName;
use crate::retention::DropReason;
use crate::segment::Segment;
use crate::tally::DAY_SECONDS;

/// The load of this period, in seconds, is taken to be that of the future.
const RECENT_PERIOD: u64 = 7 * DAY_SECONDS;

/// The records of one tree that S3 has.
#[derive(Debug, Clone)]
pub struct DeliveredRecords {
    pub numbers: Range<u64>,
    /// Some records of this period were not delivered.
    pub skipped: Span,
}

/// What S3 has of each tree, by origin.
pub type Deliveries = BTreeMap<String, DeliveredRecords>;

/// How many bytes a drop frees. It takes whole segments, so it may free a little more.
#[derive(Debug, Clone, Copy)]
pub struct SpaceToFree {
    /// Delivered records are dropped until this much is freed.
    pub wanted: u64,
    /// Any records of requests are dropped until this much is freed.
    pub needed: u64,
}

impl Store {
    /// Drops segments: first the delivered ones, and among equals the oldest.
    /// It stops early after a second. `now` is in seconds.
    pub fn drop_for_space(
        &self,
        space: SpaceToFree,
        deliveries: &Deliveries,
        now: u64,
    ) -> io::Result<()> {
        let _alone = self.maintenance.lock();
        let Some(signer) = self.signer() else { return Ok(()) };
        let deadline = Instant::now() + STEP_TIME;
        let inherited = self.inherited();
        let mut stores = Vec::from_iter(inherited.values().map(Arc::as_ref).chain([self]));
        let mut result = Ok(());
        let mut freed: u64 = 0;
        while freed < space.wanted.max(space.needed) && Instant::now() < deadline {
            let candidates = stores.iter().enumerate().filter_map(|(at, store)| {
                let (latest, segment) = store.oldest(LogName::Requests)?;
                Some((!store.is_delivered(&segment, deliveries), latest, at, segment))
            });
            let next =
                candidates.min_by_key(|(is_undelivered, latest, ..)| (*is_undelivered, *latest));
            let Some((is_undelivered, _, at, segment)) = next else { break };
            if is_undelivered && freed >= space.needed {
                break;
            }
            let reason = if is_undelivered { DropReason::Space } else { DropReason::Delivered };
            let size = segment.contents().bytes_on_disk;
            let store = stores[at];
            let log = store.log(LogName::Requests);
            match store.drop_segment((log, &segment), (reason, now), Some(&*signer)) {
                Ok(()) => freed = freed.saturating_add(size),
                // A trail that fails does not hold up the others.
                Err(error) => {
                    stores.remove(at);
                    result = Err(error);
                }
            }
        }
        result
    }

    /// Allocates the notes that a drop must write, so that the first drop works on a full disk.
    pub fn prepare_for_full_disk(&self) -> io::Result<()> {
        let _alone = self.maintenance.lock();
        self.drop_note.lock().allocate()?;
        self.inherited().values().try_for_each(|store| store.drop_note.lock().allocate())
    }

    /// Ends the open segment of requests if it is larger than `bytes`. Only then can it be packed
    /// or dropped.
    pub fn close_requests_above(&self, bytes: u64) {
        self.log(LogName::Requests).close_if_larger(bytes);
    }

    pub fn request_bytes(&self) -> u64 {
        self.bytes_of(LogName::Requests)
    }

    /// Returns how much the store can free without dropping an undelivered record.
    pub fn delivered_bytes(&self, deliveries: &Deliveries) -> u64 {
        let segments = self.log(LogName::Requests).own_segments();
        let delivered = segments.iter().take_while(|one| self.is_delivered(one, deliveries));
        let own: u64 = delivered.map(|one| one.contents().bytes_on_disk).sum();
        own + self.inherited().values().map(|store| store.delivered_bytes(deliveries)).sum::<u64>()
    }

    /// Returns the size at which requests expire as fast as they arrive, at the load of the last week.
    pub fn steady_request_bytes(&self, now: u64) -> u64 {
        let mut recent_bytes: u64 = 0;
        let mut plain_bytes: u64 = 0;
        let mut recent = Span::default();
        for segment in self.log(LogName::Requests).own_segments() {
            let contents = segment.contents();
            let is_recent =
                (now.saturating_sub(RECENT_PERIOD)..=now).contains(&contents.span.latest);
            if contents.plain.is_some() {
                plain_bytes += contents.bytes_on_disk;
            } else if is_recent {
                recent_bytes += contents.bytes_on_disk;
                recent = recent.join(contents.span);
            }
        }
        let seconds = recent.latest.saturating_sub(recent.earliest).max(1);
        let periods = self.retention.keep_requests_for as f64 / seconds as f64;
        plain_bytes.saturating_add((recent_bytes as f64 * periods) as u64)
    }

    fn is_delivered(&self, segment: &Segment, deliveries: &Deliveries) -> bool {
        let run = segment.run();
        let Some(delivered) = deliveries.get(&segment.origin) else {
            return run.numbers.is_empty();
        };
        // Delivery goes on from a place in its last segment, and reports a loss if that one is gone.
        let is_continued =
            segment.origin == self.log(LogName::Requests).origin() && self.lock.is_some();
        let needed_end = run.numbers.end.saturating_add(u64::from(is_continued));
        delivered.numbers.start <= run.numbers.start
            && needed_end <= delivered.numbers.end
            && !delivered.skipped.overlaps(run.span)
    }
}
