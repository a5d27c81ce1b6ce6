//! Single nodes whose disks can be copied, and who share one store.

use std::ops::Bound::Unbounded;
use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_lifecycle::seals::{self, AutomaticSeals, ManualSealOptions, PreparedChanges};
use keystead_object_store::testkit::MemoryStore;
use keystead_raft::traits::{Batch, Clock, Column, Order, Store};
use keystead_raft::{
    ForkCause, MemStore, Member, Node, NodeMetadata, NodeOptions, SnapshotStore, offline,
};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{CLUSTER_VERSION, Command, View, apply, proto};
use keystead_types::{NodeId, UnixMillis};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::archive::{
    Archive, ArchiveFolder, ArchiveId, ArchivePlace, ArchiveReader, ConflictKind, Retention,
    write_forever,
};

pub const DAILY: Retention = Retention { base_interval: Duration::from_secs(86_400), bases: 1 };
pub const OFTEN: Retention = Retention { base_interval: Duration::from_secs(20), bases: 1 };

pub async fn wait(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

#[derive(Debug)]
struct PausedClock {
    began: UnixMillis,
    began_at: Instant,
}

impl Clock for PausedClock {
    fn unix_millis(&self) -> UnixMillis {
        self.began.plus(self.began_at.elapsed().as_millis().try_into().unwrap())
    }
}

pub struct Disk {
    rows: Arc<MemStore>,
    keyring: Arc<Keyring>,
    seals: Arc<[Seal]>,
    clock: Arc<PausedClock>,
}

pub struct Site {
    pub server: Arc<RegionServer>,
    pub place: Arc<ArchivePlace>,
    pub disk: Disk,
    archiving: JoinHandle<()>,
}

fn format_rows(view: &View, keyring: &Arc<Keyring>, term: u64) -> Arc<MemStore> {
    let metadata = NodeMetadata {
        cluster_id: view.cluster_id().unwrap(),
        node_id: NodeId(1),
        region: view.region().unwrap().clone(),
        wrapped_root_keys: view.wrapped_root_keys().to_vec(),
        incarnation: view.incarnation(),
    };
    let rows = MemStore::new();
    offline::write(&metadata, Member::default(), &rows, Arc::clone(keyring), (view, term)).unwrap();
    Arc::new(rows)
}

fn apply_offline(view: &mut View, operation: Operation) {
    let command = Command {
        authorised_at: u64::MAX,
        version: keystead_state_machine::required_version(&operation),
        operation: Some(operation),
        ..Command::default()
    };
    apply(view, view.applied_index() + 1, &command).unwrap();
}

impl Disk {
    /// Returns the disk of a new cluster whose log has 10,000 entries behind it.
    pub async fn new() -> Self {
        let region = "eu-central-1".parse().unwrap();
        let seals: Arc<[Seal]> = Arc::new([Seal::in_memory().unwrap()]);
        let setup = NodeSetup::single_node(&region, &DataLocation::Memory, &seals);
        let server = setup.open_or_initialise().await.unwrap();
        let mut view = server.view().with_applied_index(10_000);
        let raise = proto::RaiseVersion { version: CLUSTER_VERSION };
        apply_offline(&mut view, Operation::RaiseVersion(raise));
        let keyring = Arc::new(server.keyring().copy_up_to_root_epoch(u32::MAX));
        server.node().shutdown().await.unwrap();
        let clock = Arc::new(PausedClock { began: view.clock(), began_at: Instant::now() });
        Self { rows: format_rows(&view, &keyring, 5), keyring, seals, clock }
    }

    pub fn copy(&self) -> Self {
        let mut batch = Batch::default();
        for column in Column::ALL {
            let rows = self.rows.scan(column, (Unbounded, Unbounded), Order::Ascending, usize::MAX);
            for (key, value) in rows.unwrap() {
                batch.put(column, key, value);
            }
        }
        let rows = Arc::new(MemStore::new());
        rows.write(batch).unwrap();
        let keyring = self.keyring.copy_up_to_root_epoch(u32::MAX).with_seals(&self.seals).unwrap();
        let keyring = Arc::new(keyring);
        Self { rows, keyring, seals: Arc::clone(&self.seals), clock: Arc::clone(&self.clock) }
    }

    /// Starts a node on a copy of the disk, and waits until it serves or has stopped.
    pub async fn start(&self, store: &MemoryStore, retention: Retention) -> Site {
        let disk = self.copy();
        let metadata = NodeMetadata::read(&*disk.rows).unwrap().unwrap();
        let region = metadata.region.clone();
        let snapshots = SnapshotStore::in_memory();
        let mut options =
            NodeOptions::single_node(metadata, disk.rows.clone(), snapshots, disk.keyring.clone());
        options.clock = disk.clock.clone();
        let node = Node::start(options).await.unwrap();
        let place = ArchivePlace::new(store.storage("store"), retention);
        place.hold_reads(&node);
        let server = Arc::new(RegionServer::new(region, node, Arc::clone(&disk.keyring)));
        let archiving = tokio::spawn({
            let server = Arc::clone(&server);
            let place = Arc::clone(&place);
            async move { write_forever(server.node(), server.keyring(), &place).await }
        });
        let served = server.node().barrier(Instant::now() + Duration::from_secs(60)).await;
        wait(2).await;
        assert_eq!(served.is_ok(), server.node().fork().is_none());
        Site { server, place, disk, archiving }
    }
}

impl Site {
    pub async fn new(store: &MemoryStore, retention: Retention) -> Self {
        let site = Disk::new().await.start(store, retention).await;
        site.change(1).await;
        site
    }

    pub async fn stop(self) -> Disk {
        self.archiving.abort();
        self.server.node().shutdown().await.unwrap();
        self.disk
    }

    pub async fn propose(&self, operation: Operation) {
        self.server.propose_system_checked(operation).await.unwrap();
    }

    /// Makes changes, two seconds apart.
    pub async fn change(&self, count: usize) {
        for _ in 0..count {
            let account = self.server.view().applied_index();
            let access_key_id = format!("AK{account}");
            let create = proto::CreateAccount { account, access_key_id, ..Default::default() };
            self.propose(Operation::CreateAccount(create)).await;
            wait(2).await;
        }
    }

    pub async fn rotate_root_key(&self) {
        let prepared = PreparedChanges::default();
        let manual = ManualSealOptions { shares: None, passphrase: None, holders: Vec::new() };
        let preparing =
            seals::prepare_root_key(&self.server, &prepared, manual, AutomaticSeals::default());
        let (next, _) = preparing.await.unwrap();
        seals::rotate_root_key(&self.server, &prepared, &next.id).await.unwrap();
        wait(2).await;
    }

    /// Returns an operator's decision against this site, as far as it has come.
    pub fn replacement(&self, decision: u64) -> proto::ChooseHistory {
        let view = self.server.view();
        let replaced = proto::ReplacedIncarnation {
            incarnation: view.incarnation().0,
            last_index: view.applied_index(),
            decision,
        };
        proto::ChooseHistory { replaced: vec![replaced], ..Default::default() }
    }

    /// Returns the disk of a new incarnation that begins with this site's state.
    pub fn continued(&self, incarnation: u64, cause: proto::IncarnationCause) -> Disk {
        let mut view = View::clone(&self.server.view());
        let origin =
            proto::IncarnationOrigin { incarnation, cause: cause.into(), ..Default::default() };
        let choice = proto::ChooseHistory { origin: Some(origin), ..self.replacement(1) };
        let begin = proto::BeginIncarnation { incarnation, ..Default::default() };
        apply_offline(&mut view, Operation::BeginIncarnation(begin));
        apply_offline(&mut view, Operation::ChooseHistory(choice));
        let disk = self.disk.copy();
        Disk { rows: format_rows(&view, &disk.keyring, 100), ..disk }
    }

    pub fn id(&self) -> ArchiveId {
        ArchiveId::of(&self.server.view()).unwrap()
    }

    pub fn archive(&self) -> Archive {
        Archive { is_strict: true, places: vec![Arc::clone(&self.place)] }
    }

    pub fn site_loss(&self) -> String {
        self.archive().site_loss(&self.server.view(), false)
    }

    pub fn stopped_by(&self) -> Option<ForkCause> {
        self.server.node().fork().map(|fork| fork.cause())
    }

    pub fn conflicts(&self) -> Vec<ConflictKind> {
        self.place.status().conflicts(&self.server.view()).iter().map(|one| one.kind).collect()
    }

    /// `keystead_archive_failing` is 1 unless this is empty.
    pub fn failures(&self) -> String {
        self.place.status().failures(&self.server.view()).join("\n")
    }

    /// Checks that the visible files give all changes of this site.
    pub async fn assert_archived(&self, store: &MemoryStore) {
        let id = self.id();
        let folder = ArchiveFolder::new(store.snapshot().storage("judge"), format!("{id}/"), id);
        let end = self.place.status().end.map(|end| end.segment);
        let reader = ArchiveReader::open_visible(folder).await.unwrap();
        let (restored, _) = reader.restore_recent(self.server.keyring(), end).await.unwrap();
        assert!(restored.lineage().includes(self.server.view().lineage().last_tenure().unwrap()));
    }
}

pub fn files(store: &MemoryStore, extension: &str) -> Vec<String> {
    store.paths().into_iter().filter(|path| path.ends_with(extension)).collect()
}
