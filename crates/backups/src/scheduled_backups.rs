//! Scheduled backups, each followed immediately by a test restore.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::destination::{CopyDestination, CopyStatus};
use crate::schedule::{SAMPLES_EXTENSION, Schedule};
use keystead_lifecycle::backup;
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state::View;

use super::restore_check::encode_samples;
use crate::backup_folder::{BackupAges, BackupDir, backup_ages, report_removal_failure};

const PARTIAL_EXTENSION: &str = "part";
/// How often to check whether a backup is due.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(600);
/// Longer than a starting node waits for its archive.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(15);

/// Makes the scheduled backups forever.
pub async fn run_backups(server: &Arc<RegionServer>, schedule: &Schedule) {
    let (retry_delay, mut tried) = (MAX_RETRY_DELAY.min(schedule.interval), None::<Instant>);
    loop {
        let created = backup_ages(server, schedule).await.unwrap_or_default().newest;
        let due = created.is_none_or(|age| age >= schedule.interval);
        if due && tried.is_none_or(|tried| tried.elapsed() >= retry_delay) {
            tried = Some(Instant::now());
            let failure = back_up(server, schedule).await.err();
            if let Some(error) = &failure {
                metrics::counter!("keystead_backup_failures_total").increment(1);
                tracing::error!(
                    %error, folder = %schedule.dir.display(),
                    "scheduled backup failed"
                );
            }
            schedule.last_failure.store(failure.map(|error| Arc::new(error.to_string())));
        }
        update_metrics(server, schedule).await;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn back_up(server: &Arc<RegionServer>, schedule: &Schedule) -> io::Result<()> {
    let view = server.barrier(Instant::now() + BARRIER_TIMEOUT).await.map_err(io::Error::other)?;
    let region = Arc::clone(server);
    let folder = BackupDir::for_node(server, schedule);
    let folder = folder.ok_or_else(|| io::Error::other("the Region is not initialised"))?;
    let making = tokio::task::spawn_blocking(move || {
        let BackupDir { schedule, owner } = &folder;
        fs::create_dir_all(&schedule.dir)?;
        let path = schedule.dir.join(owner.backup_name(clock::now()));
        if fs::symlink_metadata(&path).is_ok() {
            return Err(io::Error::other(format!("{} exists; check the clock", path.display())));
        }
        if let Err(error) = write_backup(&path, &region, &view) {
            // Remove the partial files, so that they do not keep the disk full.
            drop(fs::remove_file(path.with_extension(PARTIAL_EXTENSION)));
            drop(fs::remove_file(path.with_extension(SAMPLES_EXTENSION)));
            return Err(error);
        }
        tracing::info!(path = %path.display(), index = view.applied_index(), "scheduled backup created");
        let passed = schedule.run_test_restore(&path);
        // Remove old backups even if the test restore failed, or backups would fill the disk.
        let failure = folder.remove_old(&path).err().map(|error| error.to_string());
        if let Some(error) = &failure {
            report_removal_failure(&schedule.dir.display(), error);
        }
        schedule.last_removal_failure.store(failure.map(Arc::new));
        passed?;
        tracing::info!(path = %path.display(), "scheduled backup verified by a test restore");
        Ok(())
    });
    making.await.map_err(io::Error::other)?
}

/// Writes a backup, and a file of samples against which the test restore checks the keys.
fn write_backup(path: &Path, region: &RegionServer, view: &View) -> io::Result<()> {
    fs::write(
        path.with_extension(SAMPLES_EXTENSION),
        encode_samples(region, view).map_err(io::Error::other)?,
    )?;
    let draft = path.with_extension(PARTIAL_EXTENSION);
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).truncate(true).mode(0o600).open(&draft)?;
    backup::write(view, region.node().status().term, region.keyring(), &file)?;
    file.sync_all()?;
    fs::rename(&draft, path)?;
    // Sync the directory, so that the rename is durable too.
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

async fn update_metrics(server: &RegionServer, schedule: &Schedule) {
    for CopyStatus { location: place, newest_backup_age: age, .. } in
        schedule.copy_destinations.iter().map(CopyDestination::status)
    {
        if let Some(age) = age {
            metrics::gauge!("keystead_backup_copied_age_seconds", "place" => place)
                .set(age.as_secs_f64());
        }
    }
    let Ok(BackupAges { newest: created, newest_verified: verified }) =
        backup_ages(server, schedule).await
    else {
        return;
    };
    if let Some(age) = created {
        metrics::gauge!("keystead_backup_age_seconds").set(age.as_secs_f64());
    }
    if let Some(age) = verified {
        metrics::gauge!("keystead_backup_restored_age_seconds").set(age.as_secs_f64());
    }
}
