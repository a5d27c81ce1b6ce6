//! Lets the child of a `fork` go on.
//!
//! A child has only the thread that called `fork`, so a lock that another thread held stays locked.
//! The child also shares its descriptors with its parent. The module deals with this in two ways:
//!
//! - What the module locks or connects belongs to one [`Process`]. A child makes its own, and neither
//!   uses nor drops what it has inherited: dropping would end the parent's connections.
//! - Libraries have global locks too, such as those of `getaddrinfo` and of AWS-LC's random generator. So
//!   a thread that runs their code is [`Busy`], and `fork` waits until no thread is. A thread that waits
//!   for the cluster is not busy, so `fork` rarely waits longer than a millisecond. Neither is one
//!   that only hashes, or uses an open connection, because that takes no global lock.

use std::cell::Cell;
use std::fs;
use std::marker::PhantomData;
use std::path::Path;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize};
use std::thread;
use std::time::{Duration, Instant};

/// A busy thread may hang in a read from a file system, and the host must not hang with it.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_micros(100);

/// How many forks lie between the process that loaded the module and this one.
static GENERATION: AtomicU64 = AtomicU64::new(0);
static FORKS_IN_PROGRESS: AtomicUsize = AtomicUsize::new(0);
static BUSY_THREADS: AtomicUsize = AtomicUsize::new(0);
/// The ids of the module's threads that have ended last, or 0.
static ENDING_THREADS: [AtomicU32; 32] = [const { AtomicU32::new(0) }; 32];
static ENDED_THREAD_COUNT: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static IS_BUSY: Cell<bool> = const { Cell::new(false) };
}

/// Tells a process from its ancestors. The id alone is not enough, because the kernel reuses ids.
/// Neither is the generation, because `clone` and `_Fork` run no handlers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Process {
    id: u32,
    generation: u64,
}

impl Process {
    pub fn current() -> Self {
        Self { id: std::process::id(), generation: GENERATION.load(SeqCst) }
    }
}

/// Marks the current thread as busy until it is dropped. A thread has at most one at a time.
pub struct Busy(PhantomData<*const ()>);

impl Busy {
    pub fn begin() -> Self {
        become_busy();
        Self(PhantomData)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        become_idle();
    }
}

/// Waits until no fork is in progress, and then makes later forks wait for this thread.
pub fn become_busy() {
    if IS_BUSY.replace(true) {
        return;
    }
    let is_counted = wait_until(|| {
        BUSY_THREADS.fetch_add(1, SeqCst);
        let may_go_on = FORKS_IN_PROGRESS.load(SeqCst) == 0;
        if !may_go_on {
            BUSY_THREADS.fetch_sub(1, SeqCst);
        }
        may_go_on
    });
    if !is_counted {
        BUSY_THREADS.fetch_add(1, SeqCst);
    }
}

pub fn become_idle() {
    if IS_BUSY.replace(false) {
        BUSY_THREADS.fetch_sub(1, SeqCst);
    }
}

/// A busy thread calls this where it holds no lock.
pub fn let_forks_pass() {
    become_idle();
    become_busy();
}

/// The last call of a thread of the module. The libraries' destructors run after it and take locks too,
/// so `fork` also waits until the thread is gone. That needs `/proc`.
pub fn end_thread() {
    let link = fs::read_link("/proc/thread-self").unwrap_or_default();
    if let Some(id) = link.file_name().and_then(|name| name.to_str()?.parse().ok()) {
        let position = ENDED_THREAD_COUNT.fetch_add(1, SeqCst) % ENDING_THREADS.len();
        ENDING_THREADS[position].store(id, SeqCst);
    }
    become_idle();
}

fn is_gone(ending_thread: &AtomicU32) -> bool {
    let id = ending_thread.load(SeqCst);
    let is_gone = id == 0 || !Path::new(&format!("/proc/self/task/{id}")).exists();
    is_gone && ending_thread.compare_exchange(id, 0, SeqCst, SeqCst).is_ok()
}

/// A busy thread may itself fork, to start a `credential_process`. That child only calls `exec`.
pub extern "C" fn before_fork() {
    FORKS_IN_PROGRESS.fetch_add(1, SeqCst);
    if !IS_BUSY.get() {
        wait_until(|| BUSY_THREADS.load(SeqCst) == 0 && ENDING_THREADS.iter().all(is_gone));
    }
}

pub extern "C" fn after_fork_in_parent() {
    FORKS_IN_PROGRESS.fetch_sub(1, SeqCst);
}

pub extern "C" fn after_fork_in_child() {
    GENERATION.fetch_add(1, SeqCst);
    FORKS_IN_PROGRESS.store(0, SeqCst);
    BUSY_THREADS.store(IS_BUSY.get().into(), SeqCst);
}

/// Returns whether the condition has come true in time.
fn wait_until(condition: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + LONGEST_WAIT;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        thread::sleep(POLL_INTERVAL);
    }
    true
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_fork_waits_for_a_busy_thread() {
        let is_work_done = AtomicBool::new(false);
        let (report_start, start) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(|| {
                let _busy = Busy::begin();
                report_start.send(()).unwrap();
                wait_until(|| FORKS_IN_PROGRESS.load(SeqCst) > 0);
                thread::sleep(Duration::from_millis(20));
                is_work_done.store(true, SeqCst);
            });
            start.recv().unwrap();
            before_fork();
            assert!(is_work_done.load(SeqCst));
            after_fork_in_parent();
        });
    }
}
