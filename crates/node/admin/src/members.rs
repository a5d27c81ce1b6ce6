//! The admin calls for the members of a cluster and their certificates.

use keystead_admin_api::proto;
use keystead_crypto::random;
use keystead_lifecycle::cluster::{self, NodeKey};
use keystead_raft::{Member, MembershipChange, MembershipChangeError};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_types::{NodeId, UnixMillis};
use tonic::Status;

use crate::approval::Guard;
use crate::errors::{ca_rotation_failed, failed_precondition, internal};
use crate::guarded::Guarded;

const MAX_JOIN_TOKEN_MS: u64 = UnixMillis::DAY_MS;

pub(crate) async fn list(region: &RegionServer) -> proto::MembersResponse {
    let infos = region.node().member_infos().await;
    let info = |of: &Member| infos.iter().find(|(member, _)| member == of)?.1.as_ref();
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let status = region.node().status();
    let majority = status.last_state_comparison.as_ref().and_then(|last| last.majority_digest);
    let digests = status.last_state_comparison.map(|last| last.digests).unwrap_or_default();
    let digest = |id| digests.iter().find(|(member, _)| *member == id);
    let members = status.members.into_iter().map(|known| proto::Member {
        software: info(&known.member).and_then(|info| given(&info.software)),
        commit: info(&known.member).and_then(|info| given(&info.commit)),
        max_cluster_version: info(&known.member).map(|info| info.max_cluster_version),
        in_majority: digest(known.id).zip(majority).map(|((_, own), majority)| *own == majority),
        state_digest: digest(known.id).map(|(_, digest)| digest.to_string()),
        leader: status.leader == Some(known.id),
        self_: status.node_id == known.id,
        name: known.member.name,
        node_id: known.id.to_string(),
        address: known.member.address,
        voter: known.is_voter,
        matched: known.matched_index,
        answers: known.is_reachable,
    });
    let members: Vec<_> = members.collect();
    let leader = members.iter().find(|member| member.leader).map(|leader| leader.name.clone());
    let region = region.name().to_string();
    proto::MembersResponse { region, leader, members, health: Vec::new() }
}

/// Finds a member by its node id, or by its name if the name is unique.
pub(crate) fn find(region: &RegionServer, named: &str) -> Result<NodeId, Status> {
    let members = region.node().status().members;
    let by_id = members.iter().find(|known| known.id.to_string() == named);
    let mut by_name = members.iter().filter(|known| known.member.name == named);
    match (by_id, by_name.next(), by_name.next()) {
        (Some(found), _, _) | (None, Some(found), None) => Ok(found.id),
        (None, Some(_), Some(_)) => Err(Status::invalid_argument(format!(
            "several members are named {named:?}; use the node id"
        ))),
        (None, None, _) => Err(Status::not_found(format!("no member is named {named:?}"))),
    }
}

/// Like [`find`], but returns `None` if `named` is empty.
pub(crate) fn find_optional(region: &RegionServer, named: &str) -> Result<Option<NodeId>, Status> {
    (!named.is_empty()).then(|| find(region, named)).transpose()
}

/// Whether healing is on, and `named` is the name or the id of only former members. Healing may remove
/// a dead member before a script does. The list of audit trails remembers who was a member.
pub(crate) fn has_left_healing_cluster(region: &RegionServer, view: &View, named: &str) -> bool {
    if named.is_empty() || !region.node().is_healing_enabled() {
        return false;
    }
    let is_named = |id: NodeId, name: &str| name == named || id.to_string() == named;
    let trails = view.audit().trails().filter(|one| is_named(NodeId(one.node_id), &one.name));
    let ids = Vec::from_iter(trails.map(|one| NodeId(one.node_id)));
    let members = region.node().members();
    !ids.is_empty()
        && !members.iter().any(|one| ids.contains(&one.id) || is_named(one.id, &one.member.name))
}

pub(crate) async fn change_membership(
    region: &RegionServer,
    change: MembershipChange,
) -> Result<proto::ChangeResponse, Status> {
    match region.node().change_membership(change).await {
        Ok(_) => Ok(proto::ChangeResponse {}),
        Err(error @ MembershipChangeError::NoLeader { .. }) => {
            Err(Status::unavailable(error.to_string()))
        }
        Err(error @ MembershipChangeError::OutcomeUnknown(_)) => {
            Err(Status::unknown(error.to_string()))
        }
        Err(error @ MembershipChangeError::Refused(_)) => Err(failed_precondition(error)),
    }
}

/// Starts a rotation of the cluster's CA if `begin` is set. Then reports the rotation's progress.
pub(crate) async fn rotate_ca(
    region: &RegionServer,
    view: &View,
    begin: bool,
) -> Result<proto::RotateAuthorityResponse, Status> {
    if begin {
        cluster::start_ca_rotation(region).await.map_err(ca_rotation_failed)?;
    }
    let progress = cluster::ca_rotation_progress(region).await.map_err(internal)?;
    let peers = view.region_peers().map(|peer| peer.region.to_string()).collect();
    let (done, waiting_for) =
        (progress.is_last_step && progress.lagging_members.is_empty(), progress.lagging_members);
    Ok(proto::RotateAuthorityResponse { done, waiting_for, peers })
}

pub(crate) fn issue_node_credentials(
    region: &RegionServer,
) -> Result<proto::IssueNodeCertificateResponse, Status> {
    let node = random::bytes().map_err(internal)?;
    let node = NodeId(u64::from_be_bytes(node));
    let credentials = NodeKey::generate(node).map_err(internal)?;
    let admitted = cluster::issue_admission(region, node, credentials.public_key());
    let admission = admitted.map_err(Status::failed_precondition)?;
    let roots = admission.wrapped_root_keys.into_iter().map(|root| proto::SealedRoot {
        seal_id: root.seal_id,
        parameters: root.parameters,
        check_value: root.check_value,
        blob: root.ciphertext,
    });
    Ok(proto::IssueNodeCertificateResponse {
        node_id: node.to_string(),
        cluster_id: admission.cluster_identity.cluster.to_string(),
        incarnation: admission.cluster_identity.incarnation.0,
        region: admission.region.to_string(),
        certificate: admission.certificate,
        authority: admission.ca_certificate,
        key: credentials.private_key_der().to_vec(),
        roots: roots.collect(),
    })
}

/// Issues a token that admits a new node or, if `sealed_node` names a member, unseals that member.
pub(crate) async fn create_join_token(
    region: &RegionServer,
    guard: &Guard<'_>,
    request: &proto::CreateJoinTokenRequest,
) -> Result<proto::CreateJoinTokenResponse, Status> {
    let valid_ms = request.valid_ms;
    if !(1..=MAX_JOIN_TOKEN_MS).contains(&valid_ms) {
        return Err(Status::invalid_argument("a join token is valid for one day at most"));
    }
    let sealed_node = find_optional(region, &request.sealed_node)?;
    let expires = clock::now().plus(valid_ms);
    let approval = guard.require(Guarded::JoinToken { valid_ms, expires, sealed_node }).await?;
    let token = cluster::token::issue(region, approval, expires, sealed_node)
        .map_err(failed_precondition)?;
    Ok(proto::CreateJoinTokenResponse { token: token.to_string() })
}
