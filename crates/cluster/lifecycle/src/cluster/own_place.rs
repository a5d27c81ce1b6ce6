//! Brings a node to its role in the cluster. A node with former ids also takes their place.

use std::io;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use futures::future::join_all;
use keystead_background::idle;
use keystead_raft::peer::{is_sealed_at, resolve_addresses};
use keystead_raft::{
    EnrolFacts, EnrolStep, MemberStatus, MembershipChange, MembershipChangeError, MembershipStatus,
    Node, Predecessor, next_enrol_step,
};
use keystead_region::region::RegionServer;
use keystead_state_machine::SETUP_VERSION;
use keystead_types::NodeId;

use super::former_ids::{FormerIds, IdEnd};

/// How often a membership request is retried.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// For this long it is normal that a node is no full member.
const NORMAL_WAIT: Duration = Duration::from_secs(15);
/// How long a new id tries to take over the records of a former one. A cluster that is short of space
/// takes no commands, and must still get its voter back.
const HANDOVER_PATIENCE: Duration = Duration::from_secs(10);

/// The place that a node wants in its cluster.
#[derive(Default)]
pub(super) struct OwnPlace {
    /// The setting `cluster.learner`.
    is_learner: bool,
    former_ids: ArcSwap<FormerIds>,
}

impl OwnPlace {
    pub(super) fn new(is_learner: bool, former_ids: FormerIds) -> Self {
        Self { is_learner, former_ids: ArcSwap::from_pointee(former_ids) }
    }

    pub(super) fn is_reached(&self, node: &Node) -> bool {
        match node.membership_status() {
            MembershipStatus::Voter => true,
            MembershipStatus::Learner => self.is_learner && self.former_members(node).is_empty(),
            MembershipStatus::Absent => false,
        }
    }

    /// Returns when the node has its place, or was removed.
    pub(super) async fn take(&self, region: &RegionServer, seeds: &[String]) {
        let started = Instant::now();
        let mut last_logged = String::new();
        let mut handover_began = None;
        loop {
            let seeds = resolve_addresses(seeds).await;
            if region.node().was_removed(&seeds).await {
                return;
            }
            match self.advance(region, &seeds, &mut handover_began).await {
                Ok(Some(role)) => {
                    self.change_former_ids(FormerIds::end_moves);
                    return log_role(role);
                }
                Ok(None) => {}
                Err(error) if started.elapsed() < NORMAL_WAIT => {
                    tracing::debug!(%error, "waiting to become a full member");
                }
                Err(error) => {
                    let text = error.to_string();
                    if last_logged != text {
                        tracing::warn!(%error, "this node is not a full member yet");
                        last_logged = text;
                    }
                }
            }
            // The node waits for a leader, or for its own log to catch up.
            idle(tokio::time::sleep(RETRY_INTERVAL)).await;
        }
    }

    /// Takes one step. Returns the node's role when no step is left.
    async fn advance(
        &self,
        region: &RegionServer,
        seeds: &[String],
        handover_began: &mut Option<Instant>,
    ) -> Result<Option<MembershipStatus>, MembershipChangeError> {
        let node = region.node();
        // The leader may have granted a vote that this node has not seen yet.
        let is_current = !self.former_ids.load().has_moved()
            || node.strict_barrier((Instant::now() + BARRIER_TIMEOUT).into()).await.is_ok();
        let (mut step, has_predecessors) = self.next_step(node).await;
        if !is_current {
            step = EnrolStep::Wait;
        }
        let is_clone = self.former_ids.load().end_of(node.id()) == Some(IdEnd::Clone);
        if is_clone && node.membership_status() != MembershipStatus::Voter {
            return if is_current { remove(node, node.id()).await } else { Ok(None) };
        }
        if let EnrolStep::LeaveAsCloneOf(original) = step {
            tracing::error!(%original, "this node is a clone of a member that runs, so it leaves the cluster");
            self.change_former_ids(|ids| ids.note(node.id(), IdEnd::Clone));
            return Ok(None);
        }
        let ends_predecessor =
            has_predecessors && matches!(step, EnrolStep::AskForVote | EnrolStep::Remove(_));
        if ends_predecessor
            && handover_began.get_or_insert_with(Instant::now).elapsed() < HANDOVER_PATIENCE
            && !has_taken_over_records(region).await
        {
            step = EnrolStep::Wait;
        }
        // The next step checks that the predecessors have really left.
        Ok(take_step(node, step, seeds).await?.filter(|_| !has_predecessors))
    }

