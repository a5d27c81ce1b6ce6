//! Randomised tests: the link between two Regions breaks, and one Region takes over from the other.
//! The survivor must decrypt all earlier ciphertexts. Once the link is back, both must decrypt all.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use fastrand::Rng;
use keystead_crypto::blob::{self, ParsedBlob};
use keystead_crypto::context::CanonicalContext;
use keystead_region::region::RegionServer;
use keystead_state_machine::RegionPeer;
use keystead_types::{KeyId, KeyState};

use super::fixture::{
    REGION_A, REGION_B, TwoRegions, create_replicated_key, fail_over, rotate_key,
    update_primary_region,
};
use crate::ExchangeError;
use crate::transport::{LocalRegionTransport, RegionTransport};
use crate::wire::Signed;

/// The number of random runs. `KEYSTEAD_WORLDS` overrides it.
const RUNS: u64 = 3;
const OUTAGES: usize = 4;
const KEYS: usize = 3;
/// The number of operations before each outage, and again during the outage.
const STEPS_PER_PHASE: usize = 8;

struct BreakableTransport {
    inner: LocalRegionTransport,
    link_down: Arc<AtomicBool>,
}

impl BreakableTransport {
    fn link(&self) -> Result<&LocalRegionTransport, ExchangeError> {
        match self.link_down.load(Ordering::Relaxed) {
            true => Err(ExchangeError::Peer("the way is cut".to_owned())),
            false => Ok(&self.inner),
        }
    }
}

#[async_trait::async_trait]
impl RegionTransport for BreakableTransport {
    async fn greet(&self, peer: &RegionPeer, greeting: Signed) -> Result<Signed, ExchangeError> {
        self.link()?.greet(peer, greeting).await
    }

    async fn deliver(&self, peer: &RegionPeer, delivery: Signed) -> Result<Signed, ExchangeError> {
        let receipt = self.link()?.deliver(peer, delivery).await?;
        // The link may also break after the delivery, which loses the receipt.
        self.link().map(|_| receipt)
    }

    async fn ask_about_replica(
        &self,
        peer: &RegionPeer,
        question: Signed,
    ) -> Result<Signed, ExchangeError> {
        self.link()?.ask_about_replica(peer, question).await
    }
}

/// Encrypts with a key in a Region, if the key is usable there.
fn encrypt(region: &RegionServer, id: KeyId) -> Option<Vec<u8>> {
    let view = region.view();
    let key = view.key(&id).filter(|key| is_usable(key.state))?;
    let record = key.current_material()?;
    let material = region.unwrapped_material(&view, key, record).unwrap();
    Some(blob::encrypt(&material, &id, &record.id, &CanonicalContext::empty(), b"kept").unwrap())
}

fn is_usable(state: KeyState) -> bool {
    matches!(state, KeyState::Enabled | KeyState::Updating)
}

fn can_decrypt(region: &RegionServer, id: KeyId, ciphertext: &[u8]) -> bool {
    let view = region.view();
    let key = view.key(&id).unwrap();
    let parsed = ParsedBlob::parse(ciphertext).unwrap();
    let Some(record) = key.material_by_prefix(parsed.material_id_prefix()) else { return false };
    let material = region.unwrapped_material(&view, key, record).unwrap();
    blob::decrypt(&material, &parsed, &CanonicalContext::empty()).is_ok()
}

/// Runs a random operation on a key in a Region, and appends any new ciphertext to `kept`.
async fn random_operation(
    region: &RegionServer,
    id: KeyId,
    random: &mut Rng,
    kept: &mut Vec<(KeyId, Vec<u8>)>,
) {
    match random.usize(0..6) {
        0 => drop(rotate_key(region, id).await),
        1 => {
            let to = if region.name().as_str() == REGION_A { REGION_B } else { REGION_A };
            update_primary_region(region, id, &to.parse().unwrap()).await;
        }
        _ => kept.extend(encrypt(region, id).map(|ciphertext| (id, ciphertext))),
    }
    tokio::time::sleep(Duration::from_millis(random.u64(0..15))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_keeps_ciphertexts_decryptable_and_one_primary() {
    let worlds = std::env::var("KEYSTEAD_WORLDS").map_or(RUNS, |worlds| worlds.parse().unwrap());
    let first = std::env::var("KEYSTEAD_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut ciphertexts = 0;
    for seed in first..first + worlds {
        ciphertexts += run_seed(seed).await;
    }
    println!("{worlds} worlds with {OUTAGES} disasters each: {ciphertexts} ciphertexts; 0 lost");
    assert!(ciphertexts > 0);
}

async fn run_seed(seed: u64) -> usize {
    let link_down = Arc::new(AtomicBool::new(false));
    let world = TwoRegions::new(|inner| {
        Arc::new(BreakableTransport { inner, link_down: Arc::clone(&link_down) })
    })
    .await;
    world.start_exchanges();
    let regions = [&*world.a, &*world.b];
    let mut keys = Vec::new();
    for _ in 0..KEYS {
        keys.push(create_replicated_key(&world.a, REGION_B).await);
    }
    world.wait_until_settled().await;

    let (mut random, mut kept) = (Rng::with_seed(seed), Vec::new());
    for disaster in 0..OUTAGES {
        for _ in 0..STEPS_PER_PHASE {
            random_operation(
                regions[random.usize(0..2)],
                random.choice(&keys).copied().unwrap(),
                &mut random,
                &mut kept,
            )
            .await;
            // While both Regions are healthy, each can decrypt the other's ciphertexts at once.
            if let Some((id, ciphertext)) = kept.last() {
                let all = regions.iter().all(|region| can_decrypt(region, *id, ciphertext));
                assert!(all, "seed {seed}: a ciphertext of {id} opens in one region only");
            }
        }
        link_down.store(true, Ordering::Relaxed);
        let survivor = random.usize(0..2);
        // The Region that is declared lost is either dead, or runs on unaware of the failover.
        let is_dead = random.bool();
        let before = kept.len();
        for step in 0..STEPS_PER_PHASE {
            if step == STEPS_PER_PHASE / 2 && disaster % 4 != 3 {
                let lost = regions[1 - survivor].name();
                assert!(fail_over(regions[survivor], lost).await);
            }
            let at = if is_dead { survivor } else { random.usize(0..2) };
            random_operation(
                regions[at],
                random.choice(&keys).copied().unwrap(),
                &mut random,
                &mut kept,
            )
            .await;
        }
        for (id, ciphertext) in &kept[..before] {
            assert!(
                can_decrypt(regions[survivor], *id, ciphertext),
                "seed {seed}: lost with a region"
            );
        }
        link_down.store(false, Ordering::Relaxed);
        world.wait_until_settled().await;
        for id in &keys {
            let primaries = regions.iter().filter(|region| {
                region.view().key(id).is_some_and(|key| key.as_primary().is_some())
            });
            assert_eq!(primaries.count(), 1, "seed {seed}: the primaries of {id}");
        }
        for (id, ciphertext) in &kept {
            let all = regions.iter().all(|region| can_decrypt(region, *id, ciphertext));
            assert!(all, "seed {seed}: a ciphertext of {id} is lost");
        }
    }
    kept.len()
}
