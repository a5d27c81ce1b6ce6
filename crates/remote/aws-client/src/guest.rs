//! The settings of a client that is a guest in another program's process, as the PKCS#11 module is.
//!
//! A command has one set of options, and its own variables. But a host may initialize its guest again
//! at any time, and may change the variables while the guest reads them. So each thread stores the settings
//! of its guest.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::process::{Command, Output};
use std::sync::Arc;

use futures::future::BoxFuture;

pub type RunningProcess = BoxFuture<'static, io::Result<Output>>;
pub type RunProcess = fn(Command) -> RunningProcess;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Guest>>> = const { RefCell::new(None) };
}

#[derive(Clone)]
pub struct Guest {
    /// These replace the variables of the process.
    pub variables: BTreeMap<OsString, OsString>,
    /// The same as a command's `--profile`.
    pub profile: Option<String>,
    /// The same as a command's `--region`.
    pub region: Option<String>,
    /// Runs a `credential_process`.
    pub run_process: RunProcess,
}

/// Applies the settings to all clients of this thread, which must run a runtime of its own.
pub fn enter(guest: Guest) {
    CURRENT.set(Some(Arc::new(guest)));
}

pub(crate) fn current() -> Option<Arc<Guest>> {
    CURRENT.with_borrow(Clone::clone)
}

/// Returns a variable of this thread's guest, or else of the process.
pub(crate) fn var_os(name: &str) -> Option<OsString> {
    match current() {
        Some(guest) => guest.variables.get(OsStr::new(name)).cloned(),
        None => std::env::var_os(name),
    }
}

/// Like [`var_os`], for a value in UTF-8.
pub(crate) fn var(name: &str) -> Option<String> {
    var_os(name)?.into_string().ok()
}
