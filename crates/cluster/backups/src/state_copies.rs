//! Finds the copies of the state that an erasure does not reach.

use std::time::{Duration, SystemTime};

use keystead_lifecycle::recovery::leftover_data;
use keystead_region::region::RegionServer;
use keystead_state_machine::MaterialDeletion;

use crate::maintenance::MaintenanceSettings;
use crate::scheduled::BackupDir;

/// Lists this node's copies of the state that may still hold key material that was deleted:
/// older backups, archives that begin earlier, and all data that a recovery left behind.
pub fn state_copies_before(
    server: &RegionServer,
    maintenance: &MaintenanceSettings,
    deletion: &MaterialDeletion,
) -> Vec<String> {
    let time = SystemTime::UNIX_EPOCH + Duration::from_millis(deletion.at.0);
    let MaintenanceSettings { data_dir, backups: schedule, archive, .. } = maintenance;
    let folder = schedule.as_ref().and_then(|schedule| BackupDir::for_node(server, schedule));
    let backups = folder.into_iter().flat_map(|folder| folder.backups_before(time));
    let former = data_dir.iter().flat_map(|folder| leftover_data(folder).unwrap_or_default());
    let own = backups.chain(former).map(|path| path.display().to_string());
    let copies = schedule.iter().flat_map(|schedule| &schedule.copy_destinations);
    let archives = archive.iter().flat_map(|it| it.copies_before(&server.view(), deletion.index));
    own.chain(copies.flat_map(|place| place.backups_before(time))).chain(archives).collect()
}
