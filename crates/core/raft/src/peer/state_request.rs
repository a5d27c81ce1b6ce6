//! Asks a running node for its state. The caller needs no certificate: see `super::join`.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_crypto::CryptoError;
use keystead_crypto::keyring::Keyring;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Code, Streaming};

use super::join::{self, JoinRequestError, JoinSecret, STATE_CALLER_LABEL, STATE_RESPONDER_LABEL};
use super::member_state::{self, MemberState};
use super::proto::state_part::Part;
use super::{MAX_MESSAGE_BYTES, proto};

/// How long a node may take to accept the connection and to prove the secret.
const PROOF_TIMEOUT: Duration = Duration::from_secs(5);
/// How long each later message may take. The member may first have to finish with another caller.
const PART_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone)]
pub enum StateAnswer {
    /// The node has no state: it waits for a cluster, or has only just joined.
    NewNode,
    /// The node's release is older than 0.5.0. This answer carries no proof.
    EarlierRelease,
    /// The two sides share neither the join secret nor the node's current root key.
    Refused,
    Member(MemberState),
}

/// Asks the node at `address` for its state. A join token is not enough for that.
///
/// # Errors
/// Nothing answers there, as on a sealed node, or the transfer has failed.
pub fn ask_for_state<'a>(
    address: &'a str,
    join_secret: Option<&'a JoinSecret>,
    keyrings: &'a [Arc<Keyring>],
) -> BoxFuture<'a, Result<StateAnswer, JoinRequestError>> {
    Box::pin(async move {
        let join_secret = join_secret.filter(|secret| !secret.is_token());
        let mut secrets = secrets_of_root_keys(keyrings).map_err(no_answer)?;
        secrets.extend(join_secret.cloned());

        let deadline = Instant::now() + PROOF_TIMEOUT;
        let (client, binding) = join::connect(address).await?;
        let mut client = client.max_decoding_message_size(MAX_MESSAGE_BYTES);
        let mut proofs =
            Vec::from_iter(secrets.iter().map(|secret| secret.prove(STATE_CALLER_LABEL, &binding)));
        proofs.sort();
        proofs.dedup();
        let call = client.fetch_state(proto::FetchStateRequest { proofs });
        let mut parts = match timeout_at(deadline, call).await.map_err(|_| too_late())? {
            Ok(response) => response.into_inner(),
            Err(status) => {
                return match status.code() {
                    Code::Unauthenticated => Ok(StateAnswer::Refused),
                    Code::Unimplemented => Ok(greet_earlier_release(address, join_secret).await),
                    _ => Err(no_answer(status.message())),
                };
            }
        };
        let first = timeout_at(deadline, next_part(&mut parts)).await.map_err(|_| too_late())?;
        let Some(Part::Proof(proof)) = first? else { return Err(malformed()) };
        if !secrets
            .iter()
            .any(|secret| secret.verify_proof(STATE_RESPONDER_LABEL, &binding, &proof))
        {
            return Ok(StateAnswer::Refused);
        }
        receive_state(parts).await
    })
}

/// Includes the earlier root keys, because the member may have missed a rotation.
fn secrets_of_root_keys(keyrings: &[Arc<Keyring>]) -> Result<Vec<JoinSecret>, CryptoError> {
    let mut secrets = Vec::new();
    for keyring in keyrings {
        for epoch in 0..=keyring.root_epoch() {
            secrets.push(JoinSecret::of_root_key(&keyring.copy_up_to_root_epoch(epoch))?);
        }
    }
    Ok(secrets)
}

/// An earlier release can at least say that it is a new node.
async fn greet_earlier_release(address: &str, secret: Option<&JoinSecret>) -> StateAnswer {
    let Some(secret) = secret else { return StateAnswer::EarlierRelease };
    match join::greet(address, secret).await {
        Ok(greeting) if !greeting.is_member => StateAnswer::NewNode,
        _ => StateAnswer::EarlierRelease,
    }
}

async fn receive_state(
    mut parts: Streaming<proto::StatePart>,
) -> Result<StateAnswer, JoinRequestError> {
    let summary = match next_part(&mut parts).await? {
        Some(Part::Summary(summary)) => summary,
        Some(Part::NoState(_)) => return Ok(StateAnswer::NewNode),
        _ => return Err(malformed()),
    };
    let mut backup = Vec::new();
    while let Some(part) = next_part(&mut parts).await? {
        let Part::Backup(bytes) = part else { return Err(malformed()) };
        backup.extend_from_slice(&bytes);
    }
    member_state::decode(summary, backup).map(StateAnswer::Member).map_err(no_answer)
}

async fn next_part(
    parts: &mut Streaming<proto::StatePart>,
) -> Result<Option<Part>, JoinRequestError> {
    let received = timeout(PART_TIMEOUT, parts.message()).await.map_err(|_| too_late())?;
    let message = received.map_err(|status| no_answer(status.message()))?;
    message.map(|message| message.part.ok_or_else(malformed)).transpose()
}

fn too_late() -> JoinRequestError {
    no_answer("it did not answer in time")
}

fn malformed() -> JoinRequestError {
    no_answer("its answer is malformed")
}

fn no_answer(cause: impl Display) -> JoinRequestError {
    JoinRequestError::NoAnswer(cause.to_string())
}
