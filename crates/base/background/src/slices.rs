//! Divides work into short slices, and offers the processor to other threads between them.
//!
//! If no other thread wants the processor, the work goes on at once.

use std::cell::RefCell;
use std::thread;
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

use crate::unsupervised::spawn_blocking;

/// A slice is about as long as a few requests.
const SLICE: Duration = Duration::from_micros(200);
/// A job waits at most this many times as long as it works, so it also ends on a busy machine.
/// The time in which it waits for a disk or a lock counts as work.
const MAX_WAIT_FACTOR: u32 = 4;

thread_local! {
    /// The job that this thread runs, if that is background work.
    static JOB: RefCell<Option<Job>> = const { RefCell::new(None) };
}

/// Starts `work` on a thread that may block. It runs [`in_slices`].
pub fn spawn<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    spawn_blocking(|| in_slices(work))
}

/// Runs `work` on this thread, and lets its calls of [`give_way`] take effect.
pub fn in_slices<T>(work: impl FnOnce() -> T) -> T {
    /// Ends the job also after a panic, because the runtime uses the thread again.
    struct Restore(Option<Job>);

    impl Drop for Restore {
        fn drop(&mut self) {
            JOB.set(self.0.take());
        }
    }

    let _restore = Restore(JOB.replace(Some(Job::new(Instant::now()))));
    work()
}

/// Lets other threads run if this is background work, and its slice has ended. This is cheap enough
/// to call for each record. The caller may hold a lock that requests need only if a deadline ends its work.
pub fn give_way() {
    JOB.with_borrow_mut(|job| {
        let Some(job) = job else { return };
        job.give_way(Instant::now(), || {
            thread::yield_now();
            Instant::now()
        });
    });
}

/// Lets the rest of this thread's job run without giving way, because it has fallen behind.
pub fn hurry() {
    JOB.set(None);
}

/// Like [`hurry`], but only once `time` has passed.
pub fn hurry_after(time: Duration) {
    JOB.with_borrow_mut(|job| {
        if let Some(job) = job {
            job.deadline = Some(Instant::now() + time);
        }
    });
}

struct Job {
    began: Instant,
    slice_end: Instant,
    /// How long the job has given way in all.
    waited: Duration,
    deadline: Option<Instant>,
}

impl Job {
    fn new(now: Instant) -> Self {
        Self { began: now, slice_end: now + SLICE, waited: Duration::ZERO, deadline: None }
    }

    /// `wait` lets other threads run, and returns the time after that.
    fn give_way(&mut self, now: Instant, wait: impl FnOnce() -> Instant) {
        if now < self.slice_end || self.deadline.is_some_and(|deadline| now >= deadline) {
            return;
        }
        let worked = (now - self.began).saturating_sub(self.waited);
        let resumed = if self.waited <= MAX_WAIT_FACTOR * worked { wait() } else { now };
        self.waited += resumed - now;
        self.slice_end = resumed + SLICE;
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Simulates a second of work, beside threads that keep the processor for `each_wait` whenever
    /// they get it. Returns how often the job gave way, and how many seconds it took.
    fn simulate(each_wait: Duration, deadline: Option<Duration>) -> (u32, f64) {
        const STEPS: u32 = 100_000;
        let began = Instant::now();
        let mut job = Job { deadline: deadline.map(|time| began + time), ..Job::new(began) };
        let (mut now, mut waits) = (began, 0);
        for _ in 0..STEPS {
            now += SECOND / STEPS;
            job.give_way(now, || {
                waits += 1;
                now += each_wait;
                now
            });
        }
        (waits, (now - began).as_secs_f64())
    }

    #[test]
    fn a_job_gives_way_after_each_slice() {
        assert_eq!(simulate(Duration::ZERO, None), (5000, 1.0));
        assert_eq!(simulate(SLICE, None), (5000, 2.0));
    }

    #[test]
    fn a_job_takes_at_most_five_times_as_long_on_a_busy_machine() {
        let (_, seconds) = simulate(Duration::from_millis(20), None);
        assert!((4.9..5.1).contains(&seconds), "{seconds}");
    }

    #[test]
    fn a_job_does_not_give_way_after_its_deadline() {
        let (_, seconds) = simulate(SLICE, Some(SECOND));
        assert_eq!(seconds, 1.5);
    }

    #[test]
    fn a_thread_gives_way_only_within_a_job_that_does_not_hurry() {
        let gives_way = || JOB.with_borrow(Option::is_some);
        in_slices(|| {
            assert!(gives_way());
            hurry();
            assert!(!gives_way());
        });
        assert!(catch_unwind(|| in_slices(|| panic!("for the test"))).is_err());
        assert!(!gives_way());
    }
}