    /// Also returns whether a former id is still a member.
    async fn next_step(&self, node: &Node) -> (EnrolStep, bool) {
        // The role is read first, so that the members are at least as new.
        let role = node.membership_status();
        let own = node.members().into_iter().find(|status| status.id == node.id());
        let own_address = own.as_ref().map(|own| &own.member.address);
        let may_have_moved = self.former_ids.load().has_moved();
        let asked = self.former_members(node).into_iter().map(|former| async move {
            let address = &former.member.address;
            if may_have_moved && is_sealed_at(address, former.id).await {
                node.note_sealed(former.id);
            }
            Predecessor {
                id: former.id,
                is_voter: former.is_voter,
                answers: node.is_reachable(former.id).await,
                has_same_address: own_address == Some(address),
                // With healing off, the node does not wait for `cluster.heal_after`.
                is_dead: node.counts_as_dead(former.id) || !node.is_healing_enabled(),
            }
        });
        let predecessors = join_all(asked).await;
        let step = next_enrol_step(EnrolFacts {
            role,
            is_configured_as_learner: self.is_learner,
            has_former_ids: !self.former_ids.load().is_empty(),
            may_have_moved,
            predecessors: &predecessors,
        });
        (step, !predecessors.is_empty())
    }

    /// Returns the former ids that are still members under this node's name. If this node may be a
    /// copy, every member of that name counts, because the original may have healed too.
    fn former_members(&self, node: &Node) -> Vec<MemberStatus> {
        let former_ids = self.former_ids.load();
        if former_ids.is_empty() {
            return Vec::new();
        }
        let mut members = node.members();
        let own = members.iter().find(|member| member.id == node.id());
        let name = own.map(|own| own.member.name.clone());
        members.retain(|other| {
            other.id != node.id()
                && (former_ids.has_moved() || former_ids.end_of(other.id).is_some())
                && Some(&other.member.name) == name.as_ref()
        });
        members
    }

    fn change_former_ids(&self, change: impl FnOnce(&mut FormerIds) -> io::Result<()>) {
        let mut former_ids = FormerIds::clone(&self.former_ids.load());
        if let Err(error) = change(&mut former_ids) {
            tracing::warn!(%error, "cannot save the former ids of this node");
        }
        self.former_ids.store(former_ids.into());
    }
}

/// Returns the node's role, if that is the one that the step has asked for.
async fn take_step(
    node: &Node,
    step: EnrolStep,
    seeds: &[String],
) -> Result<Option<MembershipStatus>, MembershipChangeError> {
    if let EnrolStep::Remove(former) = step {
        return remove(node, former).await;
    }
    let role = node.enrol(seeds, step != EnrolStep::AskForVote).await?;
    let is_final = match step {
        EnrolStep::StayLearner => role != MembershipStatus::Absent,
        EnrolStep::AskForVote => role == MembershipStatus::Voter,
        _ => false,
    };
    Ok(is_final.then_some(role))
}

async fn remove(
    node: &Node,
    id: NodeId,
) -> Result<Option<MembershipStatus>, MembershipChangeError> {
    node.change_membership(MembershipChange::Remove { id, force: false }).await.map(|_| None)
}

/// Whether the state has this node's strict setting and its machine. When the former id leaves, the
/// members drop its records. That would turn the strict archive off for a moment if only this machine
/// has the setting, and would forget the differences in its settings that an operator has accepted.
async fn has_taken_over_records(region: &RegionServer) -> bool {
    let view = region.view();
    let is_recorded = view.cluster_version() < SETUP_VERSION
        || view.setup().is_some_and(|setup| setup.machine(region.node().id()).is_some());
    region.announce_strict_setting().await.is_ok() && is_recorded
}

fn log_role(role: MembershipStatus) {
    if role == MembershipStatus::Voter {
        tracing::info!("this node is a member and votes");
    } else {
        tracing::info!("this node is a member without a vote");
    }
}
