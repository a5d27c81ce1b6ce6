//! The FIPS module of AWS-LC: its self-tests, and which requests use only approved services. See
//! `docs/operate/fips.md`.
//!
//! The module belongs to the process, and so does the choice to refuse what it does not approve.

mod service;
mod watch;

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

pub use service::{NotApproved, Service};
pub use watch::{Watch, carry};
pub(crate) use watch::{call, compute, verify};

/// Whether this is the FIPS build.
pub const IS_BUILD: bool = cfg!(feature = "fips");

/// The library that does the cryptography of this build.
pub const MODULE_NAME: &str = if IS_BUILD { "AWS-LC FIPS" } else { "AWS-LC" };

static REFUSES_UNAPPROVED: AtomicBool = AtomicBool::new(false);

#[derive(Debug, thiserror::Error)]
#[error("the FIPS module failed its self-tests; install the program again")]
pub struct SelfTestError;

pub fn module_version() -> &'static str {
    aws_lc_rs::awslc_version()
}

/// Returns the name and version of the FIPS module, or `None` in the ordinary build.
pub fn module() -> Option<&'static str> {
    static MODULE: LazyLock<String> =
        LazyLock::new(|| format!("{MODULE_NAME} {}", module_version()));
    IS_BUILD.then(|| MODULE.as_str())
}

/// Runs all known-answer tests of the FIPS module, which would delay some until their first use.
/// The module has checked its own code before `main`.
pub fn self_test() -> Result<(), SelfTestError> {
    let passes = || aws_lc_rs::try_fips_mode().is_ok() && aws_lc_rs::try_fips_self_test().is_ok();
    if !IS_BUILD || passes() { Ok(()) } else { Err(SelfTestError) }
}

/// Returns what seeds the random generator. In a virtual machine that can be cloned, the FIPS module
/// takes the kernel's entropy.
pub fn entropy_source() -> &'static str {
    if aws_lc_rs::try_fips_cpu_jitter_entropy().is_ok() { "CPU jitter" } else { "kernel" }
}

/// From now on, this process refuses the services that are not approved.
pub fn refuse_unapproved() {
    REFUSES_UNAPPROVED.store(true, Ordering::Relaxed);
}

pub fn refuses_unapproved() -> bool {
    REFUSES_UNAPPROVED.load(Ordering::Relaxed)
}

/// Call this before the use of an algorithm that the module does not have.
pub(crate) fn use_outside_module(service: Service) -> Result<(), NotApproved> {
    watch::note_unapproved(service);
    if refuses_unapproved() { Err(NotApproved(service)) } else { Ok(()) }
}
