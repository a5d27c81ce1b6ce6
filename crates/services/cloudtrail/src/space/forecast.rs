//! Works out when space runs out, from the present sizes and their rates of growth.

use keystead_raft::DiskSpace;

use super::floor::Floor;
use super::growth::{Growth, Sample};

/// This gives a month's notice even if the real growth is twice the measured one.
const HORIZON_DAYS: u64 = 60;
const OTHER_DISKS: [ShortageKind; 3] =
    [ShortageKind::DataDisk, ShortageKind::PlainFileDisk, ShortageKind::BackupDisk];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShortageKind {
    /// The trail's disk falls below its floor, and drops do not prevent it.
    TrailDisk,
    /// The data directory has its own disk, which falls below `storage.min_free`.
    DataDisk,
    /// `audit.path` is on another disk, which fills up.
    PlainFileDisk,
    /// `backup.folder` is on another disk, which fills up.
    BackupDisk,
    /// The node keeps the floor only by dropping records that S3 does not have.
    UndeliveredRecords,
    /// The trail reaches `audit.max_size`, at which this node stops.
    SizeLimit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shortage {
    pub kind: ShortageKind,
    /// The whole days that are left.
    pub days: u64,
    pub room_bytes: u64,
    pub bytes_per_day: u64,
}

/// What a node's disks hold now.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usage {
    pub disk: DiskSpace,
    pub floor: Floor,
    /// The disks of [`OTHER_DISKS`], each with the bytes that must stay free. No disk appears twice.
    pub other_disks: [Option<(DiskSpace, u64)>; 3],
    pub trail_bytes: u64,
    /// A part of `trail_bytes`.
    pub request_bytes: u64,
    /// The part of `request_bytes` that the node may drop without a loss.
    pub delivered_bytes: u64,
    /// The size at which requests expire as fast as they arrive.
    pub steady_request_bytes: u64,
    pub max_bytes: u64,
    pub segment_bytes: u64,
    pub stops_at_limit: bool,
}

/// Growth in bytes a day. That of requests ends after `requests_to_come` bytes.
#[derive(Clone, Copy, Default)]
struct Trend {
    unbounded: u64,
    requests: u64,
    requests_to_come: u64,
}

impl Usage {
    pub fn to_sample(self, time: u64) -> Sample {
        let used = |disk: DiskSpace| disk.total_bytes.saturating_sub(disk.free_bytes);
        Sample {
            time,
            other_files: used(self.disk).saturating_sub(self.request_bytes),
            undelivered_requests: self.undelivered_bytes(),
            changes: self.trail_bytes.saturating_sub(self.request_bytes),
            other_disks: self.other_disks.map(|other| other.map_or(0, |(disk, _)| used(disk))),
        }
    }

    pub fn shortages(&self, growth: &Growth) -> Vec<Shortage> {
        let below_limit = self.max_bytes.saturating_sub(self.trail_bytes);
        let until_steady = self.steady_request_bytes.saturating_sub(self.undelivered_bytes());
        let trend = Trend {
            unbounded: growth.bytes_per_day(|sample| sample.other_files),
            requests: growth.bytes_per_day(|sample| sample.undelivered_requests),
            requests_to_come: until_steady.min(below_limit.saturating_add(self.delivered_bytes)),
        };
        let mut found = Vec::new();
        if self.disk.total_bytes > 0 {
            found.extend(self.of_trail_disk(trend));
        }
        if self.stops_at_limit {
            let of_trail =
                Trend { unbounded: growth.bytes_per_day(|sample| sample.changes), ..trend };
            // The trail swings by one unpacked segment, and the node stops at the top of that swing.
            let room = below_limit.saturating_sub(self.segment_bytes);
            found.extend(of_trail.uses_up(room, ShortageKind::SizeLimit));
        }
        for (at, kind) in OTHER_DISKS.into_iter().enumerate() {
            let Some((disk, min_free)) = self.other_disks[at] else { continue };
            let unbounded = growth.bytes_per_day(|sample| sample.other_disks[at]);
            let of_disk = Trend { unbounded, ..Trend::default() };
            found.extend(of_disk.uses_up(disk.free_bytes.saturating_sub(min_free), kind));
        }
        found
    }

    fn of_trail_disk(&self, trend: Trend) -> Option<Shortage> {
        let room_without = |dropped: u64| {
            self.disk.free_bytes.saturating_add(dropped).saturating_sub(self.floor.bytes())
        };
        // So far below the floor, drops evidently make no room.
        let is_far_below = self.disk.free_bytes < self.floor.bytes() - self.floor.margin() / 2;
        if is_far_below || !self.floor.drops_for_space {
            return trend.uses_up(room_without(0), ShortageKind::TrailDisk);
        }
        // Each drop lifts the free space a little above the floor. That must not end the warning.
        let room = room_without(self.delivered_bytes).saturating_sub(self.floor.margin());
        let of_other_files = Trend { requests: 0, ..trend };
        of_other_files
            .uses_up(room_without(self.request_bytes), ShortageKind::TrailDisk)
            .or_else(|| trend.uses_up(room, ShortageKind::UndeliveredRecords))
    }

    fn undelivered_bytes(&self) -> u64 {
        self.request_bytes.saturating_sub(self.delivered_bytes)
    }
}

impl Trend {
    fn uses_up(self, room_bytes: u64, kind: ShortageKind) -> Option<Shortage> {
        let days = (0..HORIZON_DAYS).find(|days| self.bytes_after(days + 1) >= room_bytes)?;
        Some(Shortage { kind, days, room_bytes, bytes_per_day: self.bytes_after(1) })
    }

    fn bytes_after(self, days: u64) -> u64 {
        let requests = self.requests.saturating_mul(days).min(self.requests_to_come);
        self.unbounded.saturating_mul(days).saturating_add(requests)
    }
}
