//! Runs openraft's storage test suite on every store.

use std::sync::{Arc, Weak};
use std::time::Duration;

use keystead_crypto::keyring::{Keyring, RootKey};
use keystead_types::ClusterId;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::codec::Codec;
use crate::health::Health;
use crate::log::LogStore;
use crate::machine::{Machine, SnapshotStore};
use crate::store::{MemStore, RocksStore, SimStore};
use crate::traits::{Store, SystemClock};
use crate::types::TypeConfig;

enum StoreKind {
    Rocks,
    Memory,
    Simulated,
    SimulatedWithFlusherThread,
}

type OpenedStores = Arc<Mutex<Vec<Weak<dyn Store>>>>;

struct Builder {
    kind: StoreKind,
    codec: Codec,
    opened: OpenedStores,
}

impl Builder {
    fn new(kind: StoreKind) -> Self {
        let keyring = Keyring::new(&RootKey::generate().unwrap()).unwrap();
        let codec = Codec::new(Arc::new(keyring), ClusterId::new([7; 16]));
        Self { kind, codec, opened: OpenedStores::default() }
    }
}

impl StoreBuilder<TypeConfig, LogStore, Machine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, Machine), StorageError<TypeConfig>> {
        let folder = TempDir::new().unwrap();
        let store: Arc<dyn Store> = match self.kind {
            StoreKind::Rocks => Arc::new(RocksStore::open(&folder.path().join("db")).unwrap()),
            StoreKind::Memory => Arc::new(MemStore::new()),
            StoreKind::Simulated => Arc::new(SimStore::new()),
            StoreKind::SimulatedWithFlusherThread => Arc::new(SimStore::blocking()),
        };
        self.opened.lock().push(Arc::downgrade(&store));
        let snapshots = match self.kind {
            StoreKind::Rocks => SnapshotStore::open_dir(&folder.path().join("snapshots")).unwrap(),
            _ => SnapshotStore::in_memory(),
        };
        let health = Health::new();
        let log = LogStore::open(
            Arc::clone(&store),
            health.clone(),
            Arc::new(SystemClock),
            Arc::default(),
        )
        .unwrap();
        let machine = Machine::open(store, self.codec.clone(), health, Arc::new(snapshots));
        Ok((folder, log, machine.await.unwrap().0))
    }
}

#[tokio::test]
async fn suite_passes_on_rocksdb() {
    let builder = Builder::new(StoreKind::Rocks);
    let opened = Arc::clone(&builder.opened);
    Suite::test_all(builder).await.unwrap();
    // A flusher thread holds its store for a moment after the `LogStore` is dropped. Wait until all
    // stores are released, because a database that is still open at exit may crash the process.
    let is_open = || opened.lock().iter().any(|store| store.strong_count() > 0);
    for _ in 0..1000 {
        if !is_open() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(!is_open(), "a store is kept open");
    // Closing the last store also takes a moment.
    tokio::time::sleep(Duration::from_millis(200)).await;
}

#[tokio::test]
async fn suite_passes_in_memory() {
    Suite::test_all(Builder::new(StoreKind::Memory)).await.unwrap();
}

#[tokio::test]
async fn suite_passes_on_the_simulated_disk() {
    Suite::test_all(Builder::new(StoreKind::Simulated)).await.unwrap();
}

#[tokio::test]
async fn suite_passes_on_the_simulated_disk_with_a_flusher_thread() {
    Suite::test_all(Builder::new(StoreKind::SimulatedWithFlusherThread)).await.unwrap();
}
