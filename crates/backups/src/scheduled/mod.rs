//! Scheduled backups in `backup.folder`, and their copies in other places.

mod backups;
mod copies;
mod folder;
mod owner;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub(crate) use folder::BackupDir;
pub use folder::{BackupAges, backup_ages};
use futures::future::{BoxFuture, join_all};
use keystead_region::region::RegionServer;

use crate::schedule::Schedule;

/// Makes and copies the scheduled backups, for ever. Each place has a loop of its own, so one that
/// hangs does not delay the others. A drill does nothing, because its places are the original's.
pub fn run<'a>(server: &'a Arc<RegionServer>, schedule: &'a Schedule) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        if crate::drill::is_drill(server.node()).await {
            return;
        }
        let mut copying = Vec::new();
        for place in &schedule.copy_destinations {
            copying.push(copies::keep_copies(server, schedule, place, place.storage()));
        }
        tokio::join!(
            backups::keep_backups(server, schedule),
            backups::update_metrics(server, schedule),
            join_all(copying)
        );
    })
}
