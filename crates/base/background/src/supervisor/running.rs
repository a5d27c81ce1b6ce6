//! What the supervisor knows about each running task, and the faults that follow from it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use keystead_test_hooks::{supervisor_time, task_hangs};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::declaration::Declaration;

/// A job has recovered when it has not failed for this long. The time is longer than the longest pause
/// before a restart, and long enough for a monitor to see a single failure.
const RECOVERED_AFTER: Duration = Duration::from_secs(10 * 60);

/// A task that has ended or was cancelled drops its entry, and its faults go with it.
static RUNNING: Mutex<Vec<Weak<RunningTask>>> = Mutex::new(Vec::new());
/// Keeps the entries of jobs that have finished after a failure, until that is no longer reported.
static FINISHED: Mutex<Vec<Arc<RunningTask>>> = Mutex::new(Vec::new());

tokio::task_local! {
    static CURRENT: Arc<RunningTask>;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskFault {
    /// The task's name, with its subject in parentheses if it has one.
    pub task: String,
    pub kind: FaultKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// The task has failed `count` times, and has not recovered yet.
    Failed { count: u32, last_ago: Duration },
    /// A run of periodic work should have ended long ago.
    Late { last_run_ago: Duration },
}

/// Returns the present faults of the tasks of this process, sorted by task.
pub fn task_faults() -> Vec<TaskFault> {
    FINISHED.lock().retain(|job| job.fault().is_some());
    let running: Vec<_> = RUNNING.lock().iter().filter_map(Weak::upgrade).collect();
    let mut faults: Vec<_> = running.iter().filter_map(|task| task.fault()).collect();
    // Several listeners may watch one certificate, and a development node may have several Regions.
    faults.sort_by(|first, second| first.task.cmp(&second.task));
    faults.dedup_by(|first, second| first.task == second.task);
    faults
}

type StopProcess = Box<dyn Fn() + Send + Sync>;

pub(crate) struct RunningTask {
    declaration: Declaration,
    subject: Option<String>,
    record: Mutex<Record>,
    /// Only an essential task has this.
    stop_process: Option<StopProcess>,
}

/// All times are those of the monotonic clock, so setting the machine's clock changes nothing.
#[derive(Clone, Copy)]
struct Record {
    /// When the last run has ended, or else when the task has started.
    last_run: Instant,
    /// How long after `last_run` the next run begins.
    pause: Duration,
    idle_waits: usize,
    /// The failures since the task has last recovered.
    failures: u32,
    last_failure: Option<Instant>,
}

impl RunningTask {
    pub(super) fn of_job(declaration: Declaration, subject: Option<String>) -> Arc<Self> {
        Self::new(declaration, subject, None).register()
    }

    pub(super) fn of_essential_task(
        declaration: Declaration,
        stop_process: StopProcess,
    ) -> Arc<Self> {
        let task = Self::new(declaration, None, Some(stop_process));
        // Unless it can be late, it has nothing to report while the process runs.
        if task.is_periodic() { task.register() } else { Arc::new(task) }
    }

    fn new(
        declaration: Declaration,
        subject: Option<String>,
        stop_process: Option<StopProcess>,
    ) -> Self {
        let record = Record {
            last_run: Instant::now(),
            pause: Duration::ZERO,
            idle_waits: 0,
            failures: 0,
            last_failure: None,
        };
        Self { declaration, subject, record: Mutex::new(record), stop_process }
    }

    fn register(self) -> Arc<Self> {
        let task = Arc::new(self);
        let mut running = RUNNING.lock();
        running.retain(|other| other.strong_count() > 0);
        running.push(Arc::downgrade(&task));
        task
    }

    /// Returns the innermost supervised task around the caller.
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// Makes this the current task of `work`.
    pub(super) fn enter<F: Future>(
        self: &Arc<Self>,
        work: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(Arc::clone(self), work)
    }

    pub(super) fn label(&self) -> String {
        match &self.subject {
            Some(subject) => format!("{} ({subject})", self.declaration.name),
            None => self.declaration.name.to_owned(),
        }
    }

    pub(super) fn is_periodic(&self) -> bool {
        self.declaration.late_after.is_some()
    }

    pub(super) fn is_hung_by_test(&self) -> bool {
        task_hangs(self.declaration.name)
    }

    pub(super) fn record_run(&self, pause: Duration) {
        let mut record = self.record.lock();
        record.last_run = Instant::now();
        record.pause = pause;
    }

    pub(super) fn begin_idle_wait(&self) {
        self.record.lock().idle_waits += 1;
    }

    pub(super) fn end_idle_wait(&self) {
        let mut record = self.record.lock();
        record.idle_waits -= 1;
        record.last_run = Instant::now();
        record.pause = Duration::ZERO;
    }

    /// A job may fail once, and then finish within a second. Its failure must still be seen.
    pub(super) fn finish(self: Arc<Self>) {
        // From now on, the job is never late.
        self.begin_idle_wait();
        if self.fault().is_some() {
            FINISHED.lock().push(self);
        }
    }

    /// Reacts to a panic on a thread that this task has started.
    pub(crate) fn note_panic_of_thread(&self) {
        match &self.stop_process {
            Some(stop_process) => stop_process(),
            None => _ = self.record_failure(),
        }
    }

    /// Returns the number of failures since the task has last recovered, this one included.
    pub(super) fn record_failure(&self) -> u32 {
        let mut record = self.record.lock();
        let earlier = if record.recent_failure_age().is_some() { record.failures } else { 0 };
        record.failures = earlier.saturating_add(1);
        record.last_failure = Some(Instant::now());
        record.failures
    }

    /// A task that is late and has failed is reported as late, because it does no work at all.
    fn fault(&self) -> Option<TaskFault> {
        let record = *self.record.lock();
        let last_run_ago = record.last_run.elapsed();
        let limit = self.declaration.late_after.map(|own| supervisor_time("late").unwrap_or(own));
        let is_late = limit.is_some_and(|limit| last_run_ago > record.pause.saturating_add(limit));
        let kind = if is_late && record.idle_waits == 0 {
            FaultKind::Late { last_run_ago }
        } else {
            FaultKind::Failed { count: record.failures, last_ago: record.recent_failure_age()? }
        };
        Some(TaskFault { task: self.label(), kind })
    }
}

impl Record {
    fn recent_failure_age(&self) -> Option<Duration> {
        let age = self.last_failure?.elapsed();
        (age < supervisor_time("recovered").unwrap_or(RECOVERED_AFTER)).then_some(age)
    }
}
