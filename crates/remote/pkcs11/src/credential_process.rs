//! Runs a `credential_process` without SIGCHLD, which belongs to the host, and ends it when the
//! signature's time is over.

use std::fs::File;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;

use crate::log;

const MAX_OUTPUT_BYTES: u64 = 1 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Returns the exit status and the standard output. Dropping the future kills the process.
pub async fn run(mut command: Command) -> io::Result<Output> {
    let mut process = KilledOnDrop::spawn(command.stdout(Stdio::piped()))?;
    let pipe = process.child.stdout.take().ok_or_else(|| io::Error::other("it has no pipe"))?;
    let mut stdout = Vec::new();
    let mut reader = pipe::Receiver::from_owned_fd(pipe.into())?.take(MAX_OUTPUT_BYTES);
    reader.read_to_end(&mut stdout).await?;
    if reader.limit() == 0 {
        return Err(io::Error::other("it has printed 1 MiB or more"));
    }
    let status = loop {
        match process.child.try_wait() {
            Ok(Some(status)) => break status,
            Ok(None) => tokio::time::sleep(POLL_INTERVAL).await,
            // A host that reaps all children has taken the status. Then only the output counts.
            Err(error) if error.raw_os_error() == Some(libc::ECHILD) => {
                break ExitStatus::from_raw(0);
            }
            Err(error) => return Err(error),
        }
    };
    Ok(Output { status, stdout, stderr: Vec::new() })
}

struct KilledOnDrop {
    child: Child,
    program: String,
    has_own_group: bool,
}

impl KilledOnDrop {
    /// With a process group of its own, the process can be killed together with its children. But it
    /// could not ask at a terminal then.
    fn spawn(command: &mut Command) -> io::Result<Self> {
        let has_own_group = File::open("/dev/tty").is_err();
        if has_own_group {
            command.process_group(0);
        }
        let program = command.get_program().display().to_string();
        // If `exec` fails, Rust waits for the child, and panics if the host has reaped it first.
        let spawned = catch_unwind(AssertUnwindSafe(|| command.spawn()));
        let child =
            spawned.map_err(|_| io::Error::other("it is missing, or cannot be executed"))??;
        Ok(Self { child, program, has_own_group })
    }
}

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        // If the host has reaped the process, its id may belong to another one by now.
        if !matches!(self.child.try_wait(), Ok(None)) {
            return;
        }
        log::write(&format!("credential_process {} has not finished, and is killed", self.program));
        if self.has_own_group {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        }
        if self.child.kill().is_ok() {
            let _ = self.child.wait();
        }
    }
}
