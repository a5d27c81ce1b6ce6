//! Tries the next node when a node fails or is slow, for clients that run for long and only read.

use std::fmt::Display;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use keystead_api::ErrorCode;
use tokio::time::{Instant, sleep_until};

use crate::transport::{ServiceError, has_rejected_credentials};

/// The delay before a hedged request to the next node. The earlier attempt keeps running.
pub(crate) const HEDGE_DELAY: Duration = Duration::from_millis(400);
/// The attempts of one call that may run at once, unless there are more nodes. One URL gets several,
/// because it may be that of a load balancer. Without a bound, slow nodes would get ever more load.
const MAX_RUNNING: usize = 3;
/// The pause after a failure, once all nodes have been tried.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub struct Failover<Node> {
    nodes: Vec<Node>,
    /// The index in `nodes` of the node that last succeeded. The next call tries that node first.
    preferred_index: AtomicUsize,
    hedge_delay: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The error is permanent, so that trying another node is pointless.
    #[error("{code}: {message}")]
    Refused { code: ErrorCode, message: String },
    /// No node has answered by the deadline. The text has the last failure of each.
    #[error("{0}")]
    Unavailable(String),
}

impl<Node: Display> Failover<Node> {
    /// `nodes` must not be empty.
    pub fn new(nodes: Vec<Node>) -> Self {
        Self { nodes, preferred_index: AtomicUsize::new(0), hedge_delay: HEDGE_DELAY }
    }

    pub fn with_hedge_delay(self, hedge_delay: Duration) -> Self {
        Self { hedge_delay, ..self }
    }

    pub(crate) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the node that the next call tries first.
    pub(crate) fn preferred(&self) -> &Node {
        &self.nodes[self.preferred_index.load(Ordering::Relaxed)]
    }

    /// Calls a read-only operation, and retries until success, a permanent error or the deadline.
    pub async fn call<'a, Output, Attempt: Future<Output = anyhow::Result<Output>>>(
        &'a self,
        deadline: Instant,
        call_node: impl Fn(&'a Node) -> Attempt,
    ) -> Result<Output, CallError> {
        let (first, count) = (self.preferred_index.load(Ordering::Relaxed), self.nodes.len());
        let attempt = |at: usize| {
            let calling = call_node(&self.nodes[at]);
            async move { (at, calling.await) }
        };
        let mut failures = vec!["no answer in time".to_owned(); count];
        let (mut running, mut started, mut next) = (FuturesUnordered::new(), 0, Instant::now());
        let (mut running_at, mut has_rejected) = (vec![0; count], vec![false; count]);
        loop {
            let (at, result) = tokio::select! {
                biased;
                Some(ended) = running.next() => ended,
                () = sleep_until(deadline) => return Err(self.unavailable(&failures)),
                () = wait_until(next) => {
                    let has_room =
                        |turn: &usize| running_at[(first + turn) % count] < MAX_RUNNING.div_ceil(count);
                    if let Some(turn) = (started..started + count).find(has_room) {
                        let at = (first + turn) % count;
                        running.push(attempt(at));
                        (running_at[at], started) = (running_at[at] + 1, turn + 1);
                    }
                    next = Instant::now() + self.hedge_delay;
                    continue;
                }
            };
            running_at[at] -= 1;
            let error = match result {
                Ok(output) => {
                    self.preferred_index.store(at, Ordering::Relaxed);
                    return Ok(output);
                }
                Err(error) => error,
            };
            // A node whose clock is wrong rejects credentials that the others accept.
            has_rejected[at] = has_rejected_credentials(&error);
            let is_conclusive = !has_rejected[at] || has_rejected.iter().all(|it| *it);
            if let Some(refusal) = permanent_error(&error).filter(|_| is_conclusive) {
                self.preferred_index.store(at, Ordering::Relaxed);
                return Err(refusal);
            }
            failures[at] = format!("{error:#}");
            // While other nodes hang, a round consists of only the one that fails.
            let has_tried_all = started % count == 0 || (started > count && !running.is_empty());
            next = Instant::now() + if has_tried_all { RETRY_PAUSE } else { Duration::ZERO };
        }
    }

    fn unavailable(&self, failures: &[String]) -> CallError {
        let each = self.nodes.iter().zip(failures).map(|(node, failure)| match node.to_string() {
            node if failure.contains(&node) => failure.clone(),
            node => format!("{node}: {failure}"),
        });
        CallError::Unavailable(each.collect::<Vec<_>>().join("; "))
    }
}

/// Returns at once if the time has passed. Tokio's timer would still wait for its next tick, and so delay
/// every call by a millisecond.
async fn wait_until(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}

fn permanent_error(error: &anyhow::Error) -> Option<CallError> {
    let ServiceError { code, message, .. } = error.downcast_ref()?;
    let code = *ErrorCode::ALL.iter().find(|known| known.as_str() == code && !known.retryable())?;
    let message = if message.is_empty() { code.description() } else { message };
    Some(CallError::Refused { code, message: message.to_owned() })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    /// Returns the nodes that one call tries in ten seconds, if no node answers.
    async fn attempts(nodes: &[&'static str]) -> Vec<&'static str> {
        let (failover, tried) = (Failover::new(nodes.to_vec()), RefCell::new(Vec::new()));
        let call = async |node: &&'static str| -> anyhow::Result<()> {
            tried.borrow_mut().push(*node);
            anyhow::ensure!(*node != "refuses", "connection refused");
            std::future::pending().await
        };
        let result = failover.call(Instant::now() + Duration::from_secs(10), call).await;
        assert!(matches!(result, Err(CallError::Unavailable(_))));
        tried.take()
    }

    #[tokio::test(start_paused = true)]
    async fn nodes_that_hang_get_few_attempts_and_one_that_fails_is_tried_again() {
        assert_eq!(attempts(&["hangs"]).await.len(), MAX_RUNNING);
        let tried = attempts(&["hangs", "refuses", "hangs too"]).await;
        let again = tried.iter().filter(|node| **node == "refuses").count();
        assert_eq!(tried.len() - again, 2);
        assert!((20..=50).contains(&again), "{again}");
    }

    #[tokio::test(start_paused = true)]
    async fn credentials_are_wrong_only_if_all_nodes_say_so() {
        let call = async |node: &&'static str| match *node {
            "healthy" => Ok(()),
            _ => Err(ServiceError::refusal("InvalidSignatureException".into(), "".into()).into()),
        };
        let deadline = Instant::now() + Duration::from_secs(10);
        assert!(Failover::new(vec!["skewed", "healthy"]).call(deadline, call).await.is_ok());
        let result = Failover::new(vec!["skewed", "skewed"]).call(deadline, call).await;
        assert!(matches!(result, Err(CallError::Refused { .. })));
    }
}
