//! The schedule of a node's backups, and their test restore.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, io};

pub use crate::backup_copies::{Copies, CopyPlace, CopyStatus, S3Place, made_at};

pub const SAMPLES: &str = "samples";

/// When backups are made, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    /// The folder for them.
    pub folder: PathBuf,
    /// How much time is between two.
    pub every: Duration,
    /// How many are kept.
    pub keep: usize,
    /// Where copies of them go.
    pub copies: Vec<CopyPlace>,
    /// Arguments by which this program restores the backup on trial whose path is put after them.
    pub rehearsal: Vec<OsString>,
}

impl Schedule {
    /// Restores a backup on trial, in a process of its own: nothing that it does touches this one.
    pub fn rehearse(&self, backup: &Path) -> io::Result<()> {
        let mut command = Command::new("/proc/self/exe");
        command.args(&self.rehearsal).arg(backup).stdin(Stdio::null());
        let output = command.output()?;
        if output.status.success() {
            return fs::remove_file(backup.with_extension(SAMPLES));
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let last = said.trim_end().lines().next_back().unwrap_or_default().to_owned();
        Err(io::Error::other(format!("it could not be restored on trial: {last}")))
    }
}
