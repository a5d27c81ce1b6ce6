//! Keeps the messages of panics out of the log and out of errors.
//!
//! A message may quote any value: `unwrap` prints the error, and a bad slice prints the string. So
//! only a message that is a literal of the program is shown. The place in the source is enough to
//! find the bug.

use std::any::Any;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, Write};
use std::panic::{self, PanicHookInfo};
use std::thread;

const WITHHELD: &str = "(the message is not shown, because it could quote a secret)";

/// Replaces Rust's report of a panic by one of the same form that cannot have a secret.
pub fn install_panic_hook() {
    // This bypasses the log, which may be the part that has panicked, and which loses its last lines
    // when the main thread panics.
    panic::set_hook(Box::new(|panic| drop(io::stderr().write_all(report(panic).as_bytes()))));
}

fn report(panic: &PanicHookInfo<'_>) -> String {
    let thread = thread::current();
    let name = thread.name().unwrap_or("<unnamed>");
    let place = panic.location().map(ToString::to_string).unwrap_or_default();
    let message = harmless_message(panic.payload());
    let mut text = format!("thread '{name}' panicked at {place}:\n{message}\n");
    // This is empty unless RUST_BACKTRACE is set. It has the names of functions, and no values.
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        text += &format!("stack backtrace:\n{backtrace}");
    }
    text
}

/// A message that was formatted at run time is a `String`.
fn harmless_message(payload: &(dyn Any + Send)) -> &'static str {
    payload.downcast_ref::<&'static str>().copied().unwrap_or(WITHHELD)
}

/// Continues a panic that was caught. Tokio's `JoinError` prints the payload, so that is made harmless.
pub(crate) fn resume_without_secrets(payload: Box<dyn Any + Send>) -> ! {
    panic::resume_unwind(Box::new(harmless_message(&*payload)))
}
