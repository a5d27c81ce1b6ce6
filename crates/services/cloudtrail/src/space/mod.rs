//! Keeps a floor of free space on the disk of the trail, and foresees when space runs out.

mod brake;
mod floor;
mod forecast;
mod growth;
mod pressure;
#[cfg(test)]
mod pressure_tests;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Instant;

use keystead_audit::SpaceSettings;
use keystead_audit_store::{DeliveredRecords, Deliveries, SpaceToFree, Span, Store};
use keystead_raft::{DiskSpace, MinFreeSpace};
use keystead_types::UnixMillis;

use crate::service::CloudTrail;
use brake::Brake;
use floor::Floor;
use forecast::Usage;
use growth::Growth;
use pressure::{Measurement, Pressure};

pub use forecast::{Shortage, ShortageKind};

/// A disk with less free space than this counts as full.
const MIN_FREE_BYTES: u64 = 1 << 20;

/// What one round of [`CloudTrail::keep_floor`] leaves for the next.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FloorState {
    brake: Brake,
    pressure: Pressure,
}

impl CloudTrail {
    /// Drops records of requests if the disk has less free space than the floor. `now` is in seconds.
    pub(crate) async fn keep_floor(&self, state: &mut FloorState, now: u64) -> io::Result<()> {
        let settings = self.trail.space_settings().filter(|settings| settings.drops_for_space);
        let Some(settings) = settings.cloned() else { return Ok(()) };
        let deliveries = self.deliveries();
        let mut updated = *state;
        let dropping = self.with_store(move |store| {
            let result = drop_below_floor(store, &settings, &deliveries, &mut updated, now);
            Ok((updated, result))
        });
        let (updated, result) = dropping.await?;
        *state = updated;
        result
    }

    /// Returns what runs out of space within two months. It reads the disk, and once a day it adds
    /// to the measurements from which the rates of growth come.
    pub fn foresee_shortages(&self, now: UnixMillis) -> io::Result<Vec<Shortage>> {
        let Some(settings) = self.trail.space_settings() else { return Ok(Vec::new()) };
        let store = self.store()?;
        // Without the setting even delivered records stay, because the bucket may have lost them.
        let delivered_bytes =
            if settings.drops_for_space { store.delivered_bytes(&self.deliveries()) } else { 0 };
        let disk = DiskSpace::of_dir(store.dir())?;
        let usage = Usage {
            disk,
            floor: floor_of(store, disk, settings)?,
            other_disks: other_disks(store, settings)?,
            trail_bytes: store.bytes_on_disk(),
            request_bytes: store.request_bytes(),
            delivered_bytes,
            steady_request_bytes: store.steady_request_bytes(now.seconds()),
            max_bytes: store.retention().max_bytes,
            segment_bytes: Store::segment_bytes(store.retention()),
            stops_at_limit: !store.retention().drops_at_limit,
        };
        let mut growth = Growth::read(store.dir());
        if growth.add_if_due(usage.to_sample(now.seconds())) {
            // A full disk must not hide the answer. The next call tries again.
            let _ = growth.save(store.dir());
        }
        Ok(usage.shortages(&growth))
    }

    fn deliveries(&self) -> Deliveries {
        let mut deliveries = Deliveries::new();
        // Only a node that knows the bucket can read the records back.
        if !self.delivers() {
            return deliveries;
        }
        let view = self.region.view();
        let audit = view.audit();
        for delivery in audit.trails().filter_map(|trail| audit.delivery(&trail.origin)) {
            let records = DeliveredRecords {
                numbers: delivery.first..delivery.end,
                skipped: Span { earliest: delivery.skipped_since, latest: delivery.skipped_until },
            };
            deliveries.insert(delivery.origin.clone(), records);
        }
        deliveries
    }
}

fn drop_below_floor(
    store: &Store,
    settings: &SpaceSettings,
    deliveries: &Deliveries,
    FloorState { brake, pressure }: &mut FloorState,
    now: u64,
) -> io::Result<()> {
    let prepared = store.prepare_for_full_disk();
    let disk = DiskSpace::of_dir(store.dir())?;
    let floor = floor_of(store, disk, settings)?;
    brake.note_free_space(disk.free_bytes);
    let before = store.request_bytes();
    let measurement = Measurement {
        free_bytes: disk.free_bytes,
        trail_bytes: store.bytes_on_disk(),
        request_bytes: before,
        at: Instant::now(),
    };
    let needed = pressure.needed_bytes(floor, measurement);
    if disk.free_bytes >= floor.bytes() {
        return prepared;
    }
    store.close_requests_above(floor.max_open_segment(disk.free_bytes));
    if !brake.allows_drop(Instant::now()) {
        return prepared;
    }
    let space = SpaceToFree {
        wanted: floor.bytes_to_drop(disk.free_bytes, before).min(floor.max_drop()),
        needed: needed.min(floor.max_drop()),
    };
    let result = store.drop_for_space(space, deliveries, now);
    brake.note_drop(before.saturating_sub(store.request_bytes()), disk.free_bytes, Instant::now());
    brake.note_free_space(DiskSpace::of_dir(store.dir())?.free_bytes);
    result
}

/// Measures the disks of the data, the plain file and the backups. It leaves out a path that is
/// missing, or that shares the disk of the trail or of an earlier path.
fn other_disks(
    store: &Store,
    settings: &SpaceSettings,
) -> io::Result<[Option<(DiskSpace, u64)>; 3]> {
    let mut devices = BTreeSet::from([store.dir().metadata()?.dev()]);
    let paths =
        [Some(&settings.data_dir), settings.plain_file.as_ref(), settings.backup_dir.as_ref()];
    let [data, plain_file, backups] = paths.map(|path| {
        let path = path?;
        let is_new = devices.insert(path.metadata().ok()?.dev());
        DiskSpace::of_dir(path).ok().filter(|disk| is_new && disk.total_bytes > 0)
    });
    Ok([
        data.map(|disk| (disk, min_free(disk, settings))),
        plain_file.map(|disk| (disk, MIN_FREE_BYTES)),
        backups.map(|disk| (disk, MIN_FREE_BYTES)),
    ])
}

fn floor_of(store: &Store, disk: DiskSpace, settings: &SpaceSettings) -> io::Result<Floor> {
    // Some file systems report neither a size nor free space. Those get no floor.
    let has_database = disk.total_bytes > 0 && is_same_disk(store.dir(), &settings.data_dir)?;
    Ok(Floor {
        disk_bytes: disk.total_bytes,
        for_database: if has_database { min_free(disk, settings) } else { 0 },
        drops_for_space: settings.drops_for_space,
    })
}

/// Returns the free space below which Raft refuses changes.
fn min_free(disk: DiskSpace, settings: &SpaceSettings) -> u64 {
    settings.min_free_bytes.unwrap_or_else(|| MinFreeSpace::Automatic.bytes(disk.total_bytes))
}

fn is_same_disk(one: &Path, other: &Path) -> io::Result<bool> {
    Ok(one.metadata()?.dev() == other.metadata()?.dev())
}
