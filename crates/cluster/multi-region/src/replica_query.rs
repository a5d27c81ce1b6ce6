//! Asks a peer for the details of its replica of a key, and answers such queries from peers.

use keystead_state_machine::proto::Reason;
use std::time::{Duration, Instant};

use keystead_crypto::region::{ReceiverKeys, encrypt_message};
use keystead_region::peer_queries::PeerQueries;
use keystead_region::policy_text;
use keystead_state_machine::{RegionPeer, View};
use keystead_types::{AliasName, KeyId, KeyState};
use prost::Message;

use super::ExchangeError;
use super::receive::BARRIER_TIMEOUT;
use super::wire::{self, Answer, Inquiry, Question, Signed};
use crate::{PeerExchange, ReplicaDetails};

/// The total time limit for a query, including retries on other nodes of the peer.
const QUERY_TIMEOUT: Duration = Duration::from_secs(6);
/// The maximum number of a peer's nodes that a query tries in turn.
const MAX_NODES_TRIED: usize = 3;

impl PeerExchange {
    /// Asks a peer about its replica of a key.
    ///
    /// # Errors
    /// See [`ExchangeError`]; [`ExchangeError::Rejected`] if the peer has no replica.
    pub async fn query_replica(
        &self,
        view: &View,
        peer: &RegionPeer,
        key: KeyId,
    ) -> Result<ReplicaDetails, ExchangeError> {
        let asking = async {
            let mut left = peer.endpoints.len().clamp(1, MAX_NODES_TRIED);
            loop {
                left -= 1;
                match self.query_once(view, peer, key).await {
                    // Try the peer's next node.
                    Err(ExchangeError::Peer(_)) if left > 0 => {}
                    answer => return answer,
                }
            }
        };
        let silent = || ExchangeError::Peer("no answer in time".into());
        tokio::time::timeout(QUERY_TIMEOUT, asking).await.map_err(|_| silent())?
    }

    async fn query_once(
        &self,
        view: &View,
        peer: &RegionPeer,
        key: KeyId,
    ) -> Result<ReplicaDetails, ExchangeError> {
        let transport = self.transport()?;
        let (welcome, aad) = self.greet(transport, view, peer).await?;
        let receiver = ReceiverKeys::generate().map_err(|_| ExchangeError::Crypto)?;
        let inquiry =
            Inquiry { key_id: key.bytes().to_vec(), receiver: receiver.public_keys().to_vec() };
        let letter = encrypt_message(&welcome.receiver, &aad, &inquiry.encode_to_vec())
            .map_err(|_| ExchangeError::Crypto)?;
        let between = Some(self.addressing_to(view, peer)?);
        let question = Question { between, session: welcome.session, letter };
        let question = self.sign(view, &question)?;
        let answer = transport.ask_about_replica(peer, question.clone()).await?;
        let answer: Answer = self.verify_message_from(view, peer, &answer)?;
        let letter = receiver.decrypt(&question.statement, &answer.letter);
        let letter = letter.map_err(|_| ExchangeError::InvalidPayload)?;
        let standing =
            wire::ReplicaStanding::decode(&**letter).map_err(|_| ExchangeError::InvalidPayload)?;
        let state = u16::try_from(standing.state).ok().and_then(KeyState::from_code);
        Ok(ReplicaDetails {
            state: state.ok_or(ExchangeError::InvalidPayload)?,
            policy: standing.policy,
            tags: standing.tags.into_iter().collect(),
            aliases: standing.aliases,
        })
    }

    /// Answers a peer's query about a key that both Regions have.
    pub async fn answer_replica_query(&self, signed: &Signed) -> Result<Signed, ExchangeError> {
        let view = self.region.barrier(Instant::now() + BARRIER_TIMEOUT).await?;
        let (peer, question) = self.verify_message::<Question>(&view, signed)?;
        let session = self.sessions.take(&question.session, &peer.region);
        let session = session.ok_or(ExchangeError::InvalidSession)?;
        let letter = session.receiver_keys.decrypt(&session.aad, &question.letter);
        let letter = letter.map_err(|_| ExchangeError::InvalidPayload)?;
        let inquiry = Inquiry::decode(&**letter).map_err(|_| ExchangeError::InvalidPayload)?;
        let id = inquiry.key_id.as_slice().try_into().map_err(|_| ExchangeError::InvalidPayload)?;
        let id = KeyId::new(id, true);
        let key = view.key(&id).filter(|key| {
            key.multi_region.as_deref().is_some_and(|own| own.has_related_key_in(&peer.region))
        });
        let key = key.ok_or(ExchangeError::Rejected(Reason::ReplicaNotFound))?;
        let standing = wire::ReplicaStanding {
            state: key
                .without_expired_material(self.region.node().majority_time())
                .state
                .code()
                .into(),
            policy: policy_text::policy_with_current_arns(&view, &key.policy),
            tags: key.tags.to_map().into_iter().collect(),
            aliases: view.aliases_of_key(id).map(AliasName::to_string).collect(),
        };
        let letter =
            encrypt_message(&inquiry.receiver, &signed.statement, &standing.encode_to_vec());
        let letter = letter.map_err(|_| ExchangeError::InvalidPayload)?;
        self.sign(&view, &Answer { between: Some(self.addressing_to(&view, &peer)?), letter })
    }
}

#[async_trait::async_trait]
impl PeerQueries for PeerExchange {
    async fn describe_replica(
        &self,
        view: &View,
        peer: &RegionPeer,
        key: KeyId,
    ) -> Result<Option<ReplicaDetails>, String> {
        match self.query_replica(view, peer, key).await {
            Ok(standing) => Ok(Some(standing)),
            Err(ExchangeError::PeerTooOld) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }

    async fn is_reachable(&self, view: &View, peer: &RegionPeer) -> bool {
        let greeting = async {
            let Ok(transport) = self.transport() else { return false };
            for _ in 0..peer.endpoints.len().clamp(1, MAX_NODES_TRIED) {
                if self.greet(transport, view, peer).await.is_ok() {
                    return true;
                }
            }
            false
        };
        tokio::time::timeout(QUERY_TIMEOUT, greeting).await.unwrap_or_default()
    }
}
