//! The settings of a node's scheduled backups, and the test restore that verifies each backup.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use arc_swap::ArcSwapOption;

use super::destination::CopyDestination;

/// The extension of the file with check values for a backup's keys. A successful test restore
/// deletes the file, so a backup that still has one is unverified.
pub const SAMPLES_EXTENSION: &str = "samples";

#[derive(Debug, Clone)]
pub struct Schedule {
    pub dir: PathBuf,
    pub interval: Duration,
    pub keep_count: usize,
    pub copy_destinations: Vec<CopyDestination>,
    /// The arguments that make this program run a test restore. The backup's path is appended.
    pub test_restore_args: Vec<OsString>,
    /// The error of the last backup, if it failed.
    pub last_failure: Arc<ArcSwapOption<String>>,
    /// Why an old backup could not be removed after the last one.
    pub last_removal_failure: Arc<ArcSwapOption<String>>,
}

impl Schedule {
    /// Runs a test restore of `backup` in a child process, so that it cannot affect the node.
    pub fn run_test_restore(&self, backup: &Path) -> io::Result<()> {
        self.rehearse(backup)?;
        fs::remove_file(backup.with_extension(SAMPLES_EXTENSION))
    }

    /// Runs the child process for a backup, or for the location of an archive.
    pub(crate) fn rehearse(&self, backup: &Path) -> io::Result<()> {
        let mut command = Command::new("/proc/self/exe");
        command.args(&self.test_restore_args).arg(backup).stdin(Stdio::null());
        let output = command.output()?;
        if output.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let last = said.trim_end().lines().next_back().unwrap_or_default().to_owned();
        Err(io::Error::other(format!("it could not be restored on trial: {last}")))
    }
}
