//! Compares the join secret in the node's file with those of the running members.
//!
//! The node greets each member as a new node would. Both sides prove the secret for that one
//! connection, so no digest of it is sent or stored.

use std::time::{Duration, Instant};

use futures::future::join_all;
use keystead_health::{Condition, Finding, Severity};
use keystead_raft::Node;
use keystead_raft::peer::join::{JoinRequestError, JoinSecret, greet};
use parking_lot::Mutex;

use super::next_config::NextStart;

/// A member logs each wrong proof, so even a result that may change is kept for this long.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct JoinSecretCheck {
    at_start: Option<JoinSecret>,
    last: Mutex<Option<Comparison>>,
}

#[derive(Clone)]
struct Comparison {
    secret: JoinSecret,
    made_at: Instant,
    accepting: usize,
    rejecting: Vec<String>,
}

impl JoinSecretCheck {
    pub(super) fn new(at_start: Option<JoinSecret>) -> Self {
        Self { at_start, last: Mutex::new(None) }
    }

    pub(super) fn forget_result(&self) {
        *self.last.lock() = None;
    }

    pub(super) async fn compare(&self, node: &Node, next: &NextStart) -> Option<Finding> {
        let secret = next.join_secret.as_ref()?;
        // Members that have joined with tokens may never have had a common secret.
        let has_changed = self.at_start.as_ref() != Some(secret);
        let last = self.last.lock().clone();
        let comparison = match last.filter(|last| last.is_current(secret, has_changed)) {
            Some(last) => last,
            None => Comparison::make(node, secret).await,
        };
        *self.last.lock() = Some(comparison.clone());
        let severity = if has_changed { Severity::Warning } else { Severity::Advice };
        if comparison.is_outvoted() {
            return Some(comparison.describe().with_severity(severity));
        }
        (has_changed && self.at_start.is_some()).then(describe_earlier_secret)
    }
}

fn describe_earlier_secret() -> Finding {
    let cause =
        "The file has a new join secret, but this node still admits nodes with the earlier one.";
    let next = "Restart this node. Restart only one member at a time.";
    Finding::new(Condition::JoinSecretDiffers, cause, next)
}

impl Comparison {
    async fn make(node: &Node, secret: &JoinSecret) -> Self {
        let mut others = node.members();
        others.retain(|member| member.id != node.id());
        let answers =
            join_all(others.iter().map(|other| greet(&other.member.address, secret))).await;
        let accepting = answers.iter().filter(|answer| answer.is_ok()).count();
        let mut rejecting = Vec::new();
        for (other, answer) in others.into_iter().zip(answers) {
            if matches!(answer, Err(JoinRequestError::SecretMismatch)) {
                rejecting.push(other.member.name);
            }
        }
        Self { secret: secret.clone(), made_at: Instant::now(), accepting, rejecting }
    }

    /// Health reports a member that does not answer in another way.
    fn is_outvoted(&self) -> bool {
        self.rejecting.len() > self.accepting
    }

    fn is_current(&self, secret: &JoinSecret, has_changed: bool) -> bool {
        let is_settled = !has_changed || (self.accepting > 0 && !self.is_outvoted());
        self.secret == *secret && (is_settled || self.made_at.elapsed() < RETRY_INTERVAL)
    }

    fn describe(&self) -> Finding {
        let cause = format!(
            "These members have another join secret than this node's file, or none: {}. The node \
             could not heal or join again through them.",
            self.rejecting.join(", ")
        );
        let next = "Give all members the same file in cluster.join_secret. Restart those that have \
                    started with another secret, one at a time. Then run `keystead health \
                    --check-now`.";
        Finding::new(Condition::JoinSecretDiffers, cause, next)
    }
}
