//! Runs a `credential_process` without SIGCHLD, which belongs to the host, and ends it when the
//! signature's time is over.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;

const MAX_OUTPUT_BYTES: u64 = 1 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Returns the exit status and the standard output. Dropping the future kills the process.
pub async fn run(mut command: Command) -> io::Result<Output> {
    let mut process = KilledOnDrop(command.stdout(Stdio::piped()).spawn()?);
    let pipe = process.0.stdout.take().ok_or_else(|| io::Error::other("it has no pipe"))?;
    let mut stdout = Vec::new();
    let mut reader = pipe::Receiver::from_owned_fd(pipe.into())?.take(MAX_OUTPUT_BYTES);
    reader.read_to_end(&mut stdout).await?;
    if reader.limit() == 0 {
        return Err(io::Error::other("it has printed 1 MiB or more"));
    }
    let status = loop {
        match process.0.try_wait() {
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

struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        // If the host has reaped the process, its id may belong to another one by now.
        if matches!(self.0.try_wait(), Ok(None)) && self.0.kill().is_ok() {
            let _ = self.0.wait();
        }
    }
}
