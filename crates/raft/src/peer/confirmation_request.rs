//! A member with a damaged database asks whether it may join again. It uses the join protocol,
//! because it cannot renew its certificate without its state.

use futures::future::BoxFuture;

use super::join::{self, CALLER_LABEL, JoinRequestError, JoinSecret, RESPONDER_LABEL};
use super::proto;
use crate::membership::member_claim::MemberClaim;

/// Succeeds if the member at `address` confirms the claim.
pub fn ask_for_confirmation<'a>(
    address: &'a str,
    secret: &'a JoinSecret,
    claim: &'a MemberClaim,
) -> BoxFuture<'a, Result<(), JoinRequestError>> {
    Box::pin(async move {
        let (mut client, binding) = join::connect(address).await?;
        let request = proto::ConfirmMemberRequest {
            proof: secret.prove(CALLER_LABEL, &binding),
            cluster_id: claim.cluster_identity.cluster.bytes().to_vec().into(),
            incarnation: claim.cluster_identity.incarnation.0,
            node_id: claim.node.0,
            name: claim.name.clone(),
            watermark: claim.watermark.clone().into(),
        };
        let answer = join::await_response(client.confirm_member(request)).await?;
        if !secret.verify_proof(RESPONDER_LABEL, &binding, &answer.proof) {
            return Err(JoinRequestError::SecretMismatch);
        }
        Ok(())
    })
}
