//! The sending side of the protocol between Regions: the leader sends its outbox to each peer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_background::{Job, Next, Periodic, TaskHandle, repeat};
use keystead_crypto::random;
use keystead_crypto::region::encrypt_message;
use keystead_region::metrics;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command, outcome};
use keystead_state_machine::{RegionPeer, StreamCursors, View};
use keystead_types::Region;
use prost::Message;

use super::endpoints::EndpointFollower;
use super::receive::BARRIER_TIMEOUT;
use super::wire::{Delivery, Greeting, Receipt, Signed, Telling, Welcome};
use super::{ExchangeError, RegionTransport};
use crate::PeerExchange;

/// How often a leader with an empty outbox sends a heartbeat (a `Greeting`) to a peer.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// How often a non-leader sends a heartbeat, so that it can report whether the peer is up.
const FOLLOWER_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// How often the outbox is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The delay after a failure. It is short in tests, which cause many failures.
const RETRY_DELAY: Duration = Duration::from_millis(if cfg!(test) { 20 } else { 500 });
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The limits of one delivery, in messages and in bytes.
const MAX_BATCH_MESSAGES: usize = 200;
const MAX_BATCH_BYTES: usize = 512 * 1024;

/// Keeps one job running for each peer.
struct Senders {
    exchange: Arc<PeerExchange>,
    jobs: BTreeMap<Region, TaskHandle>,
}

impl Periodic for Senders {
    async fn run_once(&mut self) -> Next {
        let server = &self.exchange.region;
        let view = server.view();
        self.jobs.retain(|region, job| {
            let stays = view.region_peer(region).is_some() && !job.is_finished();
            if !stays {
                // Reset the metrics, so that alerts about a lost peer end when it is removed.
                metrics::set_region_lag(region, 0, 0);
                metrics::set_region_unreachable(region, 0);
            }
            stays
        });
        for peer in view.region_peers() {
            let (entries, age_ms) = replication_lag(server, &view, &peer.region);
            metrics::set_region_lag(&peer.region, entries, age_ms);
            let silent_ms = server.peer_tracker.unreachable_for_ms(&peer.region);
            metrics::set_region_unreachable(&peer.region, silent_ms);
            self.jobs.entry(peer.region.clone()).or_insert_with(|| {
                let exchange = Arc::clone(&self.exchange);
                let sender = Sender {
                    exchange,
                    peer: peer.region.clone(),
                    greeted: None,
                    endpoints: EndpointFollower::default(),
                };
                Job::RegionSender.for_subject(&peer.region).spawn(sender, repeat)
            });
        }
        Next::After(RETRY_DELAY)
    }
}

/// Sends the outbox to one peer, until that peer is removed.
#[derive(Clone)]
struct Sender {
    exchange: Arc<PeerExchange>,
    peer: Region,
    greeted: Option<Instant>,
    endpoints: EndpointFollower,
}

impl Periodic for Sender {
    async fn run_once(&mut self) -> Next {
        let exchange = &self.exchange;
        let view = exchange.region.view();
        let Some(peer) = view.region_peer(&self.peer).cloned() else { return Next::Never };
        // Only the leader delivers the outbox. Other nodes only check that the peer is up.
        let leads = exchange.region.node().is_leader();
        let pause = if leads { HEARTBEAT_INTERVAL } else { FOLLOWER_HEARTBEAT_INTERVAL };
        let waits = leads && view.outbox(&self.peer).next().is_some();
        if !waits && self.greeted.is_some_and(|greeted| greeted.elapsed() < pause) {
            return Next::After(POLL_INTERVAL);
        }
        match tokio::time::timeout(EXCHANGE_TIMEOUT, exchange.exchange_once(&peer)).await {
            Ok(Ok(announced)) => {
                self.greeted = Some(Instant::now());
                // The known endpoints work, and a later exchange tries again.
                let _ = self.endpoints.follow(exchange, &peer, announced).await;
                return Next::Now;
            }
            Ok(Err(error)) => exchange.record_failure(&self.peer, &error.to_string()),
            Err(_) => exchange.record_failure(&self.peer, "no answer in time"),
        }
        Next::After(RETRY_DELAY)
    }
}

impl PeerExchange {
    /// Runs one sender for each peer, forever.
    pub async fn run(self: Arc<Self>) {
        repeat(Senders { exchange: self, jobs: BTreeMap::new() }).await;
    }

    fn record_failure(&self, peer: &Region, error: &str) {
        metrics::count_region_failure(peer);
        if self.region.peer_tracker.record_failure(peer, error) {
            let region = self.region.name();
            tracing::warn!(%region, %peer, error, "cannot reach a peer Region");
        }
    }

