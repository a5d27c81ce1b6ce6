//! What tests can change in a running node, through environment variables.
//!
//! Each development build has these hooks, so that the quickstart and the tests share one build. A
//! release build has none, and no feature turns them on. No other crate reads these variables.
#![forbid(unsafe_code)]

use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Whether this build has the hooks.
pub const ENABLED: bool = cfg!(all(development_profile, debug_assertions));

#[inline(always)]
fn variable(name: &str) -> Option<String> {
    if ENABLED { std::env::var(name).ok() } else { None }
}

/// Adds the number of seconds in the file that a variable names.
#[inline(always)]
fn add_offset(unix_millis: u64, name: &str) -> u64 {
    let text = variable(name).and_then(|path| std::fs::read_to_string(path).ok());
    let seconds: i64 = text.and_then(|text| text.trim().parse().ok()).unwrap_or_default();
    unix_millis.saturating_add_signed(seconds.saturating_mul(1000))
}

/// Fast-forwards time equally on all nodes of a Region. Clock skew checks ignore this shift.
#[inline]
pub fn shift_clock(unix_millis: u64) -> u64 {
    add_offset(unix_millis, "KEYSTEAD_TEST_CLOCK")
}

/// Simulates a machine whose clock is wrong.
#[inline]
pub fn skew_clock(unix_millis: u64) -> u64 {
    add_offset(unix_millis, "KEYSTEAD_TEST_CLOCK_OFFSET")
}

/// Returns the uptime by which health conditions count their minutes, if a test sets it in a file.
#[inline]
pub fn trend_uptime() -> Option<Duration> {
    let name = "KEYSTEAD_TEST_TREND_UPTIME";
    variable(name).map(|_| Duration::from_millis(add_offset(0, name)))
}

/// Returns the cluster version of the older release that this node imitates.
#[inline]
pub fn max_cluster_version() -> Option<u32> {
    variable("KEYSTEAD_TEST_UNDERSTANDS")?.parse().ok()
}

/// Returns the number of log entries between snapshots. A small one imitates a long run.
#[inline]
pub fn snapshot_threshold() -> Option<u64> {
    variable("KEYSTEAD_TEST_SNAPSHOT_EVERY")?.parse().ok()
}

/// Whether the TLS keys of connections between nodes go to the file in `SSLKEYLOGFILE`. That variable
/// alone is not enough, because people set it for their browsers.
#[inline]
pub fn logs_tls_keys() -> bool {
    variable("KEYSTEAD_TEST_TLS_KEYS").is_some()
}

/// Aborts the process on the `count`-th call with this name, if `KEYSTEAD_CRASH_AT=name:count`.
#[inline]
pub fn crash_point(name: &str) {
    static TARGET: OnceLock<Option<(String, u64)>> = OnceLock::new();
    static HIT_COUNT: AtomicU64 = AtomicU64::new(0);

    let read_target = || {
        let setting = variable("KEYSTEAD_CRASH_AT")?;
        let (name, count) = setting.split_once(':')?;
        Some((name.to_owned(), count.parse().ok()?))
    };
    if ENABLED
        && let Some((wanted, count)) = TARGET.get_or_init(read_target)
        && wanted == name
        && HIT_COUNT.fetch_add(1, Ordering::SeqCst) + 1 == *count
    {
        std::process::abort();
    }
}

/// Returns the folder `KEYSTEAD_TEST_TASK_FAULTS`, whose files make tasks fail while they exist.
#[inline]
fn task_faults_folder() -> Option<&'static PathBuf> {
    static FOLDER: OnceLock<Option<PathBuf>> = OnceLock::new();
    if !ENABLED {
        return None;
    }
    FOLDER.get_or_init(|| variable("KEYSTEAD_TEST_TASK_FAULTS").map(PathBuf::from)).as_ref()
}

#[inline]
fn read_task_fault(name: &str, extension: &str) -> Option<String> {
    std::fs::read_to_string(task_faults_folder()?.join(name).with_extension(extension)).ok()
}

/// Whether a test may make tasks fail, so that they should look for that regularly.
#[inline]
pub fn has_task_faults() -> bool {
    task_faults_folder().is_some()
}

/// Panics while the file `NAME.panic` exists. The message quotes the file, as a careless one might
/// quote a secret.
#[inline]
pub fn panic_point(name: &str) {
    if let Some(contents) = read_task_fault(name, "panic") {
        panic!("a test has asked for this panic: {contents}");
    }
}

/// Whether the file `NAME.hang` exists.
#[inline]
pub fn task_hangs(name: &str) -> bool {
    read_task_fault(name, "hang").is_some()
}

/// Returns the time in the file `NAME.seconds`, which replaces one of the supervisor's long times.
#[inline]
pub fn supervisor_time(name: &str) -> Option<Duration> {
    read_task_fault(name, "seconds")?.trim().parse().ok().map(Duration::from_secs)
}
