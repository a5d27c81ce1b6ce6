//! Decides how many undelivered records the node gives up while its disk is below the floor.
//!
//! These records exist nowhere else, and another program may soon return the space that it took. So
//! the node does not drop them to reach the floor, but only as new records need the room.

use std::time::{Duration, Instant};

use super::floor::Floor;

/// How long the database waits for other programs to return its room.
pub(super) const DATABASE_PATIENCE: Duration = Duration::from_secs(5 * 60);

#[derive(Debug, Clone, Copy)]
pub(super) struct Measurement {
    pub free_bytes: u64,
    pub trail_bytes: u64,
    /// The part of `trail_bytes` that the node may drop.
    pub request_bytes: u64,
    pub at: Instant,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Pressure {
    /// The size to which the trail may grow below the floor; `None` before the first measurement.
    ceiling: Option<u64>,
    /// Since when the database has had less room than it should, if it shares the disk.
    database_short_since: Option<Instant>,
}

impl Pressure {
    /// Notes a measurement. Returns how many bytes the node must free even if S3 lacks the records.
    pub fn needed_bytes(&mut self, floor: Floor, now: Measurement) -> u64 {
        let missing = floor.bytes().saturating_sub(now.free_bytes);
        let for_writing = floor.least_room().saturating_sub(now.free_bytes);
        let for_growth = self.excess_growth(floor, now, missing);
        let for_database = self.lack_of_database(floor, now);
        for_writing.max(for_growth).max(for_database).min(missing)
    }

    /// New records may use the floor's slack, but only half of the space that other programs have
    /// left. From then on, they replace the oldest records.
    fn excess_growth(&mut self, floor: Floor, now: Measurement, missing: u64) -> u64 {
        let with_slack = now.trail_bytes.saturating_add(floor.slack());
        let ceiling = match self.ceiling {
            Some(ceiling) if missing > 0 => ceiling,
            Some(_) => with_slack,
            // The trail itself may have taken the missing space before a restart, or another program.
            None => with_slack.saturating_sub(missing.min(floor.slack() - floor.slack() / 8)),
        };
        let ceiling = ceiling.min(now.trail_bytes.saturating_add(now.free_bytes / 2));
        self.ceiling = Some(ceiling);
        now.trail_bytes.saturating_sub(ceiling)
    }

    /// The database gets its room back only after a wait, and only if the records are enough for that.
    fn lack_of_database(&mut self, floor: Floor, now: Measurement) -> u64 {
        let ample = floor.bytes() - floor.slack();
        if floor.for_database == 0 || now.free_bytes >= ample {
            self.database_short_since = None;
            return 0;
        }
        let since = *self.database_short_since.get_or_insert(now.at);
        if now.at.duration_since(since) < DATABASE_PATIENCE {
            return 0;
        }
        let scant = floor.for_database.saturating_add(floor.least_room());
        let most = now.free_bytes.saturating_add(now.request_bytes);
        let goal = [ample, scant].into_iter().find(|goal| *goal <= most);
        goal.map_or(0, |goal| goal.saturating_sub(now.free_bytes))
    }
}
