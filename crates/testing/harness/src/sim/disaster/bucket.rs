//! The bucket outside all sites, with the archive and the scheduled backups.
//!
//! It notes the state of whoever writes a file. So the judge knows what it holds, without a reader.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;
use keystead_backups::archive::{
    ArchivePlace, Retention, SegmentName, answer_roll_calls, write_forever,
};
use keystead_lifecycle::backup;
use keystead_object_store::driver::{Contents, Download, ListRequest, Page, ReadRequest};
use keystead_object_store::testkit::{MemoryStore, Refusal};
use keystead_object_store::{Driver, ErrorKind, Storage, StorageError};
use keystead_raft::traits::Clock;
use keystead_state_machine::View;
use keystead_types::Incarnation;
use parking_lot::Mutex;

use crate::sim::commands::SimulatedRegion;
use crate::sim::host::{Host, RunningNode};
use crate::sim::network::{BootId, HostId};

const NAME: &str = "s3://bucket";
/// Only a leap of the clocks makes a base due.
const RETENTION: Retention = Retention { base_interval: Duration::from_secs(86_400), bases: 2 };
const KEPT_BACKUPS: usize = 2;

/// The state at the end of the last segment that each process has written.
type ArchivedStates = Arc<Mutex<BTreeMap<BootId, Arc<View>>>>;

pub(super) struct Bucket {
    pub(super) has_archive: bool,
    cluster: Arc<SimulatedRegion>,
    store: MemoryStore,
    is_down: Cell<bool>,
    archived: ArchivedStates,
    backups: RefCell<VecDeque<StoredBackup>>,
    places: RefCell<BTreeMap<HostId, Arc<ArchivePlace>>>,
}

struct StoredBackup {
    path: String,
    view: Arc<View>,
}

/// The store as one node uses it.
struct NodeClient {
    store: MemoryStore,
    writer: RunningNode,
    archived: ArchivedStates,
}

impl Bucket {
    pub(super) fn new(seed: u64, cluster: Arc<SimulatedRegion>, has_archive: bool) -> Self {
        Self {
            has_archive,
            cluster,
            store: MemoryStore::new(seed),
            is_down: Cell::new(false),
            archived: Arc::default(),
            backups: RefCell::default(),
            places: RefCell::default(),
        }
    }

    pub(super) fn is_down(&self) -> bool {
        self.is_down.get()
    }

    pub(super) fn set_down(&self, is_down: bool) {
        self.is_down.set(is_down);
        let refusals = Vec::from_iter(is_down.then(|| refusal(ErrorKind::NoAnswer)));
        self.store.change_faults(|faults| faults.refusals = refusals);
    }

    /// In an outage a command is refused, because waiting for its timeouts would make a seed slow.
    pub(super) fn storage_for_command(&self) -> Storage {
        if !self.is_down() {
            return self.store.storage(NAME);
        }
        let refusing = MemoryStore::new(0);
        refusing.change_faults(|faults| faults.refusals = vec![refusal(ErrorKind::Refused)]);
        refusing.storage(NAME)
    }

    /// Lets a node that has just started ask the witness, write the archive and answer roll calls.
    pub(super) fn start_archiving(&self, host: &Host) {
        let Some(running) = host.running_node().filter(|_| self.has_archive) else { return };
        let client = NodeClient {
            store: self.store.clone(),
            writer: running.clone(),
            archived: Arc::clone(&self.archived),
        };
        let place = ArchivePlace::new(Storage::with_driver(NAME, Arc::new(client)), RETENTION);
        place.hold_reads(&running.node);
        self.places.borrow_mut().insert(host.id, Arc::clone(&place));
        let keyring = Arc::clone(&self.cluster.keyring);
        tokio::spawn(async move {
            let writer = write_forever(&running.node, &keyring, &place);
            let answers = answer_roll_calls(&running.node, &keyring, &place);
            running.unless_crashed(futures::future::join(writer, answers)).await
        });
    }

    /// Whether the node of this host alerts that the archive has another history.
    pub(super) fn alerts(&self, host: HostId, view: &View) -> bool {
        let places = self.places.borrow();
        places.get(&host).is_some_and(|place| !place.status().conflicts(view).is_empty())
    }

    /// Stores a backup as a node's schedule does, and removes the oldest one.
    pub(super) fn add_backup(&self, host: &Host, view: Arc<View>) -> Result<()> {
        let SimulatedRegion { cluster_id, region, keyring, .. } = &*self.cluster;
        let time = host.clock.unix_millis().to_string().replace(':', "");
        let ids = format!("{cluster_id}-{}-{}", view.incarnation(), host.node_id());
        let path = format!("{time}-{ids}-{region}.backup");
        let term = host.running_node().map_or(0, |running| running.node.status().term);
        let mut bytes = Vec::new();
        backup::write(&view, term, keyring, &mut bytes)?;
        self.store.put(&path, bytes);
        let mut backups = self.backups.borrow_mut();
        backups.retain(|backup| backup.path != path);
        backups.push_back(StoredBackup { path, view });
        if backups.len() > KEPT_BACKUPS
            && let Some(oldest) = backups.pop_front()
        {
            self.store.erase(&oldest.path);
        }
        Ok(())
    }

    /// Returns the states that can be had from the bucket now.
    pub(super) fn reachable_states(&self) -> Vec<Arc<View>> {
        if self.is_down() {
            return Vec::new();
        }
        let mut states = self.archived_states();
        states.extend(self.backups.borrow().iter().map(|backup| Arc::clone(&backup.view)));
        states
    }

    pub(super) fn has_archive_of(&self, incarnation: Incarnation) -> bool {
        self.archived_states().iter().any(|view| view.incarnation() == incarnation)
    }

    fn archived_states(&self) -> Vec<Arc<View>> {
        self.archived.lock().values().cloned().collect()
    }
}

fn refusal(kind: ErrorKind) -> Refusal {
    Refusal { operation: None, prefix: String::new(), kind }
}

#[async_trait]
impl Driver for NodeClient {
    async fn list(&self, request: &ListRequest<'_>) -> Result<Page, StorageError> {
        self.store.list(request).await
    }

    async fn read(&self, request: &ReadRequest<'_>) -> Result<Download, StorageError> {
        self.store.read(request).await
    }

    async fn write(
        &self,
        path: &str,
        contents: &Contents,
        metadata: &[(&str, &str)],
    ) -> Result<(), StorageError> {
        let view = self.writer.node.view();
        self.store.write(path, contents, metadata).await?;
        let segment = path.split_once('/').and_then(|(_, name)| SegmentName::parse(name));
        if segment.is_some_and(|segment| segment.last == view.applied_index()) {
            let mut archived = self.archived.lock();
            archived.insert(self.writer.boot_id, view);
        }
        Ok(())
    }

    async fn remove(&self, path: &str) -> Result<(), StorageError> {
        self.store.remove(path).await
    }
}
