//! Gathers the facts about a member with a damaged database, for `super::confirmation`.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{self, BoxFuture};
use keystead_types::NodeId;

use super::confirmation::{ClaimFacts, Confirmed, LastEntry, NotConfirmed, judge_claim};
use crate::healer::HealingAct;
use crate::history::landmark::Landmark;
use crate::log::acknowledged_entry;
use crate::membership::member_claim::MemberClaim;
use crate::node::Node;
use crate::node_core::Core;
use crate::proto_codec::ProtoCodec;
use crate::types::LogId;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// How many entries at the end of its log a stopping node searches for its last command.
const MAX_SEARCHED_ENTRIES: usize = 16;

/// What answers at the recorded address of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressHolder {
    /// The process that makes the claim.
    Claimant,
    /// A node says that it is this member, and sealed. Nothing proves that, so it only delays healing.
    SealedMember,
    Other,
}

impl Node {
    /// Whether this node has applied every command of a database that was set aside. A confirmation
    /// does not prove that for later, because the members may have been rolled back since.
    ///
    /// A rolled-back leader can repeat log ids, so the proof is the random id of the last command in
    /// this node's own log. Purging the log removes that proof. This call reads from the disk.
    pub fn has_all_commands_of(&self, claim: &MemberClaim) -> bool {
        let Ok((Some(entry), landmarks)) = decode_log_end(claim) else { return false };
        let Some(last_command) = landmarks.last().filter(|last| last.command_id().is_some()) else {
            return false;
        };
        claim.cluster_identity == self.core.cluster_identity
            && self.core.history.includes(entry)
            && !self.core.history.contradicts(landmarks.iter().copied())
            && self.core.log.stored_landmark_at(last_command.index()) == Some(*last_command)
    }

    /// Judges the claim of a node with a damaged database, and records a confirmation.
    /// `find_holder_of` finds out what answers at an address.
    pub fn confirm_damaged_member<'a>(
        &'a self,
        claim: &'a MemberClaim,
        find_holder_of: impl FnOnce(String) -> BoxFuture<'a, AddressHolder> + Send + 'a,
    ) -> BoxFuture<'a, Result<Confirmed, NotConfirmed>> {
        Box::pin(async move {
            let core = &self.core;
            let recorded = core.membership().membership().get_node(&claim.node.0).cloned();
            let locating = async {
                let Some(member) = recorded else { return AddressHolder::Other };
                find_holder_of(member.address).await
            };
            let incumbent = core.incumbent_of(claim);
            let barrier = self.strict_barrier(core.clock.monotonic() + BARRIER_TIMEOUT);
            let (view, is_reachable, address_holder) =
                future::join3(barrier, self.is_reachable(incumbent), locating).await;
            if address_holder == AddressHolder::SealedMember {
                self.note_sealed(claim.node);
            }
            let member = core.id_and_name(claim.node);
            let confirmed = judge_claim(ClaimFacts {
                is_same_timeline: claim.cluster_identity == core.cluster_identity,
                unavailable: view.err(),
                may_heal: core.may_heal(),
                has_external_ca: core.ca_rotation_step.load(Ordering::Relaxed) == u64::MAX,
                is_member: member.1 == claim.name && core.is_committed_member(claim.node).await,
                is_member_running: is_reachable || incumbent == core.node_id,
                is_at_recorded_address: address_holder == AddressHolder::Claimant,
                is_id_dead: core.healer.counts_as_dead(claim.node),
                last_entry: core.look_up_last_entry(claim).await,
            })?;
            let has_moved = confirmed == Confirmed::Elsewhere;
            let act = HealingAct::ConfirmDamagedMember { member, has_moved };
            core.healer.record(act).await.map_err(NotConfirmed::NotRecorded)?;
            Ok(confirmed)
        })
    }
}

impl Core {
    /// Returns the claimed id. If that has left, returns the member that has the claimed name by now.
    fn incumbent_of(&self, claim: &MemberClaim) -> NodeId {
        let membership = self.membership();
        if membership.membership().get_node(&claim.node.0).is_some() {
            return claim.node;
        }
        let namesake = membership.nodes().find(|(_, member)| member.name == claim.name);
        namesake.map_or(claim.node, |(id, _)| NodeId(*id))
    }

