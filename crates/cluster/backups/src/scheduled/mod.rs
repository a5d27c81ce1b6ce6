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
use keystead_background::{Job, TaskHandle, idle};
use keystead_raft::Node;
use keystead_region::region::RegionServer;

use crate::drill::is_drill;
use crate::schedule::Schedule;

/// Starts the jobs that make and copy the backups. Each place has a job of its own, so one that
/// hangs does not delay the others. A drill does nothing, because its places are the original's.
pub fn spawn(server: &Arc<RegionServer>, schedule: &Schedule) -> Vec<TaskHandle> {
    let context = (Arc::clone(server), Arc::new(schedule.clone()));
    let mut jobs = vec![
        Job::Backups.spawn(context.clone(), |(server, schedule)| async move {
            wait_if_drill(server.node()).await;
            backups::keep_backups(&server, &schedule).await;
        }),
        Job::BackupMetrics.spawn(context.clone(), |(server, schedule)| async move {
            wait_if_drill(server.node()).await;
            backups::update_metrics(&server, &schedule).await;
        }),
    ];
    for (index, place) in schedule.copy_destinations.iter().enumerate() {
        let job = Job::BackupCopies.for_subject(place);
        jobs.push(job.spawn(context.clone(), move |(server, schedule)| async move {
            wait_if_drill(server.node()).await;
            let place = &schedule.copy_destinations[index];
            copies::keep_copies(&server, &schedule, place, place.storage()).await;
        }));
    }
    jobs
}

async fn wait_if_drill(node: &Node) {
    if is_drill(node).await {
        idle(std::future::pending::<()>()).await;
    }
}
