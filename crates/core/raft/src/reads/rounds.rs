//! Batches concurrent barrier requests. Each round confirms the leader's read index once.
//!
//! ```text
//! request ─► waits for the next round ─► round: one confirmation ─► the same result for all
//! ```
//!
//! A request joins only a round that starts after it arrived. One round serves all waiting
//! requests, so the cost of a confirmation does not grow with the load. On a busy node, a round also
//! [waits briefly](crate::reads::round_pacing) for more requests.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::requests::Unavailable;
use crate::traits::Clock;

/// The delay between two attempts while there is no leader.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How long one attempt may take, besides `Round::network_time`.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(250);
/// How long one attempt may take after there has been no leader for `RoundRunner::leader_wait`.
const SHORT_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(60);

type ResultSender<P> = oneshot::Sender<Result<P, Unavailable>>;

/// The queue of requests that wait for the next round.
pub(crate) struct RoundQueue<P> {
    state: Mutex<QueueState<P>>,
    /// Is notified when the queue reaches its `wanted_len`.
    waiters_arrived: Notify,
    last_success_started_at: Mutex<Option<Instant>>,
}

struct QueueState<P> {
    waiters: Vec<Waiter<P>>,
    /// The number of waiters for which the runner is woken.
    wanted_len: usize,
    is_closed: bool,
}

struct Waiter<P> {
    deadline: Instant,
    result_tx: ResultSender<P>,
}

impl<P> RoundQueue<P> {
    pub(crate) fn new() -> Self {
        Self {
            state: Mutex::new(QueueState { waiters: Vec::new(), wanted_len: 1, is_closed: false }),
            waiters_arrived: Notify::new(),
            last_success_started_at: Mutex::new(None),
        }
    }

    fn lock(&self) -> MutexGuard<'_, QueueState<P>> {
        self.state.lock()
    }

    /// Waits for a round that starts after this call, and returns its read index or View.
    pub(crate) async fn wait_for_round(&self, deadline: Instant) -> Result<P, Unavailable> {
        let (result_tx, answered) = oneshot::channel();
        let has_wanted_len = {
            let mut state = self.lock();
            if state.is_closed {
                return Err(Unavailable::Stopped);
            }
            state.waiters.push(Waiter { deadline, result_tx });
            state.waiters.len() == state.wanted_len
        };
        if has_wanted_len {
            self.waiters_arrived.notify_one();
        }
        match timeout_at(deadline, answered).await {
            Ok(Ok(result)) => result,
            // The sender was dropped. Before the deadline, that means that the node is stopping.
            // After it, the runner discarded this expired waiter just before the timeout fired.
            Ok(Err(_)) if Instant::now() < deadline => Err(Unavailable::Stopped),
            Ok(Err(_)) | Err(_) => Err(Unavailable::Timeout),
        }
    }

    /// Returns how long ago the last successful round began.
    pub(crate) fn confirmation_age(&self, clock: &dyn Clock) -> Option<Duration> {
        let began = *self.last_success_started_at.lock();
        Some(clock.boottime().saturating_duration_since(began?))
    }

    /// Fails all current and future waiters.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        state.waiters.clear();
    }

    fn take_waiters(&self) -> Vec<Waiter<P>> {
        std::mem::take(&mut self.lock().waiters)
    }

    /// Tells a round that gathers requests to wait for one caller less. If the round did not count on
    /// that caller, it only begins a little early.
    pub(crate) fn expect_one_less(&self) {
        let mut state = self.lock();
        if state.wanted_len > 1 {
            state.wanted_len -= 1;
            if state.waiters.len() == state.wanted_len {
                self.waiters_arrived.notify_one();
            }
        }
    }

    /// Waits until the queue has its `wanted_len`, but no longer than `limit`.
    async fn gather(&self, limit: Duration) {
        let is_filled = || {
            let state = self.lock();
            state.waiters.len() >= state.wanted_len
        };
        let filled = async {
            while !is_filled() {
                self.waiters_arrived.notified().await;
            }
        };
        let _ = timeout(limit, filled).await;
        self.lock().wanted_len = 1;
    }

    fn len(&self) -> usize {
        self.lock().waiters.len()
    }

    fn record_confirmed(&self, began: Instant) {
        *self.last_success_started_at.lock() = Some(began);
    }
}