    /// Greets a peer, checks whether either Region was rolled back, and delivers the next batch.
    /// Returns the endpoints that the peer has announced.
    pub(super) async fn exchange_once(
        &self,
        peer: &RegionPeer,
    ) -> Result<Vec<String>, ExchangeError> {
        let (transport, view) = (self.transport()?, self.region.view());
        let (welcome, aad) = self.greet(transport, &view, peer).await?;
        let cursors = welcome.cursors.as_ref().ok_or(ExchangeError::InvalidMessage)?;
        let view = self.region.barrier(Instant::now() + BARRIER_TIMEOUT).await?;
        let out_of_step = self.resynchronise_if_needed(&view, &peer.region, cursors).await?;
        if let Some(since) =
            self.region.peer_tracker.record_success(&peer.region, &self.region.view())
        {
            tracing::info!(region = %self.region.name(), peer = %peer.region, %since,
                "reached a peer Region again");
        }
        if out_of_step || !self.region.node().is_leader() {
            return Ok(welcome.endpoints);
        }
        let Some(telling) = self.next_batch(&view, &peer.region)? else {
            return Ok(welcome.endpoints);
        };
        let (stream, count) = (telling.stream.clone(), telling.messages.len());
        let letter = encrypt_message(&welcome.receiver, &aad, &telling.encode_to_vec())
            .map_err(|_| ExchangeError::Crypto)?;
        let between = Some(self.addressing_to(&view, peer)?);
        let delivery = Delivery { between, session: welcome.session.clone(), letter };
        let answer = transport.deliver(peer, self.sign(&view, &delivery)?).await?;
        let receipt: Receipt = self.verify_message_from(&view, peer, &answer)?;
        if receipt.session != welcome.session {
            return Err(ExchangeError::InvalidMessage);
        }
        metrics::count_region_messages(&peer.region, count);
        let (region, through) = (peer.region.to_string(), receipt.through);
        let confirm = proto::ConfirmMessages { region, stream, through };
        self.propose_checked(command::Operation::ConfirmMessages(confirm)).await?;
        Ok(welcome.endpoints)
    }

    pub(super) fn transport(&self) -> Result<&dyn RegionTransport, ExchangeError> {
        let transport = self.transport.get();
        let transport =
            transport.ok_or_else(|| ExchangeError::Peer("there is no way to it".into()))?;
        Ok(&**transport)
    }

    /// Opens a session with a peer. Returns the `Welcome`, decoded and as the bytes that the peer
    /// signed. Those bytes are the associated data when the payload is encrypted.
    pub(super) async fn greet(
        &self,
        transport: &dyn RegionTransport,
        view: &View,
        peer: &RegionPeer,
    ) -> Result<(Welcome, Vec<u8>), ExchangeError> {
        let nonce = random::bytes::<32>().map_err(|_| ExchangeError::Crypto)?.to_vec();
        let greeting =
            Greeting { between: Some(self.addressing_to(view, peer)?), nonce: nonce.clone() };
        let answer = transport.greet(peer, self.sign(view, &greeting)?).await?;
        let welcome: Welcome = self.verify_message_from(view, peer, &answer)?;
        if welcome.nonce != nonce {
            return Err(ExchangeError::InvalidMessage);
        }
        Ok((welcome, answer.statement))
    }

    /// Verifies and decodes a signed message, which must come from `peer`.
    pub(super) fn verify_message_from<S: super::signed_message::SignedMessage>(
        &self,
        view: &View,
        peer: &RegionPeer,
        signed: &Signed,
    ) -> Result<S, ExchangeError> {
        let (from, statement) = self.verify_message::<S>(view, signed)?;
        if from.region == peer.region { Ok(statement) } else { Err(ExchangeError::InvalidMessage) }
    }

    /// Starts a resynchronisation if this Region was rolled back to an older state, or if the peer
    /// was and asks for a full sync. Returns whether it started one.
    async fn resynchronise_if_needed(
        &self,
        view: &View,
        region: &Region,
        peer: &StreamCursors,
    ) -> Result<bool, ExchangeError> {
        if !view.needs_resync(region, peer) {
            return Ok(false);
        }
        let random = || random::bytes::<16>().map_err(|_| ExchangeError::Crypto);
        let (stream, wanted) = (random()?.to_vec(), random()?.to_vec());
        let command = proto::Resynchronise {
            region: region.to_string(),
            stream,
            peer: Some(peer.clone()),
            wanted: wanted.clone(),
        };
        self.propose_checked(command::Operation::Resynchronise(command)).await?;
        let asks = self.region.view().region_stream(region).is_some_and(|stream| {
            stream.sync_request.as_ref().is_some_and(|asked| asked[..] == wanted[..])
        });
        if asks {
            tracing::warn!(region = %self.region.name(), peer = %region,
                "this Region was restored from an older state and resynchronises with its peers");
        }
        Ok(true)
    }

    /// Returns the next batch of messages for a peer, if there are any.
    fn next_batch(&self, view: &View, peer: &Region) -> Result<Option<Telling>, ExchangeError> {
        let Some(stream) = view.region_stream(peer) else { return Ok(None) };
        let (mut messages, mut first, mut bytes) = (Vec::new(), 0, 0);
        for (sequence, message) in view.outbox(peer).take(MAX_BATCH_MESSAGES) {
            let message = self.unwrap_outgoing_material(view, message)?;
            bytes += message.encoded_len();
            if messages.is_empty() {
                first = sequence;
            } else if bytes > MAX_BATCH_BYTES {
                break;
            }
            messages.push(message);
        }
        let stream = stream.outgoing_stream_id.to_vec();
        Ok((!messages.is_empty()).then_some(Telling { stream, first, messages }))
    }

    pub(super) async fn propose_checked(
        &self,
        operation: command::Operation,
    ) -> Result<(), ExchangeError> {
        match self.region.propose_system(operation).await?.outcome.result {
            Some(outcome::Result::Rejected(rejected)) => {
                Err(ExchangeError::Rejected(rejected.reason()))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the number of messages queued for a peer, and the age of the oldest in milliseconds.
pub fn replication_lag(server: &RegionServer, view: &View, peer: &Region) -> (u64, u64) {
    let oldest = view.outbox(peer).next().map(|(_, message)| message.told_ms);
    let age = oldest.map_or(0, |told| server.node().majority_time().0.saturating_sub(told));
    (view.outbox_len(peer), age)
}
