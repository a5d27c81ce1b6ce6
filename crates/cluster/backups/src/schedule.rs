//! The settings of a node's scheduled backups, and the test restore that verifies each backup.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use rustix::process::{Signal, set_parent_process_death_signal};

use crate::destination::CopyDestination;
use crate::retention::RetentionRule;
use crate::test_outcome::TestOutcome;

/// The extension of the file with check values for a backup's keys. A successful test restore
/// deletes the file, so a backup that still has one is unverified.
pub const SAMPLES_EXTENSION: &str = "samples";
/// The extension of the temporary directory of a test restore.
pub const SCRATCH_EXTENSION: &str = "rehearsal";
/// Tells a test restore the process id of the node that has started it.
const NODE_VARIABLE: &str = "KEYSTEAD_INTERNAL_NODE_PROCESS";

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

/// Why a test restore has not passed.
pub(crate) struct TestFailure {
    /// Whether the files are at fault, so that a new backup helps.
    pub is_damage: bool,
    pub error: io::Error,
}

impl From<io::Error> for TestFailure {
    fn from(error: io::Error) -> Self {
        Self { is_damage: false, error }
    }
}

impl Schedule {
    pub(crate) fn retention_rule(&self) -> RetentionRule {
        RetentionRule { keep: self.keep_count, min_distance: Duration::ZERO }
    }

    /// Runs a test restore in a child process, so that it cannot affect the node. The last argument is
    /// the path of a backup, or the location of an archive.
    pub(crate) async fn rehearse(&self, arguments: Vec<OsString>) -> Result<(), TestFailure> {
        let mut command = Command::new("/proc/self/exe");
        command.args(&self.test_restore_args).args(arguments).stdin(Stdio::null());
        command.env(NODE_VARIABLE, std::process::id().to_string());
        // `end_with_node` relies on one thread that both starts the process and waits for it.
        let running = keystead_background::spawn_at_low_priority(move || command.output());
        let output = running.await??;
        if output.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let last_line = said.trim_end().lines().next_back();
        let cause = last_line.map_or_else(|| output.status.to_string(), str::to_owned);
        Err(TestFailure {
            is_damage: matches!(TestOutcome::from_report(&output.stdout), TestOutcome::Damaged),
            error: io::Error::other(format!("its test restore failed: {cause}")),
        })
    }
}

/// Makes Linux kill this process when the node that has started it ends. Otherwise it would share its
/// temporary directory with the test restore of the restarted node. Does nothing if no node has started it.
///
/// The calling thread must live as long as the process.
///
/// # Errors
/// The node has ended already, or the kernel refuses the request.
pub fn end_with_node() -> io::Result<()> {
    let Some(node) = std::env::var_os(NODE_VARIABLE) else { return Ok(()) };
    set_parent_process_death_signal(Some(Signal::KILL))?;
    if node != std::os::unix::process::parent_id().to_string().as_str() {
        return Err(io::Error::other("the node that has started this test restore has ended"));
    }
    Ok(())
}
