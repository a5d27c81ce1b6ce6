//! Writes the scheduled backups, and tests each by a restore.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_background::{every, spawn_blocking};
use keystead_files::atomic::Draft;
use keystead_lifecycle::backup;
use keystead_object_store::remove_if_exists;
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use tokio::time::sleep;

use super::folder::{BackupDir, POLL_INTERVAL, backup_ages, report_removal_failure};
use super::owner::{BackupOwner, WrittenBy, file_names};
use crate::restore_check::encode_samples;
use crate::retention::{Candidate, RetentionRule, Selection};
use crate::schedule::{SAMPLES_EXTENSION, SCRATCH_EXTENSION, Schedule};
use crate::upkeep::{self, MAX_RETRY_DELAY, Removal, Series, Step, Writing};

const PARTIAL_EXTENSION: &str = "part";
/// Longer than a starting node waits for its archive.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(15);

/// All work on files runs on blocking threads, because the folder may be on a server that hangs.
struct Backups<'a> {
    server: &'a Arc<RegionServer>,
    schedule: &'a Schedule,
    /// The backup that this node wrote last.
    written: PathBuf,
    written_at: Option<Instant>,
    /// Whether that backup is damaged or gone, so that another test of it cannot pass.
    needs_replacement: bool,
    has_looked_for_untested: bool,
}

pub(super) async fn keep_backups(server: &Arc<RegionServer>, schedule: &Schedule) {
    let written = PathBuf::new();
    let backups = Backups {
        server,
        schedule,
        written,
        written_at: None,
        needs_replacement: false,
        has_looked_for_untested: false,
    };
    upkeep::keep(backups, schedule.interval).await;
}

impl Backups<'_> {
    fn folder(&self) -> io::Result<BackupDir> {
        let folder = BackupDir::for_node(self.server, self.schedule);
        folder.ok_or_else(|| io::Error::other("the Region is not initialised"))
    }

    /// The node or this job may have ended between writing a backup and testing it. That backup would
    /// put the next one off, and never be copied. So the first run takes it for its own work.
    async fn take_over_untested(&mut self) -> io::Result<Writing> {
        if std::mem::replace(&mut self.has_looked_for_untested, true) {
            return Ok(Writing::NotDue);
        }
        let folder = self.folder()?;
        let Some(path) = spawn_blocking(move || folder.own_untested_backup()).await?? else {
            return Ok(Writing::NotDue);
        };
        self.written = path;
        Ok(Writing::Done)
    }

    async fn is_due(&self) -> bool {
        let interval = self.schedule.interval;
        // In a folder that cannot be listed, a backup always seems to be due.
        if self.written_at.is_some_and(|at| at.elapsed() < interval.min(MAX_RETRY_DELAY)) {
            return false;
        }
        let newest = backup_ages(self.server, self.schedule).await.unwrap_or_default().newest;
        self.needs_replacement || newest.is_none_or(|age| age >= interval)
    }
}

impl Series for Backups<'_> {
    type Name = PathBuf;

    fn rule(&self) -> RetentionRule {
        self.schedule.retention_rule()
    }

    async fn write_if_due(&mut self) -> io::Result<Writing> {
        if !self.is_due().await {
            return self.take_over_untested().await;
        }
        let began = Instant::now();
        let view = self.server.barrier(began + BARRIER_TIMEOUT).await.map_err(io::Error::other)?;
        let server = Arc::clone(self.server);
        let folder = self.folder()?;
        let writing = keystead_background::spawn(move || create_backup(&folder, &server, &view));
        self.written = writing.await??;
        self.written_at = Some(began);
        self.needs_replacement = false;
        self.has_looked_for_untested = true;
        Ok(Writing::Done)
    }

    async fn test(&mut self) -> io::Result<()> {
        if let Err(failure) = self.schedule.rehearse(vec![self.written.clone().into()]).await {
            let is_gone = matches!(tokio::fs::try_exists(&self.written).await, Ok(false));
            self.needs_replacement = failure.is_damage || is_gone;
            return Err(failure.error);
        }
        let samples = self.written.with_extension(SAMPLES_EXTENSION);
        spawn_blocking(move || remove_if_exists(&samples)).await??;
        tracing::info!(path = %self.written.display(), "scheduled backup verified by a test restore");
        Ok(())
    }

    async fn candidates(&mut self) -> io::Result<Vec<Candidate<PathBuf>>> {
        let folder = self.folder()?;
        let written = self.written.clone();
        spawn_blocking(move || folder.candidates(&written)).await?
    }

    async fn remove(&mut self, selection: Selection<PathBuf>) -> io::Result<Removal> {
        let removing = spawn_blocking(move || {
            let mut result = Ok(Removal::Done);
            for path in selection.expired {
                if let Err(error) = remove_backup(&path) {
                    result = Err(error);
                }
            }
            result
        });
        removing.await?
    }

    fn report(&mut self, step: Step, failure: Option<&io::Error>) {
        let folder = self.schedule.dir.display();
        let text = failure.map(|error| Arc::new(error.to_string()));
        match (step, failure) {
            // A backup has succeeded only when it has passed its test.
            (Step::Write, None) => {}
            (Step::Test, None) => self.schedule.last_failure.store(None),
            (Step::Write | Step::Test, Some(error)) => {
                self.schedule.last_failure.store(text);
                metrics::counter!("keystead_backup_failures_total").increment(1);
                tracing::error!(%error, %folder, "scheduled backup failed");
            }
            (Step::Remove, None) => self.schedule.last_removal_failure.store(None),
            (Step::Remove, Some(error)) => {
                self.schedule.last_removal_failure.store(text);
                report_removal_failure(&folder, error);
            }
        }
    }

    async fn pause(&mut self) {
        sleep(POLL_INTERVAL).await;
    }
}

