//! The log that `KEYSTEAD_PKCS11_LOG` turns on. Without it, the module writes nothing anywhere.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwapOption;
use cryptoki_sys::{CK_RV, CKR_GENERAL_ERROR, CKR_OK};
use keystead_files::redact::redact_text;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::failure::Result;

const VARIABLE: &str = "KEYSTEAD_PKCS11_LOG";

static DESTINATION: ArcSwapOption<Destination> = ArcSwapOption::const_empty();

enum Destination {
    StandardError,
    File(PathBuf),
}

impl Destination {
    /// The log opens its destination for each line, because the host may close descriptors that it does
    /// not know. This also avoids the lock of Rust's standard error, which a child could inherit.
    fn open(&self) -> io::Result<File> {
        match self {
            Self::StandardError => Ok(io::stderr().as_fd().try_clone_to_owned()?.into()),
            // Without O_NONBLOCK, opening a named pipe that has no reader would block the host.
            Self::File(path) => {
                let mut options = File::options();
                options.append(true).create(true).mode(0o600).custom_flags(libc::O_NONBLOCK);
                options.open(path)
            }
        }
    }
}

/// Turns the log on or off, as the variable says now.
pub fn follow_variable() {
    let value = std::env::var_os(VARIABLE).filter(|value| !value.is_empty());
    let destination = value.map(|value| match value.to_str() {
        Some("stderr") => Destination::StandardError,
        // The host may change its working directory.
        _ => Destination::File(std::path::absolute(&value).unwrap_or(value.into())),
    });
    DESTINATION.store(destination.map(Arc::new));
}

pub fn write(text: &str) {
    let Some(destination) = DESTINATION.load_full() else { return };
    let time = OffsetDateTime::now_utc().truncate_to_second().format(&Rfc3339).unwrap_or_default();
    let text = redact_text(text).replace(char::is_control, " ");
    let line = format!("{time} keystead-pkcs11[{}] {text}\n", std::process::id());
    // There is no other place to report that the log has failed.
    let _ = destination.open().and_then(|mut file| file.write_all(line.as_bytes()));
}

/// Runs one of the standard's functions, and logs its failure. No panic reaches the host.
pub fn run_logged(function: &str, work: impl FnOnce() -> Result<()>) -> CK_RV {
    let work_and_log = AssertUnwindSafe(|| {
        let Err(failure) = work() else { return CKR_OK };
        if let Some(cause) = failure.cause {
            write(&format!("{function}: {cause}"));
        }
        failure.code
    });
    panic::catch_unwind(work_and_log).unwrap_or(CKR_GENERAL_ERROR)
}

/// Sends the reports of panics to the log. The module has its own copy of Rust's standard library,
/// so this does not affect a host that is written in Rust.
pub fn capture_panics() {
    static IS_CAPTURED: AtomicBool = AtomicBool::new(cfg!(test));
    if !IS_CAPTURED.swap(true, Ordering::Relaxed) {
        panic::set_hook(Box::new(report_panic));
    }
}

/// The report leaves out the panic's message, because that could quote a secret.
fn report_panic(panic: &PanicHookInfo<'_>) {
    let place = panic.location().map(ToString::to_string).unwrap_or_default();
    write(&format!("the module has caught a panic at {place}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_becomes_a_return_value() {
        assert_eq!(run_logged("C_Sign", || panic!("a bug")), CKR_GENERAL_ERROR);
    }
}
