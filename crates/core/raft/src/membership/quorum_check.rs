//! Refuses a change of the voters after which the cluster would have no quorum.
//!
//! A membership takes effect as soon as it is in the log. If too few of its voters are up, the cluster
//! can neither commit it nor take it back. etcd calls this guard the strict reconfiguration check.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use keystead_types::NodeId;
use tokio::time::{sleep, timeout};

use crate::node_core::Core;
use crate::requests::MembershipChangeError;
use crate::traits::ConnectionPurpose;

/// A busy member gets ample time, because a wrong refusal would break a script.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Core {
    /// On the leader, fails unless a majority of `voters` follows it. The error ends with `advice`.
    ///
    /// This asks the voters, because their last heartbeats would hide one that has just stopped.
    pub(crate) async fn ensure_quorum_of(
        &self,
        voters: &BTreeSet<u64>,
        advice: &str,
    ) -> Result<(), MembershipChangeError> {
        let mut answers: FuturesUnordered<_> =
            voters.iter().map(|&id| async move { (id, self.is_followed_by(id).await) }).collect();
        let mut silent = voters.clone();
        while let Some((id, follows)) = answers.next().await {
            if follows {
                silent.remove(&id);
            }
            if 2 * silent.len() < voters.len() {
                return Ok(());
            }
        }
        if !self.is_leader() {
            return Err(MembershipChangeError::NoLeader { leader: None });
        }
        Err(MembershipChangeError::Refused(format!(
            "the cluster would lose its quorum: it would need {} of {} voters, but these are down or \
             behind: {}. {advice}",
            voters.len() / 2 + 1,
            voters.len(),
            self.member_names(silent.into_iter().map(NodeId)),
        )))
    }

    /// Whether a member follows this leader now, and has stored all that the leader has applied.
    pub(crate) async fn is_followed_by(&self, id: u64) -> bool {
        if id == self.node_id.0 {
            return true;
        }
        let membership = self.membership();
        let Some((member, vote)) = membership.membership().get_node(&id).zip(self.log.vote())
        else {
            return false;
        };
        let peer = self.peers.get(NodeId(id), member, ConnectionPurpose::Heartbeat);
        let applied = self.view_publisher.applied_index();
        let following = async {
            let answer = peer.confirm_leadership(vote, ANSWER_TIMEOUT).await;
            let follows = answer.is_ok_and(|answer| answer.follows_leader);
            // A member whose disk hangs still answers, but acknowledges no entries.
            while follows && self.matched_index(NodeId(id)) < applied {
                sleep(POLL_INTERVAL).await;
            }
            follows
        };
        timeout(ANSWER_TIMEOUT, following).await.unwrap_or(false)
    }
}