    async fn look_up_last_entry(&self, claim: &MemberClaim) -> LastEntry {
        let Ok((entry, landmarks)) = decode_log_end(claim) else { return LastEntry::NotNamed };
        let is_included = entry.is_none_or(|entry| self.history.includes(entry));
        if is_included && !self.contradicts(&landmarks).await {
            LastEntry::Known
        } else {
            LastEntry::Unknown
        }
    }

    /// Returns the landmarks for a later claim of this node. The list ends with the last command in
    /// the log. If the search finds no command, the list ends with the log's last entry.
    pub(crate) async fn encode_landmarks_of_log(&self) -> Vec<u8> {
        let mut landmarks = self.history.latest();
        if let Some(end) = self.log.last_log_id() {
            // If the log is purged to its end, only the history has the id of that entry's command.
            if landmarks.last().is_none_or(|applied| applied.log_id != end) {
                landmarks.push(Landmark::of_log_id(end));
            }
            landmarks.extend(self.last_command_up_to(end.index).await);
        }
        landmarks.encode()
    }

    async fn last_command_up_to(&self, end: u64) -> Option<Landmark> {
        for index in (0..=end).rev().take(MAX_SEARCHED_ENTRIES) {
            let entry = self.log.landmark_at(index).await?;
            if entry.command_id().is_some() {
                return Some(entry);
            }
        }
        None
    }
}

/// Returns the last entry that a claim names, and its landmarks.
fn decode_log_end(claim: &MemberClaim) -> io::Result<(Option<LogId>, Vec<Landmark>)> {
    let entry = acknowledged_entry(&claim.watermark)?;
    if claim.landmarks.is_empty() {
        return Ok((entry, Vec::new()));
    }
    Ok((entry, Vec::decode(claim.landmarks.clone(), "landmarks")?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::single_node::{start_single_node, tick};
    use crate::{Member, RocksStore};

    /// Returns what the node would leave behind if it stopped now.
    async fn claim_of(node: &Node) -> MemberClaim {
        MemberClaim {
            cluster_identity: node.core.cluster_identity,
            node: node.id(),
            name: String::new(),
            watermark: node.core.store.read_watermark().unwrap().unwrap(),
            landmarks: node.core.encode_landmarks_of_log().await,
        }
    }

    #[tokio::test]
    async fn a_repeated_log_id_does_not_prove_a_command() {
        let folder = tempfile::tempdir().unwrap();
        let node = start_single_node(RocksStore::open(folder.path()).unwrap()).await;
        for _ in 0..3 {
            node.propose(tick()).await.unwrap();
        }
        let mut claim = claim_of(&node).await;
        node.propose(tick()).await.unwrap();
        assert!(node.has_all_commands_of(&claim));

        // After a rollback, the leader has written another command under the same log id.
        let (end, mut landmarks) = decode_log_end(&claim).unwrap();
        for landmark in landmarks.iter_mut().filter(|landmark| Some(landmark.log_id) == end) {
            landmark.proposal = Some([1; 16]);
        }
        claim.landmarks = landmarks.encode();
        assert!(!node.has_all_commands_of(&claim));
        node.shutdown().await.unwrap();
    }

    #[tokio::test]
    async fn the_proof_passes_over_entries_without_a_command() {
        let folder = tempfile::tempdir().unwrap();
        let node = start_single_node(RocksStore::open(folder.path()).unwrap()).await;
        assert!(!node.has_all_commands_of(&claim_of(&node).await), "no command shows the history");
        node.propose(tick()).await.unwrap();
        node.core.raft.add_learner(2, Member::default(), false).await.unwrap();
        let claim = claim_of(&node).await;
        node.propose(tick()).await.unwrap();
        assert!(node.has_all_commands_of(&claim));
        node.shutdown().await.unwrap();
    }
}
