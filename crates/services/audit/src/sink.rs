//! Further destinations of audit records, besides the files.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use keystead_background::EssentialTask;
use parking_lot::Mutex;

/// How long a request waits for a reader of standard error.
const STDERR_TIMEOUT: Duration = Duration::from_millis(200);

pub trait Sink: Send + Sync {
    /// Writes whole lines of JSON.
    fn append(&self, lines: &[u8]) -> io::Result<()>;
}

/// Standard error, for development nodes. While nothing reads it, lines are dropped.
pub struct LossyStderr(Mutex<Handover>);

struct Handover {
    lines: Sender<Vec<u8>>,
    written: Receiver<()>,
    is_blocked: bool,
}

impl LossyStderr {
    pub fn new() -> io::Result<Self> {
        // Do not use `io::stderr`: a blocked write would keep its lock from all other threads.
        let mut stderr = File::from(io::stderr().as_fd().try_clone_to_owned()?);
        let ((lines, to_write), (report, written)) = (mpsc::channel::<Vec<u8>>(), mpsc::channel());
        let echo = move || {
            for lines in to_write {
                EssentialTask::AuditEcho.panic_point();
                let _ = stderr.write_all(&lines);
                let _ = report.send(());
            }
        };
        EssentialTask::AuditEcho.spawn_thread("audit-stderr", echo, drop)?;
        Ok(Self(Mutex::new(Handover { lines, written, is_blocked: false })))
    }
}

impl Sink for LossyStderr {
    fn append(&self, lines: &[u8]) -> io::Result<()> {
        let mut handover = self.0.lock();
        if !handover.is_blocked || handover.written.try_recv().is_ok() {
            handover.lines.send(lines.to_vec()).map_err(io::Error::other)?;
            handover.is_blocked = handover.written.recv_timeout(STDERR_TIMEOUT).is_err();
        }
        Ok(())
    }
}
