//! Logging to standard error, filtered by `KEYSTEAD_LOG`.

use std::io::{self, IsTerminal, Write};
use std::panic::catch_unwind;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use tracing_appender::non_blocking::{NonBlocking, WorkerGuard};
use tracing_subscriber::EnvFilter;

use crate::output::escape_log;

/// Hides the errors that openraft logs about its stopped core while a node shuts down, and about a
/// change of the membership that must wait for another one. The callers of both report them.
/// rustls warns of each handshake whose server name is an IP address, so strangers could fill the log.
const DEFAULT_FILTER: &str = "info,openraft=error,openraft::raft=off,openraft::raft::api=error,\
    openraft::raft::api::management=off,openraft::raft_state=error,rustls::msgs=error";

/// Targets that a release has logged under, and the targets of the same lines today.
const MOVED_TARGETS: [(&str, &str); 4] = [
    ("keystead_lifecycle::cluster::enrol", "keystead_lifecycle::cluster::own_place"),
    ("keystead_node::damaged_database", "keystead_node::production::damaged_database"),
    ("keystead_peers", "keystead_multi_region"),
    ("keystead_server::front::grpc_standard", "keystead_grpc::standard"),
];

const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The guard of the log writer thread. Dropping the guard flushes the remaining lines.
static WRITER_GUARD: Mutex<Option<WorkerGuard>> = Mutex::new(None);

/// Standard error, with secrets redacted and controls escaped. Each write must be a whole message.
struct LogWriter {
    has_colours: bool,
}

impl Write for LogWriter {
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        // A library owns the thread that calls this. A panic must cost one line, and not the whole log.
        let line = catch_unwind(|| {
            let redacted = keystead_files::redact::redact_text(&String::from_utf8_lossy(message));
            escape_log(&redacted, self.has_colours)
        });
        io::stderr().write_all(line.unwrap_or_default().as_bytes())?;
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Installs the subscriber. `json` selects the machine-readable format.
pub fn install(json: bool) {
    let filter = std::env::var("KEYSTEAD_LOG")
        .ok()
        .and_then(|directives| EnvFilter::try_new(with_current_targets(&directives)).ok())
        .unwrap_or_else(|| EnvFilter::new(DEFAULT_FILTER));
    let has_colours = io::stderr().is_terminal();
    // Drop lines if standard error is not being read, so that logging never blocks a node.
    let (writer, guard) = NonBlocking::new(LogWriter { has_colours });
    *WRITER_GUARD.lock() = Some(guard);
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(has_colours)
        .with_writer(writer);
    // Installation fails only if a subscriber exists, which then stays in place.
    let _ = if json { builder.json().try_init() } else { builder.try_init() };
}

/// Adds a directive for each moved target that one of `directives` selects by its former name.
fn with_current_targets(directives: &str) -> String {
    let mut added = Vec::new();
    for directive in directives.split(',') {
        let target = directive.split(['=', '[']).next().unwrap_or_default();
        for (former, current) in MOVED_TARGETS {
            // A directive selects all targets that begin with its own.
            if let Some(rest) = directive.strip_prefix(former) {
                added.push((target.len(), format!("{current}{rest}")));
            } else if former.starts_with(target) && !current.starts_with(target) {
                added.push((target.len(), format!("{current}{}", &directive[target.len()..])));
            }
        }
    }
    // Of two directives for one target, the later one counts. That must be the more specific one.
    added.sort_by_key(|(specificity, _)| *specificity);
    added.into_iter().map(|(_, directive)| directive + ",").chain([directives.to_owned()]).collect()
}

/// Shows a warning in the log if this process has one, and otherwise as a line of text.
pub fn show_warning(text: &str) {
    match WRITER_GUARD.lock().is_some() {
        true => tracing::warn!(reason = text, "a setting of the AWS client is not used"),
        false => crate::prompt::warn([text]),
    }
}

/// Writes the buffered log lines. They are lost if nothing reads standard error.
#[expect(clippy::disallowed_methods, reason = "the caller waits for the end of the thread")]
pub fn flush() {
    let Some(guard) = WRITER_GUARD.lock().take() else { return };
    // A guard that times out says so on standard output, which may be the same unread pipe.
    let (done, flushed) = mpsc::channel::<()>();
    if thread::Builder::new().spawn(move || drop((guard, done))).is_ok() {
        let _ = flushed.recv_timeout(FLUSH_TIMEOUT);
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    /// Whether the multi-Region protocol logs at the levels `warn` and `debug` under this filter.
    fn enabled_levels(directives: &str) -> [bool; 2] {
        const TARGET: &str = "keystead_multi_region::endpoints";
        let filter = EnvFilter::try_new(with_current_targets(directives)).unwrap();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(filter), || {
            [
                tracing::enabled!(target: TARGET, Level::WARN),
                tracing::enabled!(target: TARGET, Level::DEBUG),
            ]
        })
    }

    #[test]
    fn a_filter_may_name_a_module_by_its_released_name() {
        const JOINING: &str = "keystead_lifecycle::cluster::own_place";
        const DAMAGE: &str = "keystead_node::production::damaged_database";
        let directives =
            "error,keystead_lifecycle::cluster::enrol=info,keystead_node::damaged_database=info";
        let filter = EnvFilter::try_new(with_current_targets(directives)).unwrap();
        tracing::subscriber::with_default(tracing_subscriber::registry().with(filter), || {
            assert!(tracing::enabled!(target: JOINING, Level::INFO));
            assert!(tracing::enabled!(target: DAMAGE, Level::INFO));
        });
    }

    #[test]
    fn a_filter_may_name_a_crate_by_its_released_name() {
        for (directives, expected) in [
            ("info", [true, false]),
            ("keystead=debug", [true, true]),
            ("info,keystead_peers=debug", [true, true]),
            ("keystead_peers", [true, true]),
            ("debug,keystead_peers=off", [false, false]),
            ("error,keystead_peers::endpoints=debug", [true, true]),
            ("error,keystead_peers::delivery=debug", [false, false]),
            ("keystead_peers=warn,keystead_pe=debug", [true, false]),
            ("keystead_multi_region=off,keystead_peers=debug", [false, false]),
        ] {
            assert_eq!(enabled_levels(directives), expected, "{directives}");
        }
    }
}
