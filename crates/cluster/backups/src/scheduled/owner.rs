//! Decides which scheduled backups this cluster wrote. Retention counts and removes only those.
//!
//! A backup's header says who wrote it. If the header cannot be read, for example without
//! `s3:GetObject`, the ids in the name decide.
//!
//! A restored or recovered cluster keeps the original cluster's id but does not own its backups.
//! They may contain changes that the new cluster lacks, and the original may still be running.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::{Duration, SystemTime};

use keystead_lifecycle::backup::Backup;
use keystead_region::clock;
use keystead_state_machine::{ClockLeap, View};
use keystead_types::{ClusterId, Incarnation, NodeId, Region, UnixMillis};

use crate::backup_name::{BackupName, parse_creation_time, parse_name};

/// How many bytes to read from the start of a backup to be sure of getting its whole header.
pub(crate) const HEAD_BYTES: u64 = 256 << 10;

/// The identity under which this node writes backups.
#[derive(Debug, Clone)]
pub(crate) struct BackupOwner {
    pub cluster: ClusterId,
    pub incarnation: Incarnation,
    pub node: NodeId,
    pub region: Region,
    /// The end of a long leap of the clock that no operator has confirmed.
    pub leap_end: Option<UnixMillis>,
}

/// The cluster that wrote a backup file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WrittenBy {
    /// A member of this cluster, in this incarnation.
    ThisCluster,
    /// Another incarnation of this cluster, or an unknown writer. The file may contain our keys.
    Unproven,
    OtherCluster,
}

impl BackupOwner {
    /// Returns the identity of `node`, or `None` if its state is not initialised yet.
    pub fn from_view(view: &View, node: NodeId) -> Option<Self> {
        let (cluster, region) = (view.cluster_id()?, view.region()?.clone());
        // A node's first backup may come before the command that records the leap.
        let unrecorded =
            Some(clock::now()).filter(|now| *now > view.clock().plus(ClockLeap::LONG_MS));
        let leap_end = view.clock_leaps().end_of_first_long_leap().or(unrecorded);
        Some(Self { cluster, incarnation: view.incarnation(), node, region, leap_end })
    }

    /// Whether a backup is from before a leap of the clock. Retention neither counts nor removes it.
    pub fn is_held(&self, name: &str) -> bool {
        // The clock that named the backup may differ a little from the Region's.
        let end = self.leap_end.map(|end| end.0.saturating_sub(UnixMillis::DAY_MS));
        let end = end.map(|end| SystemTime::UNIX_EPOCH + Duration::from_millis(end));
        parse_creation_time(name).zip(end).is_some_and(|(made, end)| made < end)
    }

    /// Returns the file name for a backup that this node makes at `time`.
    pub fn backup_name(&self, time: UnixMillis) -> String {
        self.format_name(&time.to_string().replace(':', ""))
    }

    fn format_name(&self, time: &str) -> String {
        let Self { cluster, incarnation, node, region, .. } = self;
        format!("{time}-{cluster}-{incarnation}-{node}-{region}.backup")
    }

    /// Returns the file name for a copy of a backup. A `name` without ids gets this owner's ids.
    pub fn name_of_copy(&self, name: &str) -> String {
        match parse_name(&self.region, name) {
            Some(BackupName { time, writer: None }) => self.format_name(time),
            _ => name.to_owned(),
        }
    }

    /// Whether `name` is the name of a scheduled backup of this Region, whichever cluster wrote it.
    pub fn is_backup_name(&self, name: &str) -> bool {
        parse_name(&self.region, name).is_some()
    }

    /// Whether this cluster began the backup `name` over a day before the backup `newest`. A partial
    /// file of it is then left from a crash, and no member still writes to it.
    pub fn is_long_before(&self, name: &str, newest: &str) -> bool {
        let day = Duration::from_millis(UnixMillis::DAY_MS);
        let times = parse_creation_time(name).zip(parse_creation_time(newest));
        self.identify_writer(name, None) == WrittenBy::ThisCluster
            && times.is_some_and(|(begun, newest)| begun + day < newest)
    }

    /// Whether the name says that another node wrote the backup.
    pub fn is_from_other_node(&self, name: &str) -> bool {
        let writer = parse_name(&self.region, name).and_then(|name| name.writer);
        writer.is_some_and(|writer| writer.node != self.node)
    }

    /// Determines the writer of a file from its name and its first [`HEAD_BYTES`] bytes.
    pub fn identify_writer(&self, name: &str, head: Option<&[u8]>) -> WrittenBy {
        let named = parse_name(&self.region, name).and_then(|name| name.writer);
        let by_name = named.map(|ids| self.classify_writer(ids.cluster, ids.incarnation));
        match (by_name, head) {
            (None | Some(WrittenBy::ThisCluster), Some(head)) => match Backup::open(head) {
                Ok(backup) => {
                    self.classify_writer(backup.info().cluster, backup.info().incarnation)
                }
                Err(_) => WrittenBy::Unproven,
            },
            _ => by_name.unwrap_or(WrittenBy::Unproven),
        }
    }

    fn classify_writer(&self, cluster: ClusterId, incarnation: Incarnation) -> WrittenBy {
        match (cluster == self.cluster, incarnation == self.incarnation) {
            (true, true) => WrittenBy::ThisCluster,
            (true, false) => WrittenBy::Unproven,
            (false, _) => WrittenBy::OtherCluster,
        }
    }
}

pub(crate) fn read_head(path: &Path) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(head)
}

/// Lists the regular files in a directory, without links and subdirectories.
pub(crate) fn file_names(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        match entry.file_type() {
            Ok(kind) if kind.is_file() => names.extend(entry.file_name().into_string()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(names)
}

/// Warns the operator about backups that retention will never remove.
pub(crate) fn warn_about_foreign_backups(place: &dyn std::fmt::Display, count: usize) {
    if count > 0 {
        tracing::warn!(%place, count, "keeping backups that this cluster cannot prove it wrote");
    }
}