/// The work of one round: confirming the read index with the leader or with a quorum.
#[async_trait::async_trait]
pub(crate) trait Round: Send + Sync + 'static {
    /// The result that a round returns to all its waiters.
    type Output: Clone + Send + 'static;

    /// Returns a read index or View that includes everything acknowledged before this call. The
    /// leader or quorum must reply by `attempt`. This node must apply the index by `latest`.
    async fn confirm(&self, attempt: Instant, latest: Instant)
    -> Result<Self::Output, Unavailable>;

    /// Returns how long the messages of one attempt may be under way.
    fn network_time(&self) -> Duration;

    /// Returns how much longer than `RoundRunner::leader_wait` requests wait for a leader at present.
    fn extra_leader_wait(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns how long the next round may wait until so many requests are there.
    fn wait_for(&self, _requests: usize) -> Option<Duration> {
        None
    }

    /// Waits until the leader may have changed, and returns whether a leader is known. Returns
    /// `None` if the node has stopped.
    async fn leader_changed(&mut self) -> Option<bool>;
}

/// Runs one round after the other.
pub(crate) struct RoundRunner<C: Round> {
    queue: Arc<RoundQueue<C::Output>>,
    round: C,
    clock: Arc<dyn Clock>,
    /// How long requests wait for a leader. Once there has been none for this long, they fail fast.
    leader_wait: Duration,
    leaderless_since: Option<Instant>,
    leader_known: bool,
}

impl<C: Round> RoundRunner<C> {
    pub(crate) fn new(
        queue: Arc<RoundQueue<C::Output>>,
        round: C,
        clock: Arc<dyn Clock>,
        leader_wait: Duration,
    ) -> Self {
        Self { queue, round, clock, leader_wait, leaderless_since: None, leader_known: false }
    }

    pub(crate) async fn run(mut self) {
        loop {
            tokio::select! {
                biased;
                () = self.queue.waiters_arrived.notified() => self.run_rounds().await,
                leader = self.round.leader_changed() => match leader {
                    Some(known) => self.on_leader_change(known),
                    None => return self.queue.close(),
                }
            }
        }
    }

    /// Runs rounds until no request is waiting.
    async fn run_rounds(&mut self) {
        let mut joined: Vec<Waiter<C::Output>> = Vec::new();
        loop {
            // Let the requests that are ready join: a round costs more than a request.
            tokio::task::yield_now().await;
            // All these waiters arrived before the next round starts.
            joined.extend(self.queue.take_waiters());
            let (now, began) = (self.clock.monotonic(), self.clock.boottime());
            joined.retain(|waiter| waiter.deadline > now && !waiter.result_tx.is_closed());
            let Some(latest) = joined.iter().map(|waiter| waiter.deadline).max() else { return };
            metrics::counter!("keystead_raft_barrier_rounds_total").increment(1);
            let limit =
                if self.leader_wait_expired() { SHORT_ATTEMPT_TIMEOUT } else { ATTEMPT_TIMEOUT };
            let attempt = latest.min(now + limit + self.round.network_time());
            let result = self.round.confirm(attempt, latest).await;
            match &result {
                Ok(_) => {
                    self.update_leader_wait(true);
                    self.queue.record_confirmed(began);
                }
                Err(Unavailable::NoLeader) => self.update_leader_wait(false),
                Err(_) => {}
            }
            if matches!(result, Err(Unavailable::NoLeader)) && !self.leader_wait_expired() {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            let requests = joined.len() + self.queue.len();
            // The clients that are being answered will most likely call again.
            let gathering_time = self.round.wait_for(requests).filter(|_| result.is_ok());
            if gathering_time.is_some() {
                self.queue.lock().wanted_len = requests;
            }
            for waiter in joined.drain(..) {
                // Sending fails only if the request has timed out or was cancelled.
                let _ = waiter.result_tx.send(result.clone());
            }
            if let Some(limit) = gathering_time {
                self.queue.gather(limit).await;
            }
        }
    }

    /// Records whether a leader is known. Only a change from unknown to known resets the wait for a
    /// leader. A leader that was known before may have lost its quorum, which only a round reveals.
    fn on_leader_change(&mut self, known: bool) {
        if !known || !self.leader_known {
            self.update_leader_wait(known);
        }
        self.leader_known = known;
    }

    fn update_leader_wait(&mut self, known: bool) {
        if known {
            self.leaderless_since = None;
        } else {
            self.leaderless_since.get_or_insert_with(|| self.clock.monotonic());
        }
    }

    fn leader_wait_expired(&self) -> bool {
        let now = self.clock.monotonic();
        self.leaderless_since.is_some_and(|since| {
            now.saturating_duration_since(since)
                >= self.leader_wait + self.round.extra_leader_wait()
        })
    }
}

#[cfg(test)]
mod tests;
