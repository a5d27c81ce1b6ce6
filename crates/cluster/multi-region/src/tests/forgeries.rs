//! Tests that a Region rejects forged and replayed messages.

use std::sync::Arc;

use fastrand::Rng;
use keystead_state_machine::{RegionPeer, View};
use keystead_types::{KeyId, KeyState};
use parking_lot::Mutex;
use prost::Message;

use super::fixture::{
    MessageKind, REGION_B, RecordingTransport, Transcript, TwoRegions, create_replicated_key,
    peer_record, rotate_key, start_region,
};
use crate::transport::RegionTransport;
use crate::wire::{Between, Delivery, Greeting, Receipt, Signed, Welcome};
use crate::{ExchangeError, PeerExchange, ensure_region_identity};

/// The number of forgeries tried. `KEYSTEAD_FORGERIES` overrides it.
const DEFAULT_FORGERY_COUNT: usize = 3_000;

/// Returns the part of a Region's state that a message could change.
fn state_affected_by_messages(
    view: &View,
    peer: &str,
    id: KeyId,
) -> impl PartialEq + std::fmt::Debug + use<> {
    let peer = peer.parse().unwrap();
    (view.region_stream(&peer).copied(), view.key(&id).cloned(), view.outbox_len(&peer))
}

/// Forges a signed message: flips a bit, truncates it, or mixes it with another message.
fn forge(random: &mut Rng, recorded: &[(MessageKind, Signed)], of: &Signed) -> Signed {
    let mut forged = of.clone();
    let other = &recorded[random.usize(0..recorded.len())].1;
    match random.usize(0..8) {
        0 => flip_bit(random, &mut forged.from),
        1 | 2 => flip_bit(random, &mut forged.statement),
        3 => flip_bit(random, &mut forged.signature),
        4 => forged.statement.clone_from(&other.statement),
        5 => forged.signature.clone_from(&other.signature),
        6 => forged.from.clone_from(&other.from),
        _ => {
            let length = random.usize(0..forged.statement.len());
            forged.statement.truncate(length);
        }
    }
    forged
}

fn flip_bit(random: &mut Rng, bytes: &mut [u8]) {
    let at = random.usize(0..bytes.len());
    bytes[at] ^= 1 << random.usize(0..8);
}

/// A transport that returns a forged response, once, if one is set. Otherwise it calls the peer.
struct ForgingTransport {
    recorder: RecordingTransport,
    forged_welcome: Mutex<Option<Signed>>,
    forged_receipt: Mutex<Option<Signed>>,
}

#[async_trait::async_trait]
impl RegionTransport for ForgingTransport {
    async fn greet(&self, peer: &RegionPeer, greeting: Signed) -> Result<Signed, ExchangeError> {
        let lie = self.forged_welcome.lock().take();
        match lie {
            Some(lie) => Ok(lie),
            None => self.recorder.greet(peer, greeting).await,
        }
    }

    async fn deliver(&self, peer: &RegionPeer, delivery: Signed) -> Result<Signed, ExchangeError> {
        let lie = self.forged_receipt.lock().take();
        match lie {
            // The delivery never reaches the peer.
            Some(lie) => Ok(lie),
            None => self.recorder.deliver(peer, delivery).await,
        }
    }

    async fn ask_about_replica(
        &self,
        peer: &RegionPeer,
        question: Signed,
    ) -> Result<Signed, ExchangeError> {
        self.recorder.ask_about_replica(peer, question).await
    }
}

fn forgery_count() -> usize {
    std::env::var("KEYSTEAD_FORGERIES")
        .map_or(DEFAULT_FORGERY_COUNT, |count| count.parse().unwrap())
}

fn seeded_rng() -> Rng {
    let seed = std::env::var("KEYSTEAD_SEED").map_or(1, |seed| seed.parse().unwrap());
    Rng::with_seed(seed)
}

#[tokio::test]
async fn forged_and_replayed_requests_are_rejected() {
    let transcript = Arc::new(Transcript::default());
    let world = TwoRegions::new(|inner| {
        Arc::new(RecordingTransport { inner, transcript: Arc::clone(&transcript) })
    })
    .await;
    let id = create_replicated_key(&world.a, REGION_B).await;
    world.deliver_all().await;
    for _ in 0..5 {
        assert!(rotate_key(&world.a, id).await);
        world.deliver_all().await;
    }
    assert!(rotate_key(&world.a, id).await);
    let (view, peer) = (world.a.view(), peer_record(&world.a, &world.b));
    let standing = world.exchange_a.query_replica(&view, &peer, id).await.unwrap();
    assert_eq!(standing.state, KeyState::Enabled);
    let recorded = transcript.all();
    let before = state_affected_by_messages(&world.b.view(), "us-east-1", id);
    let mut random = seeded_rng();
    let (mut tried, mut taken) = (0, 0);
    while tried < forgery_count() {
        let (kind, signed) = &recorded[random.usize(0..recorded.len())];
        let replayed = random.usize(0..4) == 0;
        let forged = if replayed { signed.clone() } else { forge(&mut random, &recorded, signed) };
        let is_said = |kind: MessageKind| {
            recorded.iter().any(|(known, one)| *known == kind && *one == forged)
        };
        // Skip genuine greetings. Replaying one succeeds, but is harmless: an attacker cannot sign
        // a delivery for the session that it opens.
        if !is_said(MessageKind::Greeting) {
            tried += 1;
            taken += usize::from(world.exchange_b.answer_greeting(&forged).await.is_ok());
        }
        if *kind != MessageKind::Greeting {
            tried += 1;
            taken += usize::from(world.exchange_b.receive_delivery(&forged).await.is_ok());
            taken += usize::from(world.exchange_b.answer_replica_query(&forged).await.is_ok());
        }
    }
    println!("{tried} altered or replayed: {taken} taken");
    assert_eq!(taken, 0);
    assert_eq!(state_affected_by_messages(&world.b.view(), "us-east-1", id), before);
    world.deliver_all().await;
    assert_eq!(world.b.view().key(&id).unwrap().materials.len(), 7);
}

