//! Says when a node checks whether it would start again, and keeps the results.
//!
//! The quick check runs for each question, and every minute. The thorough check runs twice a day, and
//! when an operator asks for it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_background::{Job, Next, Periodic, TaskHandle, repeat, spawn_for_request};
use keystead_health::Finding;
use keystead_region::clock;
use keystead_types::UnixMillis;
use tokio::time::timeout;

use crate::health_state::{RestartCheck, RestartState};
use crate::readiness::Readiness;

const POLL_INTERVAL: Duration = Duration::from_secs(5);
const QUICK_INTERVAL: Duration = Duration::from_secs(60);
/// Half a day leaves time for a check that gives way to requests.
const THOROUGH_INTERVAL: Duration = Duration::from_secs(12 * 60 * 60);
/// A thorough check that has found something is repeated sooner, so that the finding can end.
const RETRY_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// After this time, a thorough check counts as hung.
const MAX_THOROUGH_TIME: Duration = Duration::from_secs(30 * 60);
const MAX_REMEMBERED_REQUESTS: usize = 64;

/// Starts the job that runs `check`. The job ends when the result is dropped.
pub fn watch_restart(readiness: &Arc<Readiness>, check: Box<dyn RestartCheck>) -> TaskHandle {
    readiness.health.restart.check.get_or_init(|| check);
    // The start has just done all that the checks do.
    let now = Moment::now();
    let schedule = Schedule { readiness: readiness.clone(), last_quick: now, last_thorough: now };
    Job::RestartCheck.spawn(schedule, repeat)
}

/// A time by both clocks. The monotonic clock stands still while a machine is suspended, and the wall
/// clock may be set back.
#[derive(Clone, Copy)]
struct Moment(Instant, UnixMillis);

impl Moment {
    fn now() -> Self {
        Self(Instant::now(), clock::now())
    }

    fn elapsed(self) -> Duration {
        let Self(monotonic, UnixMillis(wall_ms)) = self;
        monotonic.elapsed().max(Duration::from_millis(clock::now().0.saturating_sub(wall_ms)))
    }
}

#[derive(Clone)]
struct Schedule {
    readiness: Arc<Readiness>,
    last_quick: Moment,
    last_thorough: Moment,
}

impl Periodic for Schedule {
    async fn run_once(&mut self) -> Next {
        let state = &self.readiness.health.restart;
        if self.is_thorough_check_due() {
            let began = Moment::now();
            if let Some(check) = state.check.get() {
                state.thorough.lock().running_since = Some(began.0);
                let findings = check.thorough().await;
                // A new failure of the quick check must not show up later than the end of this one.
                run_quick_check(&self.readiness).await;
                let mut result = state.thorough.lock();
                result.findings = findings;
                result.began = result.running_since.take();
            }
            self.last_thorough = began;
        } else if self.last_quick.elapsed() >= QUICK_INTERVAL {
            run_quick_check(&self.readiness).await;
            self.last_quick = Moment::now();
        }
        let _ = timeout(POLL_INTERVAL, state.requested.notified()).await;
        Next::Now
    }
}

impl Schedule {
    fn is_thorough_check_due(&self) -> bool {
        let result = self.readiness.health.restart.thorough.lock();
        let is_requested = result.requests.iter().any(|(_, asked)| result.began < Some(*asked));
        let interval = if result.findings.is_empty() { THOROUGH_INTERVAL } else { RETRY_INTERVAL };
        is_requested || self.last_thorough.elapsed() >= interval
    }
}

/// The check goes on if the caller stops waiting. Only one runs at a time, because a disk may hang.
pub(super) async fn run_quick_check(readiness: &Arc<Readiness>) {
    let turn = readiness.health.restart.quick.turn.clone().lock_owned().await;
    let readiness = readiness.clone();
    let running = spawn_for_request(async move {
        let RestartState { check, quick, .. } = &readiness.health.restart;
        let Some(check) = check.get() else { return };
        quick.result().running_since.get_or_insert_with(Instant::now);
        let findings = check.quick().await;
        let mut result = quick.result();
        result.findings = Some(findings);
        result.running_since = None;
        drop(turn);
    });
    // A run that has failed stays noted as running.
    let _ = running.await;
}

/// Starts a thorough check, unless an earlier call with this id has done so. Returns whether that check
/// is still to end. A node that has not started has nothing to check.
pub(super) fn request_thorough_check(readiness: &Readiness, request_id: u64) -> bool {
    let state = &readiness.health.restart;
    if state.check.get().is_none() || readiness.is_draining() || is_overdue(readiness) {
        return false;
    }
    let mut result = state.thorough.lock();
    if let Some((_, asked)) = result.requests.iter().find(|(id, _)| *id == request_id) {
        return result.began < Some(*asked);
    }
    if result.requests.len() == MAX_REMEMBERED_REQUESTS {
        result.requests.pop_front();
    }
    result.requests.push_back((request_id, Instant::now()));
    state.requested.notify_one();
    true
}

/// Whether the thorough check seems to hang.
pub(super) fn is_overdue(readiness: &Readiness) -> bool {
    let running_since = readiness.health.restart.thorough.lock().running_since;
    running_since.is_some_and(|since| since.elapsed() >= MAX_THOROUGH_TIME)
}

/// Returns the last findings of both checks. If both have found the same, the quick one counts.
pub(super) fn findings(readiness: &Readiness) -> Vec<Finding> {
    let state = &readiness.health.restart;
    let mut found = state.quick.result().findings.clone().unwrap_or_default();
    for finding in &state.thorough.lock().findings {
        let is_same = |known: &Finding| {
            known.condition == finding.condition && known.subject == finding.subject
        };
        if !found.iter().any(is_same) {
            found.push(finding.clone());
        }
    }
    found
}
