//! What a trail without deliveries keeps on an invented disk, second by second.

use std::time::{Duration, Instant};

use super::floor::Floor;
use super::pressure::{DATABASE_PATIENCE, Measurement, Pressure};

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const OWN_DISK: Floor = Floor { disk_bytes: 20 * GIB, for_database: 0, drops_for_space: true };
const SHARED_DISK: Floor = Floor { for_database: GIB, ..OWN_DISK };

struct Disk {
    floor: Floor,
    free_bytes: u64,
    records: u64,
    dropped: u64,
    pressure: Pressure,
    now: Instant,
}

impl Disk {
    fn new(floor: Floor, records: u64) -> Self {
        let free_bytes = floor.bytes() + 100 * MIB;
        let pressure = Pressure::default();
        let mut disk =
            Self { floor, free_bytes, records, dropped: 0, pressure, now: Instant::now() };
        disk.run(1, 0);
        disk
    }

    /// Each second, the node drops segments of 1 MiB, and then writes so many bytes.
    fn run(&mut self, seconds: u64, written: u64) {
        for _ in 0..seconds {
            self.now += Duration::from_secs(1);
            let measurement = Measurement {
                free_bytes: self.free_bytes,
                trail_bytes: self.records,
                request_bytes: self.records,
                at: self.now,
            };
            let needed = self.pressure.needed_bytes(self.floor, measurement);
            let dropped = needed.next_multiple_of(MIB).min(self.records);
            self.dropped += dropped;
            self.records = self.records - dropped + written;
            self.free_bytes = (self.free_bytes + dropped).checked_sub(written).expect("it is full");
        }
    }
}

#[test]
fn a_short_lack_of_space_costs_no_record() {
    for floor in [OWN_DISK, SHARED_DISK] {
        for records in [MIB, 10 * GIB] {
            for left in [10 * MIB, floor.bytes() / 2, floor.bytes() - MIB] {
                let mut disk = Disk::new(floor, records);
                disk.free_bytes = left;
                disk.run(60, 50_000);
                assert_eq!(disk.dropped, 0, "{floor:?}, {records}, {left}");
            }
        }
    }
}

#[test]
fn a_short_lack_costs_a_trail_that_fills_its_disk_only_what_it_writes() {
    let mut disk = Disk::new(OWN_DISK, GIB);
    disk.run(100, 20 * MIB);
    disk.run(1, 0);
    let before = disk.dropped;
    disk.free_bytes = 10 * MIB;
    disk.run(60, 50_000);
    assert!(disk.dropped - before <= 3 * MIB);
}

#[test]
fn during_a_long_lack_new_records_replace_old_ones() {
    for (floor, records) in [(OWN_DISK, 10 * GIB), (SHARED_DISK, 100 * MIB)] {
        let mut disk = Disk::new(floor, records);
        disk.free_bytes = 10 * MIB;
        disk.run(86_400, 100_000);
        assert!(disk.records > records && disk.free_bytes > 4 * MIB);
    }
}

#[test]
fn a_full_disk_gets_only_the_room_to_write() {
    let mut disk = Disk::new(OWN_DISK, GIB);
    disk.free_bytes = 0;
    disk.run(3600, 0);
    assert_eq!((disk.dropped, disk.free_bytes), (2 * MIB, 2 * MIB));
}

#[test]
fn a_trail_that_fills_its_disk_keeps_most_of_the_floor_after_some_restarts_and_always_writes() {
    for floor in [OWN_DISK, SHARED_DISK] {
        let mut disk = Disk::new(floor, GIB);
        for restarts in 0..100 {
            disk.run(1000, 2 * MIB);
            assert!(restarts > 5 || disk.free_bytes > floor.bytes() - floor.margin() / 2);
            disk.pressure = Pressure::default();
        }
    }
}

#[test]
fn a_restart_during_a_lack_of_space_costs_no_record() {
    for missing in [MIB, OWN_DISK.slack(), 2 * OWN_DISK.slack(), 3 * OWN_DISK.slack()] {
        let mut disk = Disk::new(OWN_DISK, GIB);
        disk.free_bytes = OWN_DISK.bytes() - missing;
        disk.pressure = Pressure::default();
        disk.run(60, 50_000);
        assert_eq!(disk.dropped, 0, "{missing}");
    }
}

#[test]
fn the_database_gets_its_room_after_a_wait_if_the_records_are_enough() {
    for (records, takes_changes) in [(10 * GIB, true), (GIB, true), (GIB / 2, false)] {
        let mut disk = Disk::new(SHARED_DISK, records);
        disk.free_bytes = 10 * MIB;
        disk.run(DATABASE_PATIENCE.as_secs(), 0);
        assert_eq!(disk.dropped, 0);
        disk.run(10, 0);
        assert_eq!(disk.free_bytes > SHARED_DISK.for_database, takes_changes);
        assert_eq!(disk.dropped > 0, takes_changes);
    }
}
