//! The receiving side of the protocol between Regions.

use std::time::{Duration, Instant};

use keystead_crypto::random;
use keystead_crypto::region::ReceiverKeys;
use keystead_state_machine::proto::{self, command, outcome};
use prost::Message;

use super::ExchangeError;
use super::endpoints::own_endpoints;
use super::session::Session;
use super::wire::{Delivery, Greeting, Receipt, Signed, Telling, Welcome};
use crate::PeerExchange;

pub(super) const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

impl PeerExchange {
    /// Answers with a `Welcome` that has new public keys, to which the peer encrypts one payload.
    pub async fn answer_greeting(&self, signed: &Signed) -> Result<Signed, ExchangeError> {
        let view = self.region.barrier(Instant::now() + BARRIER_TIMEOUT).await?;
        let (peer, greeting) = self.verify_message::<Greeting>(&view, signed)?;
        let receiver = ReceiverKeys::generate().map_err(|_| ExchangeError::Crypto)?;
        let session = random::bytes::<16>().map_err(|_| ExchangeError::Crypto)?;
        let welcome = Welcome {
            between: Some(self.addressing_to(&view, &peer)?),
            nonce: greeting.nonce,
            session: session.to_vec(),
            receiver: receiver.public_keys().to_vec(),
            cursors: Some(view.stream_cursors(&peer.region).ok_or(ExchangeError::UnknownPeer)?),
            endpoints: own_endpoints(&self.region, &view),
        };
        let signed = self.sign(&view, &welcome)?;
        let waiting = Session::new(peer.region.clone(), receiver, signed.statement.clone());
        self.sessions.add(session, waiting);
        Ok(signed)
    }

    /// Applies the messages in a peer's `Delivery`. Returns a `Receipt` for the applied messages.
    pub async fn receive_delivery(&self, signed: &Signed) -> Result<Signed, ExchangeError> {
        let view = self.region.barrier(Instant::now() + BARRIER_TIMEOUT).await?;
        let (peer, delivery) = self.verify_message::<Delivery>(&view, signed)?;
        let session = self.sessions.take(&delivery.session, &peer.region);
        let session = session.ok_or(ExchangeError::InvalidSession)?;
        let letter = session.receiver_keys.decrypt(&session.aad, &delivery.letter);
        let letter = letter.map_err(|_| ExchangeError::InvalidPayload)?;
        let telling = Telling::decode(&**letter).map_err(|_| ExchangeError::InvalidPayload)?;
        let messages = telling.messages.into_iter();
        let messages = messages.map(|message| self.wrap_incoming_material(&view, message));
        let receive = proto::ReceiveMessages {
            region: peer.region.to_string(),
            stream: telling.stream,
            first: telling.first,
            messages: messages.collect::<Result<_, _>>()?,
        };
        let applied =
            self.region.propose_system(command::Operation::ReceiveMessages(receive)).await?;
        let through = match applied.outcome.result {
            Some(outcome::Result::MessagesReceived(received)) => {
                warn_of_discarded_changes(&received);
                received.through
            }
            Some(outcome::Result::Rejected(rejected)) => {
                return Err(ExchangeError::Rejected(rejected.reason()));
            }
            _ => return Err(ExchangeError::InvalidMessage),
        };
        let between = Some(self.addressing_to(&view, &peer)?);
        self.sign(&view, &Receipt { between, session: delivery.session, through })
    }
}

fn warn_of_discarded_changes(received: &proto::MessagesReceived) {
    for key in received.given_up.iter().filter_map(proto::KeyRef::key_id) {
        tracing::warn!(
            %key,
            "another Region had failed over from this one; `keystead region report` lists the \
             discarded changes"
        );
    }
}
