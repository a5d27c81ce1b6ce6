//! Decides whether a member with a damaged database may set it aside and join under a new id.

use std::time::Duration;

use futures::future::{self, BoxFuture};

use crate::healer::HealingAct;
use crate::log::acknowledged_entry;
use crate::membership::member_claim::MemberClaim;
use crate::node::Node;
use crate::requests::Unavailable;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a damaged member must keep its database. The texts are for that member's log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotConfirmed {
    #[error("it belongs to another cluster or timeline")]
    OtherTimeline,
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error("it does not heal: cluster.heal is off, an upgrade is unfinished, or it is a drill")]
    HealingOff,
    #[error("the cluster has no member with this node's id and name")]
    NotAMember,
    #[error("a node with this node's id is running, so this one is a clone")]
    StillRunning,
    #[error("it does not know the last log entry of this node, and may have been rolled back")]
    OtherHistory,
    #[error("it cannot write the audit record: {0}")]
    NotRecorded(String),
}

impl Node {
    /// Confirms that a quorum of the claimed timeline serves without the damaged node, still counts
    /// it as a member, and has every entry that it has acknowledged.
    pub fn confirm_damaged_member<'a>(
        &'a self,
        claim: &'a MemberClaim,
    ) -> BoxFuture<'a, Result<(), NotConfirmed>> {
        Box::pin(async move {
            let core = &self.core;
            if claim.cluster_identity != core.cluster_identity {
                return Err(NotConfirmed::OtherTimeline);
            }
            let deadline = core.clock.monotonic() + BARRIER_TIMEOUT;
            let (view, is_running) =
                future::join(self.strict_barrier(deadline), self.is_reachable(claim.node)).await;
            view?;
            if !core.may_heal() {
                return Err(NotConfirmed::HealingOff);
            }
            let member = core.id_and_name(claim.node);
            if member.1 != claim.name || !core.is_committed_member(claim.node).await {
                return Err(NotConfirmed::NotAMember);
            }
            if is_running || claim.node == core.node_id {
                return Err(NotConfirmed::StillRunning);
            }
            // The entry may never have been committed. But a rollback of the others looks the same.
            let last =
                acknowledged_entry(&claim.watermark).map_err(|_| NotConfirmed::OtherHistory)?;
            if last.is_some_and(|last| !core.history.includes(last)) {
                return Err(NotConfirmed::OtherHistory);
            }
            let act = HealingAct::ConfirmDamagedMember { member };
            core.healer.record(act).await.map_err(NotConfirmed::NotRecorded)
        })
    }
}