#[tokio::test]
async fn forged_and_replayed_responses_are_rejected() {
    let transcript = Arc::new(Transcript::default());
    let liars = Mutex::new(Vec::new());
    let world = TwoRegions::new(|inner| {
        let recorder = RecordingTransport { inner, transcript: Arc::clone(&transcript) };
        let (welcome, receipt) = (Mutex::default(), Mutex::default());
        let liar = Arc::new(ForgingTransport {
            recorder,
            forged_welcome: welcome,
            forged_receipt: receipt,
        });
        liars.lock().push(Arc::clone(&liar));
        liar
    })
    .await;
    let id = create_replicated_key(&world.a, REGION_B).await;
    world.deliver_all().await;
    let recorded = transcript.all();
    let liar = Arc::clone(&liars.lock()[0]);
    assert!(rotate_key(&world.a, id).await);
    let peer = peer_record(&world.a, &world.b);
    let before = state_affected_by_messages(&world.a.view(), REGION_B, id);
    let mut random = seeded_rng();
    let mut believed = 0;
    for _ in 0..forgery_count() / 10 {
        let answers: Vec<_> = recorded
            .iter()
            .filter(|(kind, _)| matches!(kind, MessageKind::Welcome | MessageKind::Receipt))
            .collect();
        let signed = &answers[random.usize(0..answers.len())].1;
        let replayed = random.usize(0..4) == 0;
        let lie = if replayed { signed.clone() } else { forge(&mut random, &recorded, signed) };
        let place = if random.bool() { &liar.forged_welcome } else { &liar.forged_receipt };
        *place.lock() = Some(lie);
        believed += usize::from(world.exchange_a.exchange_once(&peer).await.is_ok());
    }
    assert_eq!(believed, 0);
    assert_eq!(state_affected_by_messages(&world.a.view(), REGION_B, id), before);
    world.deliver_all().await;
    assert_eq!(world.b.view().key(&id).unwrap().materials.len(), 2);
}

/// Messages signed by a Region that is not a peer are rejected, whichever sender they name.
#[tokio::test]
async fn messages_from_a_non_peer_region_are_rejected() {
    let world = TwoRegions::new(|inner| Arc::new(inner)).await;
    let stranger = start_region("ap-south-1").await;
    ensure_region_identity(&stranger).await.unwrap();
    let exchange = PeerExchange::new(Arc::clone(&stranger));
    let view = stranger.view();
    let to = world.b.view().cluster_id().unwrap().bytes().to_vec();
    let own = view.cluster_id().unwrap().bytes().to_vec();
    let peers = world.a.view().cluster_id().unwrap().bytes().to_vec();
    for from in [own, peers] {
        let between = Some(Between { from, to: to.clone() });
        let greeting = Greeting { between: between.clone(), nonce: vec![7; 32] };
        let delivery = Delivery { between: between.clone(), ..Delivery::default() };
        let forged = exchange.sign(&view, &greeting).unwrap();
        assert!(world.exchange_b.answer_greeting(&forged).await.is_err());
        let forged = exchange.sign(&view, &delivery).unwrap();
        assert!(world.exchange_b.receive_delivery(&forged).await.is_err());
    }
}

/// A message signed as one type is rejected as another type, even if its bytes decode as both.
#[tokio::test]
async fn signatures_are_valid_for_one_message_type_only() {
    let world = TwoRegions::new(|inner| Arc::new(inner)).await;
    let view = world.a.view();
    let between = world.exchange_a.addressing_to(&view, &peer_record(&world.a, &world.b)).unwrap();
    let (between, session) = (Some(between), vec![7; 16]);
    let receipt = Receipt { between: between.clone(), session: session.clone(), through: 0 };
    let delivery = Delivery { between: between.clone(), session, letter: Vec::new() };
    let [receipt, delivery] = [
        world.exchange_a.sign(&view, &receipt).unwrap(),
        world.exchange_a.sign(&view, &delivery).unwrap(),
    ];
    assert_eq!(receipt.statement, delivery.statement);
    let b = world.b.view();
    assert!(world.exchange_b.verify_message::<Delivery>(&b, &delivery).is_ok());
    assert!(world.exchange_b.verify_message::<Delivery>(&b, &receipt).is_err());
    assert!(world.exchange_b.verify_message::<Welcome>(&b, &delivery).is_err());
    assert!(Signed::decode(&*delivery.encode_to_vec()).is_ok());
}
