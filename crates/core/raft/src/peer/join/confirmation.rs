//! A member with a damaged database asks whether it may join again. It uses the join protocol,
//! because it cannot renew its certificate without its state.

use bytes::Bytes;
use futures::future::BoxFuture;
use keystead_types::{ClusterId, Incarnation, NodeId};
use tonic::Status;

use super::{
    CALLER_LABEL, JoinHandler, JoinRequestError, JoinSecret, RESPONDER_LABEL, await_response,
    connect,
};
use crate::healing::{Confirmed, HealingObstacle};
use crate::membership::member_claim::MemberClaim;
use crate::peer::claimant::ClaimantId;
use crate::peer::proto::refusal::Kind;
use crate::peer::{ClusterIdentity, proto};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimAnswer {
    Confirmed(Confirmed),
    Refused { obstacle: HealingObstacle, why: String },
}

/// The obstacles that a member can name. It sends all others as `Kind::Other`.
const KINDS: [(HealingObstacle, Kind); 6] = [
    (HealingObstacle::Clone, Kind::Clone),
    (HealingObstacle::NoQuorum, Kind::NoQuorum),
    (HealingObstacle::HealingOff, Kind::HealingOff),
    (HealingObstacle::NotRecorded, Kind::NotRecorded),
    (HealingObstacle::Elsewhere, Kind::Elsewhere),
    (HealingObstacle::OtherHistory, Kind::OtherHistory),
];

/// Asks the member at `address` to confirm the claim.
pub fn ask_for_confirmation<'a>(
    address: &'a str,
    secret: &'a JoinSecret,
    claim: &'a MemberClaim,
    claimant: ClaimantId,
) -> BoxFuture<'a, Result<ClaimAnswer, JoinRequestError>> {
    Box::pin(async move {
        let (mut client, binding) = connect(address).await?;
        let request = proto::ConfirmMemberRequest {
            proof: secret.prove(CALLER_LABEL, &binding),
            cluster_id: claim.cluster_identity.cluster.bytes().to_vec().into(),
            incarnation: claim.cluster_identity.incarnation.0,
            node_id: claim.node.0,
            name: claim.name.clone(),
            watermark: claim.watermark.clone().into(),
            landmarks: claim.landmarks.clone().into(),
            process: claimant.0.to_vec().into(),
        };
        let answer = await_response(client.confirm_member(request)).await?;
        if !secret.verify_proof(RESPONDER_LABEL, &binding, &answer.proof) {
            return Err(JoinRequestError::SecretMismatch);
        }
        Ok(if let Some(refusal) = answer.refusal {
            let known = KINDS.iter().find(|(_, kind)| *kind == refusal.kind());
            let obstacle = known.map_or(HealingObstacle::Other, |(obstacle, _)| *obstacle);
            ClaimAnswer::Refused { obstacle, why: refusal.text }
        } else if answer.has_moved {
            ClaimAnswer::Confirmed(Confirmed::Elsewhere)
        } else {
            ClaimAnswer::Confirmed(Confirmed::AtRecordedAddress)
        })
    })
}

/// Answers a caller that has proved the join secret. `proof` is this node's own.
pub(super) async fn answer(
    handler: &dyn JoinHandler,
    request: proto::ConfirmMemberRequest,
    proof: Bytes,
) -> Result<proto::ConfirmMemberResponse, Status> {
    let cluster = <[u8; 16]>::try_from(&request.cluster_id[..]).map(ClusterId::new);
    let cluster = cluster.map_err(|_| Status::invalid_argument("a cluster id has 16 bytes"))?;
    let claimant = request.process[..].try_into().ok().map(ClaimantId);
    let claim = MemberClaim {
        cluster_identity: ClusterIdentity {
            cluster,
            incarnation: Incarnation(request.incarnation),
        },
        node: NodeId(request.node_id),
        name: request.name,
        watermark: request.watermark.into(),
        landmarks: request.landmarks.into(),
    };
    let response = proto::ConfirmMemberResponse { proof, refusal: None, has_moved: false };
    match handler.confirm_member(claim, claimant).await {
        Some(Ok(confirmed)) => Ok(proto::ConfirmMemberResponse {
            has_moved: confirmed == Confirmed::Elsewhere,
            ..response
        }),
        // A caller of 0.6.0 would take any response for a confirmation.
        Some(Err(why)) if claimant.is_none() => Err(Status::failed_precondition(why.to_string())),
        Some(Err(why)) => {
            let known = KINDS.iter().find(|(obstacle, _)| *obstacle == why.obstacle());
            let kind = known.map_or(Kind::Other, |(_, kind)| *kind);
            let refusal = proto::Refusal { kind: kind.into(), text: why.to_string() };
            Ok(proto::ConfirmMemberResponse { refusal: Some(refusal), ..response })
        }
        None => Err(Status::failed_precondition("it is no member itself")),
    }
}
