//! Tests the rounds of the barrier with scripted results.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

use keystead_types::UnixMillis;
use tokio::sync::mpsc;

use super::*;
use crate::traits::SystemClock;

const LEADER_WAIT: Duration = Duration::from_millis(500);
/// After a round of so many requests, the next one may wait.
const BUSY_REQUESTS: usize = 8;
const BUSY_WAIT: Duration = Duration::from_millis(2);

type RoundResult = Result<u64, Unavailable>;

/// A `Round` whose results the test supplies one by one.
struct ScriptedRound {
    started_tx: mpsc::UnboundedSender<oneshot::Sender<RoundResult>>,
    leader_changes: mpsc::UnboundedReceiver<bool>,
}

#[async_trait::async_trait]
impl Round for ScriptedRound {
    type Output = u64;

    async fn confirm(&self, _attempt: Instant, _latest: Instant) -> RoundResult {
        let (end, ended) = oneshot::channel();
        self.started_tx.send(end).unwrap();
        ended.await.unwrap()
    }

    fn network_time(&self) -> Duration {
        Duration::ZERO
    }

    fn wait_for(&self, requests: usize) -> Option<Duration> {
        (requests == BUSY_REQUESTS).then_some(BUSY_WAIT)
    }

    async fn leader_changed(&mut self) -> Option<bool> {
        match self.leader_changes.recv().await {
            Some(known) => Some(known),
            None => std::future::pending().await,
        }
    }
}

type Fixture = (Arc<RoundQueue<u64>>, mpsc::UnboundedReceiver<oneshot::Sender<RoundResult>>);

fn start() -> Fixture {
    start_with_leader_changes(mpsc::unbounded_channel().1)
}

fn start_with_leader_changes(leader: mpsc::UnboundedReceiver<bool>) -> Fixture {
    let barrier = Arc::new(RoundQueue::new());
    let (started_tx, rounds) = mpsc::unbounded_channel();
    let clock = Arc::new(SystemClock);
    let script = ScriptedRound { started_tx, leader_changes: leader };
    tokio::spawn(RoundRunner::new(Arc::clone(&barrier), script, clock, LEADER_WAIT).run());
    (barrier, rounds)
}

fn wait_for_round(barrier: &Arc<RoundQueue<u64>>) -> tokio::task::JoinHandle<RoundResult> {
    let barrier = Arc::clone(barrier);
    tokio::spawn(
        async move { barrier.wait_for_round(Instant::now() + Duration::from_secs(60)).await },
    )
}

async fn settle() {
    for _ in 0..50 {
        tokio::task::yield_now().await;
    }
}

/// A clock for which the test sets how many seconds the machine has been suspended.
#[derive(Debug, Default)]
struct SuspendedClock(AtomicU64);

impl Clock for SuspendedClock {
    fn unix_millis(&self) -> UnixMillis {
        SystemClock.unix_millis()
    }

    fn time_suspended(&self) -> Duration {
        Duration::from_secs(self.0.load(Ordering::Relaxed))
    }
}

#[test]
fn confirmation_age_includes_suspended_time() {
    let (queue, laptop) = (RoundQueue::<u64>::new(), SuspendedClock::default());
    assert_eq!(queue.confirmation_age(&laptop), None);
    queue.record_confirmed(laptop.boottime());
    assert!(queue.confirmation_age(&laptop).unwrap() < Duration::from_secs(60));
    laptop.0.store(60, Ordering::Relaxed);
    assert!(queue.confirmation_age(&laptop).unwrap() >= Duration::from_secs(60));
}

#[tokio::test]
async fn late_requests_wait_for_the_next_round() {
    let (barrier, mut rounds) = start();
    let first = wait_for_round(&barrier);
    let end_first = rounds.recv().await.unwrap();
    let late: VecDeque<_> = (0..10).map(|_| wait_for_round(&barrier)).collect();
    settle().await;
    end_first.send(Ok(1)).unwrap();
    assert_eq!(first.await.unwrap().unwrap(), 1);
    settle().await;
    assert!(late.iter().all(|request| !request.is_finished()));
    // One more round serves all requests that arrived during the first.
    let end_second = rounds.recv().await.unwrap();
    end_second.send(Ok(2)).unwrap();
    for request in late {
        assert_eq!(request.await.unwrap().unwrap(), 2);
    }
    assert!(rounds.try_recv().is_err());
}

async fn run_busy_round((barrier, rounds): &mut Fixture) {
    let requests = Vec::from_iter((0..BUSY_REQUESTS).map(|_| wait_for_round(barrier)));
    rounds.recv().await.unwrap().send(Ok(1)).unwrap();
    for request in requests {
        request.await.unwrap().unwrap();
    }
}

