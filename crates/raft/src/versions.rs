//! What members say of themselves, such as which cluster version they understand.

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
    /// What this node says of itself.
    pub(crate) fn condition(&self) -> Condition {
        Condition {
            understands: self.understands,
            is_short_of_space: self.disk.is_full(self.clock.monotonic()),
            has_diverged: self.divergence.has_diverged(),
            authority: self.authority.load(Ordering::Relaxed),
        }
    }

    /// What all members say of themselves; `None` of those who do not answer.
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

    /// On the leader: the greatest version that every member understands. A member of a software
    /// that does not know the question gives no answer to it.
    pub(crate) async fn understood_by_all(&self) -> Option<u32> {
        if !self.leads() {
            return None;
        }
        let said = self.conditions().await.into_iter();
        let versions: Option<Vec<_>> = said.map(|(_, said)| Some(said?.understands)).collect();
        versions?.into_iter().min()
    }
}
