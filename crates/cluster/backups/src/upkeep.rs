//! The periodic work that keeps a series of backups: write one, test it, and only then remove old ones.

use std::io;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Next, Periodic, repeat};
use tokio::time::Instant;

use crate::retention::{Candidate, RetentionRule, Selection};

/// The delay after a first failure. It doubles with each further one.
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(5);
pub(crate) const MAX_RETRY_DELAY: Duration = Duration::from_secs(600);
const POSTPONEMENT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Write,
    Test,
    Remove,
}

pub(crate) enum Writing {
    Done,
    NotDue,
    /// A backup is due, but the state for it is not at hand yet.
    Waiting,
}

pub(crate) enum Removal {
    Done,
    /// Some files must stay for now.
    Postponed,
}

/// Backups of one kind in one place: scheduled backups, their copies, or the bases of an archive.
pub(crate) trait Series: Send {
    type Name: Send;

    fn rule(&self) -> RetentionRule;

    fn write_if_due(&mut self) -> impl Future<Output = io::Result<Writing>> + Send;

    fn is_test_due(&self, has_untested_backup: bool) -> bool {
        has_untested_backup
    }

    /// Tests the backup that was written last.
    fn test(&mut self) -> impl Future<Output = io::Result<()>> + Send;

    /// Lists the backups that retention counts, the newest first.
    fn candidates(&mut self)
    -> impl Future<Output = io::Result<Vec<Candidate<Self::Name>>>> + Send;

    fn remove(
        &mut self,
        selection: Selection<Self::Name>,
    ) -> impl Future<Output = io::Result<Removal>> + Send;

    /// Shows the result of a step in the log, the status and the metrics.
    fn report(&mut self, step: Step, failure: Option<&io::Error>);

    /// Waits until something may be due.
    fn pause(&mut self) -> impl Future<Output = ()> + Send;
}

/// Keeps a series whose backups are due once in `interval`, for ever.
pub(crate) fn keep<'a>(series: impl Series + 'a, interval: Duration) -> BoxFuture<'a, ()> {
    repeat(Upkeep {
        series,
        writing: Retry::new(FIRST_RETRY_DELAY, interval),
        // A test is expensive, and its failure should last long enough for an alert.
        testing: Retry::new(MAX_RETRY_DELAY, interval),
        removing: Retry::new(FIRST_RETRY_DELAY, interval),
        needs_test: false,
        needs_removal: false,
    })
}

struct Upkeep<S> {
    series: S,
    writing: Retry,
    testing: Retry,
    removing: Retry,
    needs_test: bool,
    needs_removal: bool,
}

impl<S: Series> Periodic for Upkeep<S> {
    async fn run_once(&mut self) -> Next {
        let Self { series, writing, testing, removing, needs_test, needs_removal } = self;
        if writing.is_allowed() {
            let result = series.write_if_due().await;
            if !matches!(result, Ok(Writing::Waiting)) {
                writing.note(result.is_ok());
                series.report(Step::Write, result.as_ref().err());
            }
            if matches!(result, Ok(Writing::Done)) {
                *needs_test = true;
                *needs_removal = false;
            }
        }
        if testing.is_allowed() && series.is_test_due(*needs_test) {
            let result = series.test().await;
            testing.note(result.is_ok());
            series.report(Step::Test, result.as_ref().err());
            *needs_test = result.is_err();
            // After a failure, the rule lets only backups go that have failed, too.
            *needs_removal = true;
            removing.wait(Duration::ZERO);
        }
        if *needs_removal && removing.is_allowed() {
            let result = remove_expired(series).await;
            removing.note(result.is_ok());
            series.report(Step::Remove, result.as_ref().err());
            match result {
                Ok(Removal::Done) => *needs_removal = false,
                Ok(Removal::Postponed) => removing.wait(POSTPONEMENT),
                Err(_) => {}
            }
        }
        series.pause().await;
        Next::Now
    }
}

async fn remove_expired(series: &mut impl Series) -> io::Result<Removal> {
    let candidates = series.candidates().await?;
    let selection = series.rule().select(candidates);
    series.remove(selection).await
}

/// When a step may run again.
struct Retry {
    first_delay: Duration,
    max_delay: Duration,
    next_delay: Duration,
    allowed_at: Instant,
}

impl Retry {
    fn new(first_delay: Duration, interval: Duration) -> Self {
        let max_delay = interval.min(MAX_RETRY_DELAY);
        Self { first_delay, max_delay, next_delay: first_delay, allowed_at: Instant::now() }
    }

    fn is_allowed(&self) -> bool {
        self.allowed_at <= Instant::now()
    }

    fn note(&mut self, has_succeeded: bool) {
        if has_succeeded {
            self.next_delay = self.first_delay;
        } else {
            self.wait(self.next_delay);
            self.next_delay = self.max_delay.min(self.next_delay * 2);
        }
    }

    fn wait(&mut self, delay: Duration) {
        self.allowed_at = Instant::now() + delay.min(self.max_delay);
    }
}
