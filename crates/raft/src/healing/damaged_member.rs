//! Gathers the facts about a member with a damaged database, for `super::confirmation`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{self, BoxFuture};

use super::confirmation::{ClaimFacts, Confirmed, LastEntry, NotConfirmed, judge_claim};
use crate::healer::HealingAct;
use crate::log::acknowledged_entry;
use crate::membership::member_claim::MemberClaim;
use crate::node::Node;
use crate::node_core::Core;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

impl Node {
    /// Judges the claim of a node with a damaged database, and records a confirmation.
    /// `claimant_answers_at` finds out whether that node's own process answers at an address.
    pub fn confirm_damaged_member<'a>(
        &'a self,
        claim: &'a MemberClaim,
        claimant_answers_at: impl FnOnce(String) -> BoxFuture<'a, bool> + Send + 'a,
    ) -> BoxFuture<'a, Result<Confirmed, NotConfirmed>> {
        Box::pin(async move {
            let core = &self.core;
            let recorded = core.membership().membership().get_node(&claim.node.0).cloned();
            let locating = async {
                let Some(member) = recorded else { return false };
                claimant_answers_at(member.address).await
            };
            let barrier = self.strict_barrier(core.clock.monotonic() + BARRIER_TIMEOUT);
            let (view, is_reachable, is_at_recorded_address) =
                future::join3(barrier, self.is_reachable(claim.node), locating).await;
            let member = core.id_and_name(claim.node);
            let confirmed = judge_claim(ClaimFacts {
                is_same_timeline: claim.cluster_identity == core.cluster_identity,
                unavailable: view.err(),
                may_heal: core.may_heal(),
                has_external_ca: core.ca_rotation_step.load(Ordering::Relaxed) == u64::MAX,
                is_member: member.1 == claim.name && core.is_committed_member(claim.node).await,
                is_id_running: is_reachable || claim.node == core.node_id,
                is_at_recorded_address,
                is_id_dead: core.healer.counts_as_dead(claim.node),
                last_entry: core.look_up_last_entry(claim),
            })?;
            let has_moved = confirmed == Confirmed::Elsewhere;
            let act = HealingAct::ConfirmDamagedMember { member, has_moved };
            core.healer.record(act).await.map_err(NotConfirmed::NotRecorded)?;
            Ok(confirmed)
        })
    }
}

impl Core {
    fn look_up_last_entry(&self, claim: &MemberClaim) -> LastEntry {
        match acknowledged_entry(&claim.watermark) {
            Ok(Some(entry)) if !self.history.includes(entry) => LastEntry::Unknown,
            Ok(_) => LastEntry::Known,
            Err(_) => LastEntry::NotNamed,
        }
    }
}
