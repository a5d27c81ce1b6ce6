//! Signs and verifies the messages between Regions. Each names its sender and its recipient.

use std::sync::Arc;

use keystead_crypto::region::RegionPublicKeys;
use keystead_state_machine::{RegionPeer, View};

use super::ExchangeError;
use super::wire::{Answer, Between, Delivery, Greeting, Question, Receipt, Signed, Welcome};
use crate::PeerExchange;

/// A type of protocol message that is sent with a signature.
pub(super) trait SignedMessage: prost::Message + Default {
    /// The label that makes a signature valid for this message type only.
    const LABEL: &'static str;

    fn addressing(&self) -> Option<&Between>;
}

macro_rules! impl_signed_message {
    ($($kind:ident: $label:literal),+) => {
        $(impl SignedMessage for $kind {
            const LABEL: &'static str = $label;

            fn addressing(&self) -> Option<&Between> {
                self.between.as_ref()
            }
        })+
    };
}

impl_signed_message!(
    Greeting: "greeting", Welcome: "welcome", Delivery: "delivery", Receipt: "receipt",
    Question: "question", Answer: "answer"
);

impl PeerExchange {
    /// Returns the sender and recipient ids for a message from this Region to `peer`.
    pub(super) fn addressing_to(
        &self,
        view: &View,
        peer: &RegionPeer,
    ) -> Result<Between, ExchangeError> {
        let from = view.cluster_id().ok_or(ExchangeError::NoIdentity)?;
        Ok(Between { from: from.bytes().to_vec(), to: peer.cluster.bytes().to_vec() })
    }

    /// Signs a message with this Region's identity. A drill has the identity of the original, and must
    /// not speak for it. Without a signature, it can neither open a session nor accept one.
    pub(super) fn sign<S: SignedMessage>(
        &self,
        view: &View,
        statement: &S,
    ) -> Result<Signed, ExchangeError> {
        if view.lineage().is_drill() {
            return Err(ExchangeError::Peer("a drill talks to no other Region".into()));
        }
        let from = statement.addressing().map(|between| between.from.clone()).unwrap_or_default();
        let statement = statement.encode_to_vec();
        let signature = self
            .region_identity(view)?
            .sign(S::LABEL, &statement)
            .map_err(|_| ExchangeError::Crypto)?;
        Ok(Signed { from, statement, signature })
    }

    /// Verifies and decodes a message addressed to this Region. Returns the sender and the message.
    pub(super) fn verify_message<S: SignedMessage>(
        &self,
        view: &View,
        signed: &Signed,
    ) -> Result<(Arc<RegionPeer>, S), ExchangeError> {
        let is_from = |peer: &&Arc<RegionPeer>| peer.cluster.bytes()[..] == signed.from[..];
        let peer = view.region_peers().find(is_from).ok_or(ExchangeError::UnknownPeer)?;
        let keys = RegionPublicKeys::parse(&peer.public_keys).map_err(|_| ExchangeError::Crypto)?;
        keys.verify(S::LABEL, &signed.statement, &signed.signature)
            .map_err(|_| ExchangeError::InvalidMessage)?;
        let statement = S::decode(&*signed.statement).map_err(|_| ExchangeError::InvalidMessage)?;
        let own = view.cluster_id().ok_or(ExchangeError::NoIdentity)?;
        let between = statement.addressing().ok_or(ExchangeError::InvalidMessage)?;
        if between.from != signed.from || between.to != own.bytes() {
            return Err(ExchangeError::InvalidMessage);
        }
        Ok((Arc::clone(peer), statement))
    }
}
