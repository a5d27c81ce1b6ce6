//! Tests that dropped, duplicated or delayed messages neither lose a change nor apply it twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use fastrand::Rng;
use keystead_region::region::RegionServer;
use keystead_state_machine::{Key, RegionPeer};
use keystead_types::{KeyId, KeyState};
use parking_lot::Mutex;

use super::fixture::{
    REGION_A, REGION_B, TwoRegions, create_replicated_key, rotate_key, update_primary_region,
};
use crate::ExchangeError;
use crate::transport::{LocalRegionTransport, RegionTransport};
use crate::wire::Signed;

/// The number of seeds to run. The environment variable `KEYSTEAD_WORLDS` overrides it.
const RUNS: u64 = 3;
/// The number of operations in each run.
const STEPS: usize = 60;
const KEY_COUNT: usize = 4;

/// A transport that drops, duplicates and delays messages until `faults_disabled` is set.
struct UnreliableTransport {
    inner: LocalRegionTransport,
    rng: Mutex<Rng>,
    faults_disabled: Arc<AtomicBool>,
}

enum Fault {
    DropRequest,
    DropResponse,
    Duplicate,
    DelayMs(u64),
    None,
}

impl UnreliableTransport {
    fn next_fault(&self) -> Fault {
        if self.faults_disabled.load(Ordering::Relaxed) {
            return Fault::None;
        }
        let mut random = self.rng.lock();
        match random.usize(0..10) {
            0 | 1 => Fault::DropRequest,
            2 | 3 => Fault::DropResponse,
            4 | 5 => Fault::Duplicate,
            6 => Fault::DelayMs(random.u64(1..30)),
            _ => Fault::None,
        }
    }
}

fn dropped_error() -> ExchangeError {
    ExchangeError::Peer("it is lost".to_owned())
}

#[async_trait::async_trait]
impl RegionTransport for UnreliableTransport {
    async fn greet(&self, peer: &RegionPeer, greeting: Signed) -> Result<Signed, ExchangeError> {
        match self.next_fault() {
            Fault::DropRequest | Fault::DropResponse => return Err(dropped_error()),
            Fault::DelayMs(ms) => tokio::time::sleep(Duration::from_millis(ms)).await,
            Fault::Duplicate => drop(self.inner.greet(peer, greeting.clone()).await),
            Fault::None => {}
        }
        self.inner.greet(peer, greeting).await
    }

    async fn deliver(&self, peer: &RegionPeer, delivery: Signed) -> Result<Signed, ExchangeError> {
        match self.next_fault() {
            Fault::DropRequest => return Err(dropped_error()),
            Fault::DelayMs(ms) => tokio::time::sleep(Duration::from_millis(ms)).await,
            Fault::None => {}
            Fault::DropResponse => {
                let _ = self.inner.deliver(peer, delivery).await;
                return Err(dropped_error());
            }
            Fault::Duplicate => {
                let first = self.inner.deliver(peer, delivery.clone()).await;
                assert!(self.inner.deliver(peer, delivery).await.is_err(), "taken twice");
                return first;
            }
        }
        self.inner.deliver(peer, delivery).await
    }

    async fn ask_about_replica(
        &self,
        peer: &RegionPeer,
        question: Signed,
    ) -> Result<Signed, ExchangeError> {
        self.inner.ask_about_replica(peer, question).await
    }
}

/// Returns the primary Region of a key, or `None` unless there is exactly one.
fn primary(world: &TwoRegions, id: KeyId) -> Option<&Arc<RegionServer>> {
    let is_primary = |region: &RegionServer| {
        region.view().key(&id).is_some_and(|key| key.as_primary().is_some())
    };
    let (a, b) = (is_primary(&world.a), is_primary(&world.b));
    match (a, b) {
        (true, false) => Some(&world.a),
        (false, true) => Some(&world.b),
        _ => None,
    }
}

/// Returns the properties of a key that must be equal in both Regions.
fn shared_properties(key: &Key) -> impl PartialEq + std::fmt::Debug + use<> {
    let materials: Vec<_> = key.materials.iter().map(|one| (one.id, one.state)).collect();
    let relatives = key.multi_region.as_deref().unwrap();
    (materials, key.current_material, key.rotation.clone(), relatives.primary.clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regions_converge_with_one_primary_despite_network_faults() {
    let worlds = std::env::var("KEYSTEAD_WORLDS").map_or(RUNS, |worlds| worlds.parse().unwrap());
    let first = std::env::var("KEYSTEAD_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (mut rotations, mut promotions) = (0, 0);
    for seed in first..first + worlds {
        let done = run_seed(seed).await;
        (rotations, promotions) = (rotations + done.0, promotions + done.1);
    }
    println!("{worlds} worlds: {rotations} rotations, {promotions} promotions; 0 lost");
    assert!(rotations > 0 && promotions > 0);
}

async fn run_seed(seed: u64) -> (usize, usize) {
    let faults_disabled = Arc::new(AtomicBool::new(false));
    let world = TwoRegions::new(|inner| {
        let rng = Mutex::new(Rng::with_seed(seed));
        Arc::new(UnreliableTransport { inner, rng, faults_disabled: Arc::clone(&faults_disabled) })
    })
    .await;
    world.start_exchanges();
    let mut keys = Vec::new();
    for _ in 0..KEY_COUNT {
        keys.push((create_replicated_key(&world.a, REGION_B).await, 1));
    }
    let mut rng = Rng::with_seed(seed);
    let mut promotions = 0;
    for _ in 0..STEPS {
        let (id, materials) = &mut keys[rng.usize(0..KEY_COUNT)];
        let Some(region) = primary(&world, *id) else { continue };
        if rng.usize(0..3) == 0 {
            let to = if region.name() == world.a.name() { REGION_B } else { REGION_A };
            promotions +=
                usize::from(update_primary_region(region, *id, &to.parse().unwrap()).await);
        } else {
            *materials += usize::from(rotate_key(region, *id).await);
        }
        tokio::time::sleep(Duration::from_millis(rng.u64(0..40))).await;
    }
    faults_disabled.store(true, Ordering::Relaxed);
    world.wait_until_settled().await;
    let mut rotations = 0;
    for (id, materials) in keys {
        assert!(primary(&world, id).is_some(), "seed {seed}: {id} has no one primary");
        let views = [world.a.view(), world.b.view()];
        let [a, b] = views.each_ref().map(|view| view.key(&id).unwrap());
        assert_eq!(shared_properties(a), shared_properties(b), "seed {seed}: {id}");
        assert_eq!([a.state, b.state], [KeyState::Enabled; 2]);
        assert_eq!(a.materials.len(), materials, "seed {seed}: rotations of {id}");
        rotations += materials - 1;
    }
    (rotations, promotions)
}