/// Returns how long one more request waits for the start of its round.
async fn delay_of_next_round((barrier, rounds): &mut Fixture) -> Duration {
    let (began, request) = (Instant::now(), wait_for_round(barrier));
    rounds.recv().await.unwrap().send(Ok(2)).unwrap();
    assert_eq!(request.await.unwrap().unwrap(), 2);
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn after_a_busy_round_the_next_waits_until_as_many_requests_are_back() {
    let mut fixture = start();
    run_busy_round(&mut fixture).await;
    let (barrier, rounds) = &mut fixture;
    let began = Instant::now();
    let mut requests = Vec::from_iter((1..BUSY_REQUESTS).map(|_| wait_for_round(barrier)));
    settle().await;
    assert!(rounds.try_recv().is_err());
    requests.push(wait_for_round(barrier));
    rounds.recv().await.unwrap().send(Ok(2)).unwrap();
    for request in requests {
        assert_eq!(request.await.unwrap().unwrap(), 2);
    }
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn wait_for_requests_that_do_not_come_is_short_and_happens_once() {
    let mut fixture = start();
    run_busy_round(&mut fixture).await;
    assert_eq!(delay_of_next_round(&mut fixture).await, BUSY_WAIT);
    assert_eq!(delay_of_next_round(&mut fixture).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_round_does_not_wait_for_callers_that_wait_for_their_changes() {
    let mut fixture = start();
    run_busy_round(&mut fixture).await;
    (0..BUSY_REQUESTS).for_each(|_| fixture.0.expect_one_less());
    assert_eq!(delay_of_next_round(&mut fixture).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_round_begins_when_the_last_missing_caller_turns_to_a_change() {
    let mut fixture = start();
    run_busy_round(&mut fixture).await;
    let (barrier, rounds) = &mut fixture;
    let began = Instant::now();
    let _requests = Vec::from_iter((1..BUSY_REQUESTS).map(|_| wait_for_round(barrier)));
    settle().await;
    assert!(rounds.try_recv().is_err());
    barrier.expect_one_less();
    let _round = rounds.recv().await.unwrap();
    assert_eq!(began.elapsed(), Duration::ZERO);
}

#[tokio::test]
async fn requests_fail_after_the_leader_wait_expires() {
    let (barrier, mut rounds) = start();
    let patient = wait_for_round(&barrier);
    rounds.recv().await.unwrap().send(Err(Unavailable::NoLeader)).unwrap();
    rounds.recv().await.unwrap().send(Ok(1)).unwrap();
    assert!(patient.await.unwrap().is_ok());

    let request = wait_for_round(&barrier);
    let began = Instant::now();
    while !request.is_finished() {
        tokio::select! {
            biased;
            round = rounds.recv() => {
                round.unwrap().send(Err(Unavailable::NoLeader)).unwrap();
            }
            () = tokio::time::sleep(Duration::from_millis(50)) => {}
        }
    }
    assert_eq!(request.await.unwrap().unwrap_err(), Unavailable::NoLeader);
    assert!(began.elapsed() > LEADER_WAIT / 2);
    // From now on, requests fail without waiting.
    let (next, began) = (wait_for_round(&barrier), Instant::now());
    rounds.recv().await.unwrap().send(Err(Unavailable::NoLeader)).unwrap();
    assert_eq!(next.await.unwrap().unwrap_err(), Unavailable::NoLeader);
    assert!(began.elapsed() < RETRY_DELAY);
}

#[tokio::test]
async fn only_a_newly_known_leader_resets_the_leader_wait() {
    let (changes, leader) = mpsc::unbounded_channel();
    let (barrier, mut rounds) = start_with_leader_changes(leader);
    changes.send(false).unwrap();
    settle().await;
    tokio::time::sleep(LEADER_WAIT).await;
    changes.send(true).unwrap();
    settle().await;
    // The wait expired while no request was queued. The new leader resets it for this request.
    let patient = wait_for_round(&barrier);
    rounds.recv().await.unwrap().send(Err(Unavailable::NoLeader)).unwrap();
    rounds.recv().await.unwrap().send(Ok(1)).unwrap();
    assert!(patient.await.unwrap().is_ok());

    // Reporting the same leader again says nothing about its quorum, so the wait is not reset.
    changes.send(true).unwrap();
    let request = wait_for_round(&barrier);
    tokio::spawn(async move {
        while let Some(round) = rounds.recv().await {
            changes.send(true).unwrap();
            let _ = round.send(Err(Unavailable::NoLeader));
        }
    });
    let ended = timeout(LEADER_WAIT * 4, request).await;
    assert_eq!(ended.unwrap().unwrap().unwrap_err(), Unavailable::NoLeader);
}
