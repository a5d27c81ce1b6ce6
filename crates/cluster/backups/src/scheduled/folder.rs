//! The scheduled backups in `backup.folder`, which other members, clusters and Regions may share.
//! A new backup has a samples file beside it, which is the input of its test restore. That file is
//! deleted when the test passes, so a backup without a samples file counts as verified.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fmt, fs, io};

use keystead_background::spawn_blocking;
use keystead_region::region::RegionServer;

use super::owner::{BackupOwner, WrittenBy, file_names, read_head, warn_about_foreign_backups};
use crate::retention::Candidate;
use crate::schedule::{SAMPLES_EXTENSION, Schedule};

/// How often to look into the folder.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(5);
const TEST_RESTORE_TIMEOUT: Duration = Duration::from_secs(3600);

/// The backup directory, and the identity of the node that uses it.
pub(crate) struct BackupDir {
    pub schedule: Schedule,
    pub owner: BackupOwner,
}

/// The ages of the cluster's newest backup and newest verified backup, if they exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct BackupAges {
    pub newest: Option<Duration>,
    pub newest_verified: Option<Duration>,
}

/// A file whose name has the format of a scheduled backup.
struct BackupFile {
    name: String,
    path: PathBuf,
    age: Duration,
    /// Whether the backup passed its test restore.
    verified: bool,
}

impl BackupDir {
    /// Returns `None` if the node has no state yet.
    pub fn for_node(server: &RegionServer, schedule: &Schedule) -> Option<Self> {
        let owner = BackupOwner::from_view(&server.view(), server.node().id())?;
        Some(Self { schedule: schedule.clone(), owner })
    }

    /// Returns the backups from before `time` that may contain the cluster's keys. If the directory
    /// is unreadable, returns the directory's path instead, because it may hold such backups.
    pub fn backups_before(&self, time: SystemTime) -> Vec<PathBuf> {
        let Ok(found) = self.list_newest_first() else { return vec![self.schedule.dir.clone()] };
        let since = SystemTime::now().duration_since(time).unwrap_or_default();
        let old = found.into_iter().rev().filter(|file| file.age >= since);
        old.filter(|file| self.writer(file) != WrittenBy::OtherCluster)
            .map(|file| file.path)
            .collect()
    }

    /// Lists the backups that retention counts, the newest first. This node has just written `made`.
    pub fn candidates(&self, made: &Path) -> io::Result<Vec<Candidate<PathBuf>>> {
        let (mut own, others): (Vec<_>, Vec<_>) =
            self.list_newest_first()?.into_iter().partition(|file| self.is_from_this_cluster(file));
        warn_about_foreign_backups(&self.schedule.dir.display(), others.len());
        own.retain(|file| !self.owner.is_held(&file.name));
        let candidates = own.into_iter().map(|file| {
            let is_under_test = !file.verified
                && file.age < TEST_RESTORE_TIMEOUT
                && self.owner.is_from_other_node(&file.name);
            Candidate {
                is_in_use: is_under_test || file.path == made,
                name: file.path,
                age: file.age,
                has_passed_test: file.verified,
            }
        });
        Ok(candidates.collect())
    }

    /// Returns the cluster's newest backup, if this node has written it and it has passed no test.
    pub fn own_untested_backup(&self) -> io::Result<Option<PathBuf>> {
        let is_open =
            |file: &BackupFile| !file.verified && !self.owner.is_from_other_node(&file.name);
        Ok(self.newest(false)?.filter(is_open).map(|file| file.path))
    }

    /// Returns the cluster's newest backup. If `must_be_verified`, skips unverified backups.
    fn newest(&self, must_be_verified: bool) -> io::Result<Option<BackupFile>> {
        let mut found = self.list_newest_first()?.into_iter();
        Ok(found
            .find(|file| (file.verified || !must_be_verified) && self.is_from_this_cluster(file)))
    }

    fn is_from_this_cluster(&self, file: &BackupFile) -> bool {
        self.writer(file) == WrittenBy::ThisCluster
    }

    fn writer(&self, file: &BackupFile) -> WrittenBy {
        self.owner.identify_writer(&file.name, read_head(&file.path).ok().as_deref())
    }

    fn list_newest_first(&self) -> io::Result<Vec<BackupFile>> {
        let Schedule { dir: folder, interval: every, .. } = &self.schedule;
        let names = match file_names(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            names => names?,
        };
        let (now, mut found) = (SystemTime::now(), Vec::new());
        for name in names.into_iter().filter(|name| self.owner.is_backup_name(name)) {
            let path = folder.join(&name);
            // Look for the samples file before the backup. Retention deletes the backup first,
            // so a backup that is being removed never looks verified.
            let verified = !path.with_extension(SAMPLES_EXTENSION).exists();
            let Ok(made) = fs::metadata(&path).and_then(|file| file.modified()) else { continue };
            // A file's time may be slightly in the future, by a file server's clock. A time far in
            // the future is wrong: treat that file as very old, so that it delays no new backup.
            let age = now.duration_since(made).unwrap_or_else(|ahead| {
                if ahead.duration() < *every { Duration::ZERO } else { Duration::MAX }
            });
            found.push(BackupFile { name, path, age, verified });
        }
        found.sort_by(|one, other| one.age.cmp(&other.age).then(other.name.cmp(&one.name)));
        Ok(found)
    }
}

pub(crate) fn report_removal_failure(place: &dyn fmt::Display, error: &io::Error) {
    metrics::counter!("keystead_backup_removal_failures_total").increment(1);
    tracing::warn!(%place, %error, "cannot remove an old backup");
}

pub async fn backup_ages(server: &RegionServer, schedule: &Schedule) -> io::Result<BackupAges> {
    let Some(folder) = BackupDir::for_node(server, schedule) else {
        return Ok(BackupAges::default());
    };
    // Use a blocking thread, because the directory may be on a file server that hangs.
    let looking = spawn_blocking(move || {
        let age = |verified| folder.newest(verified).map(|file| file.map(|file| file.age));
        Ok(BackupAges { newest: age(false)?, newest_verified: age(true)? })
    });
    looking.await.map_err(io::Error::other)?
}

/// Returns the name of the cluster's newest backup that passed its test restore.
pub(crate) async fn newest_verified_backup(
    server: &RegionServer,
    schedule: &Schedule,
) -> Option<(BackupOwner, String)> {
    let folder = BackupDir::for_node(server, schedule)?;
    let looking = spawn_blocking(move || {
        let newest = folder.newest(true).ok()??;
        Some((folder.owner, newest.name))
    });
    looking.await.ok()?
}