fn create_backup(folder: &BackupDir, region: &RegionServer, view: &View) -> io::Result<PathBuf> {
    let BackupDir { schedule, owner } = folder;
    fs::create_dir_all(&schedule.dir)?;
    let name = owner.backup_name(clock::now());
    remove_abandoned_drafts(&schedule.dir, owner, &name);
    remove_interrupted_tests(&schedule.dir, owner);
    let path = schedule.dir.join(name);
    if fs::symlink_metadata(&path).is_ok() {
        return Err(io::Error::other(format!("{} exists; check the clock", path.display())));
    }
    if let Err(error) = write_backup(&path, region, view) {
        // Remove the partial files, so that they do not keep the disk full.
        drop(fs::remove_file(path.with_extension(PARTIAL_EXTENSION)));
        drop(fs::remove_file(path.with_extension(SAMPLES_EXTENSION)));
        return Err(error);
    }
    tracing::info!(path = %path.display(), index = view.applied_index(), "scheduled backup created");
    Ok(path)
}

/// Removes a backup with its samples, and with the copy of the state that an interrupted test restore
/// has left. That copy goes first, because only the backup's name leads to it.
fn remove_backup(path: &Path) -> io::Result<()> {
    let with_name =
        |name: &Path, error: io::Error| io::Error::other(format!("{}: {error}", name.display()));
    let scratch = path.with_added_extension(SCRATCH_EXTENSION);
    match fs::remove_dir_all(&scratch) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        removed => removed.map_err(|error| with_name(&scratch, error))?,
    }
    remove_if_exists(path).map_err(|error| with_name(path, error))?;
    drop(fs::remove_file(path.with_extension(SAMPLES_EXTENSION)));
    Ok(())
}

/// Removes the partial backups that crashes have left. If that fails, the next backup tries again.
pub(super) fn remove_abandoned_drafts(dir: &Path, owner: &BackupOwner, newest: &str) {
    for draft in file_names(dir).unwrap_or_default() {
        let Some((stem, PARTIAL_EXTENSION)) = draft.rsplit_once('.') else { continue };
        let name = format!("{stem}.backup");
        let path = dir.join(&name);
        // The samples go last, because a backup without them would count as verified.
        if owner.is_long_before(&name, newest)
            && fs::remove_file(dir.join(&draft)).is_ok()
            && matches!(path.try_exists(), Ok(false))
        {
            drop(fs::remove_file(path.with_extension(SAMPLES_EXTENSION)));
        }
    }
}

/// Removes the copies of the state that this node's interrupted test restores have left. Each takes
/// far more room than a backup, and the node never repeats a test once it has a newer backup.
fn remove_interrupted_tests(dir: &Path, owner: &BackupOwner) {
    for name in file_names(dir).unwrap_or_default() {
        let path = dir.join(&name);
        let is_own = owner.identify_writer(&name, None) == WrittenBy::ThisCluster
            && !owner.is_from_other_node(&name);
        if is_own && path.with_extension(SAMPLES_EXTENSION).exists() {
            // If this fails, the removal of the backup tries again, and reports its error.
            drop(fs::remove_dir_all(path.with_added_extension(SCRATCH_EXTENSION)));
        }
    }
}

/// Writes a backup, and a file of samples against which the test restore checks the keys.
fn write_backup(path: &Path, region: &RegionServer, view: &View) -> io::Result<()> {
    let samples = encode_samples(region, view).map_err(io::Error::other)?;
    let mut file = fs::File::create(path.with_extension(SAMPLES_EXTENSION))?;
    file.write_all(&samples)?;
    // After a power cut, a backup with no samples would count as verified, and one with empty samples
    // would pass its test without the use of a key.
    file.sync_all()?;
    keystead_files::atomic::sync_folder_of(path)?;
    let mut draft = Draft::named(path, path.with_extension(PARTIAL_EXTENSION))?;
    backup::write(view, region.node().status().term, region.keyring(), draft.file())?;
    draft.place()
}

/// Runs beside the other jobs, so that the ages keep growing while one of them hangs.
pub(super) async fn update_metrics(server: &RegionServer, schedule: &Schedule) {
    every(POLL_INTERVAL, || async {
        for place in &schedule.copy_destinations {
            let status = place.status();
            if let Some(age) = status.newest_backup_age {
                metrics::gauge!("keystead_backup_copied_age_seconds", "place" => status.location)
                    .set(age);
            }
        }
        let ages = backup_ages(server, schedule).await.unwrap_or_default();
        if let Some(age) = ages.newest {
            metrics::gauge!("keystead_backup_age_seconds").set(age);
        }
        if let Some(age) = ages.newest_verified {
            metrics::gauge!("keystead_backup_restored_age_seconds").set(age);
        }
    })
    .await;
}
