//! The test fixture: two connected Regions, and helpers for their keys.

use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::random;
use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_region::accounts::{self, NewAccount};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command, outcome};
use keystead_state_machine::{Key, RegionPeer};
use keystead_types::{AccountId, KeyId, KeySpec, KeyState, KeyUsage, Origin, Region};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::transport::{LocalRegionTransport, RegionTransport};
use crate::wire::Signed;
use crate::{ExchangeError, PeerExchange};

pub(super) const REGION_A: &str = "us-east-1";
pub(super) const REGION_B: &str = "eu-west-1";
const ACCOUNT: &str = "000000000000";
/// How long two Regions may take to converge without faults.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct TwoRegions {
    pub(super) a: Arc<RegionServer>,
    pub(super) b: Arc<RegionServer>,
    pub(super) exchange_a: Arc<PeerExchange>,
    pub(super) exchange_b: Arc<PeerExchange>,
    /// The tasks that run the exchanges. They are aborted when the fixture is dropped.
    tasks: Mutex<JoinSet<()>>,
}

/// All signed messages that were sent, in order.
#[derive(Default)]
pub(super) struct Transcript(Mutex<Vec<(MessageKind, Signed)>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageKind {
    Greeting,
    Welcome,
    Delivery,
    Receipt,
    Question,
    Answer,
}

impl Transcript {
    pub(super) fn all(&self) -> Vec<(MessageKind, Signed)> {
        self.0.lock().clone()
    }

    fn record(&self, kind: MessageKind, signed: &Signed) {
        self.0.lock().push((kind, signed.clone()));
    }
}

/// A transport that forwards and records every signed message.
pub(super) struct RecordingTransport {
    pub(super) inner: LocalRegionTransport,
    pub(super) transcript: Arc<Transcript>,
}

#[async_trait::async_trait]
impl RegionTransport for RecordingTransport {
    async fn greet(&self, peer: &RegionPeer, greeting: Signed) -> Result<Signed, ExchangeError> {
        self.transcript.record(MessageKind::Greeting, &greeting);
        let welcome = self.inner.greet(peer, greeting).await?;
        self.transcript.record(MessageKind::Welcome, &welcome);
        Ok(welcome)
    }

    async fn deliver(&self, peer: &RegionPeer, delivery: Signed) -> Result<Signed, ExchangeError> {
        self.transcript.record(MessageKind::Delivery, &delivery);
        let receipt = self.inner.deliver(peer, delivery).await?;
        self.transcript.record(MessageKind::Receipt, &receipt);
        Ok(receipt)
    }

    async fn ask_about_replica(
        &self,
        peer: &RegionPeer,
        question: Signed,
    ) -> Result<Signed, ExchangeError> {
        self.transcript.record(MessageKind::Question, &question);
        let answer = self.inner.ask_about_replica(peer, question).await?;
        self.transcript.record(MessageKind::Answer, &answer);
        Ok(answer)
    }
}

pub(super) async fn start_region(name: &str) -> Arc<RegionServer> {
    let (name, seals) = (name.parse().unwrap(), [Seal::in_memory().unwrap()]);
    let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
    let region = Arc::new(setup.open_or_initialise().await.unwrap());
    let account = NewAccount {
        account: ACCOUNT.parse().unwrap(),
        access_key_id: "test".parse().unwrap(),
        secret: "test".to_owned().into(),
        service: None,
    };
    accounts::ensure_account(&region, &account).await.unwrap();
    region
}

impl TwoRegions {
    /// Creates two connected Regions. `transport` wraps each Region's `LocalRegionTransport`. The
    /// Regions send nothing until the test starts their exchanges.
    pub(super) async fn new(
        transport: impl Fn(LocalRegionTransport) -> Arc<dyn RegionTransport>,
    ) -> Self {
        let (a, b) = (start_region(REGION_A).await, start_region(REGION_B).await);
        let exchanges = [&a, &b].map(|region| PeerExchange::new(Arc::clone(region)));
        for exchange in &exchanges {
            // Set the transport before `connect`, which would otherwise set a plain one.
            exchange.set_transport(transport(LocalRegionTransport::new(&exchanges)));
        }
        let local = Arc::new(LocalRegionTransport::default());
        for exchange in &exchanges {
            local.connect(exchange).await.unwrap();
        }
        let [exchange_a, exchange_b] = exchanges;
        Self { a, b, exchange_a, exchange_b, tasks: Mutex::default() }
    }

    pub(super) fn start_exchanges(&self) {
        let mut tasks = self.tasks.lock();
        for exchange in [&self.exchange_a, &self.exchange_b] {
            tasks.spawn(Arc::clone(exchange).run());
        }
    }

    /// Runs enough exchanges in both directions to deliver all messages.
    pub(super) async fn deliver_all(&self) {
        for _ in 0..6 {
            for (from, to) in [(&self.exchange_a, &self.b), (&self.exchange_b, &self.a)] {
                let peer = peer_record(from.region(), to);
                from.exchange_once(&peer).await.unwrap();
            }
        }
    }

    /// Waits until both outboxes are empty and no key is changing.
    pub(super) async fn wait_until_settled(&self) {
        let agreed = async {
            while !self.is_settled() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(CONVERGENCE_TIMEOUT, agreed).await.expect("they agree");
    }

    fn is_settled(&self) -> bool {
        [(&self.a, REGION_B), (&self.b, REGION_A)].into_iter().all(|(region, peer)| {
            let view = region.view();
            let settled = |key: &Arc<Key>| {
                !matches!(key.state, KeyState::Creating | KeyState::Updating)
                    && !key.has_propagating_material()
            };
            view.outbox_len(&peer.parse().unwrap()) == 0
                && view.multi_region_keys().filter_map(|id| view.key(&id)).all(settled)
        })
    }
}

pub(super) fn peer_record(region: &RegionServer, peer: &RegionServer) -> RegionPeer {
    let view = region.view();
    RegionPeer::clone(view.region_peer(peer.name()).unwrap())
}

/// Creates a key. Its material stays in the Region unless the key is replicated.
pub(super) async fn create_key(region: &RegionServer, multi_region: bool) -> KeyId {
    let id = KeyId::from_random(random::bytes().unwrap(), multi_region);
    let account: AccountId = ACCOUNT.parse().unwrap();
    let (spec, usage) = (KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt);
    let material =
        region.generate_material(&region.view(), account, id, spec, usage).await.unwrap();
    let command = proto::CreateKey {
        key: Some(id.into()),
        account: account.number(),
        spec: spec.code().into(),
        usage: usage.code().into(),
        origin: Origin::AwsKms.code().into(),
        description: format!("the description of {id}"),
        material: Some(material),
        policy: keystead_policy::default_key_policy(account),
        family: random::bytes::<16>().unwrap().to_vec(),
        ..proto::CreateKey::default()
    };
    assert!(propose(region, command::Operation::CreateKey(command)).await);
    id
}

/// Creates a key with a replica in another Region.
pub(super) async fn create_replicated_key(from: &RegionServer, to: &str) -> KeyId {
    let id = create_key(from, true).await;
    let command = proto::ReplicateKey {
        key: Some(id.into()),
        region: to.to_owned(),
        policy: keystead_policy::default_key_policy(ACCOUNT.parse().unwrap()),
        ..proto::ReplicateKey::default()
    };
    assert!(propose(from, command::Operation::ReplicateKey(command)).await);
    id
}

/// Rotates a key. Returns whether the command was accepted.
pub(super) async fn rotate_key(region: &RegionServer, id: KeyId) -> bool {
    let view = region.view();
    let Some(key) = view.key(&id) else { return false };
    let material = region.generate_material_for_key(&view, key).await.unwrap();
    let command = proto::RotateKey {
        key: Some(id.into()),
        material: Some(material),
        has_transit_limits: false,
    };
    propose(region, command::Operation::RotateKey(command)).await
}

/// Asks another Region to become the primary. Returns whether the command was accepted.
pub(super) async fn update_primary_region(region: &RegionServer, id: KeyId, to: &Region) -> bool {
    let command = proto::UpdatePrimaryRegion { key: Some(id.into()), region: to.to_string() };
    propose(region, command::Operation::UpdatePrimaryRegion(command)).await
}

/// Fails over from a lost Region. Returns whether the command was accepted.
pub(super) async fn fail_over(region: &RegionServer, lost: &Region) -> bool {
    let command = proto::FailOver { region: lost.to_string(), keys: Vec::new() };
    propose(region, command::Operation::FailOver(command)).await
}

async fn propose(region: &RegionServer, operation: command::Operation) -> bool {
    let applied = region.propose_system(operation).await.unwrap();
    !matches!(applied.outcome.result, Some(outcome::Result::Rejected(_)) | None)
}
