//! Logs go to standard error, as much as `KEYSTEAD_LOG` asks for.

use std::io::IsTerminal;
use std::sync::Mutex;

use tracing_appender::non_blocking::{NonBlocking, WorkerGuard};
use tracing_subscriber::EnvFilter;

use crate::redact;

/// What is logged by default. When a node stops, the library's front reports that its inside is gone.
const FILTER: &str =
    "info,openraft=error,openraft::raft::raft_inner=off,openraft::raft::stream_append=off";

/// Guards the thread that writes the log of a node. Dropping it waits for the last lines.
static WRITER: Mutex<Option<WorkerGuard>> = Mutex::new(None);

/// Installs the subscriber; `json` for programs that read logs.
pub fn install(json: bool) {
    let filter = EnvFilter::try_from_env("KEYSTEAD_LOG").unwrap_or_else(|_| EnvFilter::new(FILTER));
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(|| redact::Stderr);
    // A second subscriber in one process changes nothing.
    let _ = if json {
        // If the log is not read, lines are dropped: a node must not wait for its reader.
        let (writer, guard) = NonBlocking::new(redact::Stderr);
        if let Ok(mut kept) = WRITER.lock() {
            *kept = Some(guard);
        }
        builder.json().with_writer(writer).try_init()
    } else {
        builder.try_init()
    };
}

/// Writes the last lines of the log, if it is read.
pub fn finish() {
    drop(WRITER.lock().ok().and_then(|mut writer| writer.take()));
}
