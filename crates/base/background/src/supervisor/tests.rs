//! The tests share the list of running tasks, so each names its own subject.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::*;
use crate::spawn_blocking;

/// Each test has a paused clock of its own, by which it would misjudge the tasks of another.
static ALONE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

const MINUTE: Duration = Duration::from_secs(60);
const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

fn fault_with(subject: &str) -> Option<FaultKind> {
    let label = format!("({subject})");
    task_faults().into_iter().find(|fault| fault.task.ends_with(&label)).map(|fault| fault.kind)
}

#[tokio::test(start_paused = true)]
async fn the_pause_before_a_restart_doubles_up_to_a_minute() {
    let _alone = ALONE.lock().await;
    let starts = Arc::new(Mutex::new(Vec::new()));
    let _job = Job::DueWork.for_subject("pauses").spawn(starts.clone(), |starts| async move {
        starts.lock().push(Instant::now());
        panic!("for the test");
    });
    sleep(4 * MINUTE).await;
    let pauses: Vec<_> = starts.lock().windows(2).map(|two| (two[1] - two[0]).as_secs()).collect();
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
    assert!(matches!(fault_with("pauses"), Some(FaultKind::Failed { count: 9, .. })));
}

#[tokio::test(start_paused = true)]
async fn a_job_recovers_after_ten_minutes_and_its_count_begins_again() {
    let _alone = ALONE.lock().await;
    let fail = Arc::new(Notify::new());
    let _job = Job::AuditReopening.for_subject("recovery").spawn(fail.clone(), |fail| async move {
        fail.notified().await;
        panic!("for the test");
    });
    for _ in 0..2 {
        sleep(MINUTE).await;
        assert_eq!(fault_with("recovery"), None);
        fail.notify_one();
        sleep(9 * MINUTE + MINUTE / 2).await;
        assert!(matches!(fault_with("recovery"), Some(FaultKind::Failed { count: 1, .. })));
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_endless_job_fails_by_returning() {
    let _alone = ALONE.lock().await;
    let endless = Job::AuditReopening.for_subject("endless").spawn((), |()| async {});
    let finite = Job::GatewayProbe.for_subject("finite").spawn((), |()| async {});
    sleep(MINUTE).await;
    assert!(!endless.is_finished() && fault_with("endless").is_some());
    assert!(finite.is_finished() && fault_with("finite").is_none());

    drop(endless);
    sleep(MINUTE).await;
    assert_eq!(fault_with("endless"), None, "a cancelled job has no faults");
}

#[tokio::test(start_paused = true)]
async fn a_job_that_fails_once_and_then_finishes_is_still_reported() {
    let _alone = ALONE.lock().await;
    let mut calls = 0;
    let start = || {
        calls += 1;
        assert!(calls > 1, "for the test");
        async {}
    };
    Job::GatewayProbe.for_subject("start").run(start).await;
    assert_eq!(calls, 2);
    assert!(matches!(fault_with("start"), Some(FaultKind::Failed { count: 1, .. })));
    sleep(11 * MINUTE).await;
    assert_eq!(fault_with("start"), None);
}

#[tokio::test(start_paused = true)]
async fn the_failure_of_an_inner_job_leaves_its_neighbour_and_its_parent_alone() {
    let _alone = ALONE.lock().await;
    let _parent = Job::Archive.for_subject("parent").spawn((), |()| async {
        tokio::join!(
            Job::ArchiveWriter.for_subject("writer").run(|| async { panic!("for the test") }),
            Job::ArchiveSurvey.for_subject("neighbour").run(|| every(MINUTE, || async {})),
        );
    });
    sleep(20 * MINUTE).await;
    assert!(fault_with("writer").is_some());
    assert_eq!([fault_with("parent"), fault_with("neighbour")], [None, None]);
}

#[tokio::test(start_paused = true)]
async fn a_run_that_hangs_is_late_until_it_ends() {
    let _alone = ALONE.lock().await;
    let go_on = Arc::new(Notify::new());
    let _job = Job::DueWork.for_subject("hang").spawn(go_on.clone(), |go_on| async move {
        every(MINUTE, || go_on.notified()).await;
    });
    sleep(4 * MINUTE).await;
    assert_eq!(fault_with("hang"), None);
    sleep(2 * MINUTE).await;
    assert_eq!(fault_with("hang"), Some(FaultKind::Late { last_run_ago: 6 * MINUTE }));
    go_on.notify_one();
    sleep(MINUTE).await;
    assert_eq!(fault_with("hang"), None);
}

#[tokio::test(start_paused = true)]
async fn a_long_pause_is_not_late() {
    let _alone = ALONE.lock().await;
    let _job = Job::DueWork.for_subject("pause").spawn((), |()| every(YEAR, || async {}));
    sleep(YEAR / 2).await;
    assert_eq!(fault_with("pause"), None);
}

#[tokio::test(start_paused = true)]
async fn an_idle_wait_is_not_late_but_a_hang_after_it_is() {
    let _alone = ALONE.lock().await;
    let _job = Job::DueWork.for_subject("idle").spawn((), |()| {
        every(MINUTE, || async {
            idle(sleep(YEAR)).await;
            pending::<()>().await;
        })
    });
    sleep(YEAR / 2).await;
    assert_eq!(fault_with("idle"), None);
    sleep(YEAR / 2 + 4 * MINUTE).await;
    assert_eq!(fault_with("idle"), None);
    sleep(2 * MINUTE).await;
    assert!(matches!(fault_with("idle"), Some(FaultKind::Late { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_panic_on_a_blocking_thread_counts_for_the_job_that_ignores_it() {
    let _alone = ALONE.lock().await;
    let _job = Job::GatewayProbe.for_subject("blocking").spawn((), |()| async {
        let _ = spawn_blocking(|| panic!("for the test")).await;
        pending::<()>().await;
    });
    sleep(MINUTE).await;
    assert!(matches!(fault_with("blocking"), Some(FaultKind::Failed { count: 1, .. })));
}

/// The latch of the process is never reset, so one test has all cases.
#[tokio::test]
async fn the_unexpected_end_of_an_essential_task_trips_both_latches() {
    assert_eq!(EssentialTask::ClientListener.run(async { 7 }).await, Ok(7));
    drop(EssentialTask::AdminSocket.spawn(pending()));
    tokio::task::yield_now().await;
    assert_eq!(check_essential_tasks(), Ok(()), "a finite or a cancelled task has not failed");

    let (reports, mut reported) = tokio::sync::mpsc::unbounded_channel();
    let trip_latch = move |failure| reports.send((failure, check_essential_tasks())).unwrap();
    let panicking = || panic!("for the test");
    EssentialTask::LogFlusher.spawn_thread("test", panicking, trip_latch.clone()).unwrap();
    let first = wait_for_task_failure().await;
    assert_eq!(first.to_string(), "the task LogFlusher has panicked");
    assert_eq!(
        reported.recv().await.unwrap(),
        (first, Ok(())),
        "the component's latch comes first"
    );

    let second = EssentialTask::AdminSocket.run(async {}).await.unwrap_err();
    assert_eq!(second.to_string(), "the task AdminSocket has ended unexpectedly");

    let ignoring = async { drop(spawn_blocking(panicking).await) };
    EssentialTask::Snapshots.run_with_latch(ignoring, trip_latch).await.unwrap();
    assert_eq!(reported.try_recv().unwrap().0.to_string(), "the task Snapshots has panicked");
    assert_eq!(check_essential_tasks(), Err(first));
}
