//! Collects each member's [`MemberInfo`], such as the cluster version that it supports.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future;
use keystead_types::NodeId;

use crate::member::Member;
use crate::node_core::Core;
use crate::requests::Condition;
use crate::seams::Link;

/// How long a member may take to answer.
const LIMIT: Duration = Duration::from_secs(1);

impl Core {
    pub(crate) fn condition(&self) -> Condition {
        Condition {
            understands: self.understands,
            is_short_of_space: self.disk.is_full(self.clock.monotonic()),
            has_diverged: self.divergence.has_diverged(),
            authority: self.authority.load(Ordering::Relaxed),
        }
    }

    /// Asks all members for their [`MemberInfo`], which is `None` if a member does not respond.
    pub(crate) async fn conditions(&self) -> Vec<(Member, Option<Condition>)> {
        let membership = self.membership();
        let asked = membership.membership().nodes().map(|(id, member)| async move {
            if *id == self.node_id.0 {
                return (member.clone(), Some(self.condition()));
            }
            let peer = self.peers.get(NodeId(*id), member, Link::Request);
            let said = peer.condition(LIMIT).await.inspect_err(|error| {
                tracing::debug!(%error, %member, "a member does not say how it is");
            });
            (member.clone(), said.ok())
        });
        future::join_all(asked).await
    }

    /// On the leader, returns the highest version that every member supports. A member whose
    /// software does not know this request does not respond.
    pub(crate) async fn understood_by_all(&self) -> Option<u32> {
        if !self.leads() {
            return None;
        }
        let said = self.conditions().await.into_iter();
        let versions: Option<Vec<_>> = said.map(|(_, said)| Some(said?.understands)).collect();
        versions?.into_iter().min()
    }
}
