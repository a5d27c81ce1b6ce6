//! The audit trail, as the rest of a node uses it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use keystead_audit_store::{Leaf, Retention, Store};
use keystead_background::spawn_blocking;
use keystead_state_machine::View;
use keystead_state_machine::proto::ChangeRecord;
use keystead_types::{NodeId, Region, UnixMillis};
use parking_lot::Mutex;
use smallvec::SmallVec;

use crate::change::{change_id, changes_after};
use crate::event::Event;
use crate::gate::Gate;
use crate::io_error::at;
use crate::outputs::Outputs;
use crate::plain_file::{PlainFile, Rotation};
use crate::queue::{Batch, Queue};
use crate::reserve::Reserve;
use crate::sink::Sink;
use crate::strangers::Strangers;
use crate::writer::{self, Shared, lock};
use crate::{AsText, RecentEvents};

const RESERVE_TIMEOUT: Duration = Duration::from_secs(2);

/// What a node needs to know to keep a floor of free space on the disk of its trail.
#[derive(Debug, Clone)]
pub struct SpaceSettings {
    /// The database may share the disk.
    pub data_dir: PathBuf,
    /// The setting `backup.folder`.
    pub backup_dir: Option<PathBuf>,
    /// The setting `audit.path`, unless that is a pipe or a device.
    pub plain_file: Option<PathBuf>,
    /// The setting `storage.min_free`.
    pub min_free_bytes: Option<u64>,
    /// Whether records of requests may be dropped when the disk is nearly full.
    pub drops_for_space: bool,
}

pub struct TrailOptions {
    pub region: Region,
    /// The name of this member.
    pub node: Option<Arc<str>>,
    /// The time of the events that the trail writes about itself.
    pub clock: fn() -> UnixMillis,
    pub store: Option<(PathBuf, Retention)>,
    /// `None` if the trail keeps no floor, as on a development node.
    pub space: Option<SpaceSettings>,
    pub plain_file: Option<PathBuf>,
    pub rotation: Option<Rotation>,
    /// What searches read if there is no store.
    pub recent: Option<Arc<RecentEvents>>,
    pub sinks: Vec<Arc<dyn Sink>>,
    pub syncs_before_reply: bool,
}

impl TrailOptions {
    /// Returns the options of a trail that writes nowhere.
    pub fn new(region: Region, clock: fn() -> UnixMillis) -> Self {
        Self {
            region,
            clock,
            node: None,
            store: None,
            space: None,
            plain_file: None,
            rotation: None,
            recent: None,
            sinks: Vec::new(),
            syncs_before_reply: false,
        }
    }
}

/// A record was not written. The request that it belongs to must not be answered.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the audit trail cannot be written: {0}")]
pub struct NotRecorded(Arc<str>);

pub struct AuditTrail {
    shared: Arc<Shared>,
    recent: Option<Arc<RecentEvents>>,
    node: Option<Arc<str>>,
    space: Option<SpaceSettings>,
    pub gate: Gate,
}

impl AuditTrail {
    pub fn open(options: TrailOptions) -> io::Result<Self> {
        let TrailOptions { region, clock, plain_file: path, recent, mut sinks, .. } = options;
        let plain_file = path.as_deref().map(|path| PlainFile::open(path, options.rotation, clock));
        let plain_file = plain_file.transpose()?;
        let open = |(dir, retention): (PathBuf, _)| {
            Store::open(&dir, retention, path.as_deref()).map_err(at(&dir))
        };
        let store = options.store.map(open).transpose()?;
        let reserve =
            store.as_ref().map(|store| Reserve::open(store.dir(), store.retention().max_bytes));
        sinks.splice(..0, recent.iter().map(|recent| recent.clone() as Arc<dyn Sink>));
        let shared = Arc::new(Shared {
            region,
            clock,
            syncs_before_reply: options.syncs_before_reply,
            queue: Queue::default(),
            outputs: Outputs { plain_file, sinks, store },
            strangers: Mutex::new(Strangers::new()),
            // A disk without room for one more file must not keep the node from voting.
            reserve: reserve.and_then(Result::ok).map(Mutex::new),
            last_change: Mutex::new(None),
            sync_error: Mutex::new(None),
        });
        writer::start(&shared)?;
        Ok(Self { shared, recent, node: options.node, space: options.space, gate: Gate::default() })
    }

    pub fn store(&self) -> Option<&Store> {
        self.shared.outputs.store.as_ref()
    }

    pub fn space_settings(&self) -> Option<&SpaceSettings> {
        self.space.as_ref()
    }

    pub fn recent(&self) -> Option<&RecentEvents> {
        self.recent.as_deref()
    }

    /// Returns the directory whose disk the trail needs.
    pub fn dir(&self) -> Option<&Path> {
        self.store().map(Store::dir).or_else(|| self.shared.outputs.plain_file.as_ref()?.dir())
    }

    pub fn has_unbounded_file(&self) -> bool {
        self.shared.outputs.plain_file.as_ref().is_some_and(PlainFile::is_unbounded)
    }

    /// Names this member in the event of a request that it takes.
    pub fn add_node(&self, event: &mut Event) {
        if let Some(node) = &self.node {
            event.additional_data_mut().keystead_node = Some(AsText(node.clone()));
        }
    }

    async fn submit(&self, fill: impl FnOnce(&mut Batch)) -> Result<(), NotRecorded> {
        self.shared.queue.submit(fill).await.map_err(NotRecorded)
    }

    fn records_of(&self, event: &mut Event) -> Records {
        let is_change = event.is_local_change();
        self.hashed(event.finish_lines(), is_change)
    }

    /// The caller's thread hashes the records, because all requests of a node share one writer.
    fn hashed(&self, lines: Vec<u8>, is_change: bool) -> Records {
        let mut leaves = SmallVec::new();
        if self.store().is_some() {
            leaves.extend(Leaf::of_lines(&lines));
        }
        Records { lines, leaves, is_change }
    }

    /// Writes an event, and its copies for other accounts.
    pub async fn record(&self, event: &mut Event) -> Result<(), NotRecorded> {
        if event.is_unauthenticated() && !lock(&self.shared.strangers).admit(event) {
            return Ok(());
        }
        if self.gate.is_holding() && !event.is_unauthenticated() {
            Box::pin(self.gate.wait()).await;
        }
        let (records, mut is_refused) = (self.records_of(event), false);
        // The queue is locked here, so no such record can follow the sync that ends a handover.
        let add = |batch: &mut Batch| match self.gate.is_refusing() {
            true => is_refused = true,
            false => records.add_to(batch),
        };
        self.submit(add).await?;
        if is_refused { Err(leaving()) } else { Ok(()) }
    }

    /// Writes an event without waiting for the result.
    pub fn record_later(&self, mut event: Event) {
        let records = self.records_of(&mut event);
        self.shared.queue.push(|batch| records.add_to(batch));
    }

    /// Writes the event of an operator's call. If the trail cannot be written, uses the reserve.
    pub async fn record_operator(&self, mut event: Event) -> Result<(), NotRecorded> {
        event.aws_region.get_or_insert_with(|| AsText(self.shared.region.clone()));
        let (is_read_only, records) = (event.read_only == Some(true), self.records_of(&mut event));
        let written = self.submit(|batch| {
            records.add_to(batch);
            batch.syncs |= records.is_change;
        });
        let Err(failure) = written.await else { return Ok(()) };
        let shared = self.shared.clone();
        let reserving = spawn_blocking(move || {
            shared
                .reserve
                .as_ref()
                .is_some_and(|reserve| lock(reserve).add(&records.lines, is_read_only).is_ok())
        });
        match tokio::time::timeout(RESERVE_TIMEOUT, reserving).await {
            Ok(Ok(true)) => Ok(()),
            _ => Err(failure),
        }
    }

    /// Checks that an operator's change can be recorded, if only in the reserve.
    pub async fn check_for_operator(&self) -> Result<(), NotRecorded> {
        let reserve = self.shared.reserve.as_ref().and_then(|reserve| reserve.try_lock());
        if reserve.map(|reserve| reserve.has_room_for_change()) == Some(true) {
            return Ok(());
        }
        self.submit(|batch| batch.checks = true).await
    }

    /// Checks that the files can be written now.
    pub async fn check(&self) -> Result<(), NotRecorded> {
        if self.gate.is_refusing() {
            return Err(leaving());
        }
        self.submit(|batch| batch.checks = true).await
    }

    /// Checks the files only if the last write failed.
    pub async fn check_after_failure(&self) -> Result<(), NotRecorded> {
        if self.gate.is_refusing() {
            return Err(leaving());
        }
        if self.has_failed() { Box::pin(self.check()).await } else { Ok(()) }
    }

    pub fn has_failed(&self) -> bool {
        self.shared.queue.has_failed.load(Ordering::Relaxed)
    }

    /// Writes the replicated records of changes that are new in `view`. `node` is this node.
    pub async fn record_changes(&self, node: NodeId, view: Arc<View>) -> Result<(), NotRecorded> {
        if self.unwritten_changes(&view).next().is_none() {
            return Ok(());
        }
        self.submit(|batch| {
            if batch.view.as_ref().is_none_or(|(_, old)| old.applied_index() < view.applied_index())
            {
                batch.view = Some((node, view));
            }
        })
        .await
    }

    pub fn unwritten_changes<'v>(
        &self,
        view: &'v View,
    ) -> impl Iterator<Item = &'v ChangeRecord> + use<'v> {
        changes_after(view, *lock(&self.shared.last_change))
    }

    /// Returns the number of the last replicated change that is written.
    pub fn written_through(&self, view: &View) -> u64 {
        let last =
            lock(&self.shared.last_change).filter(|last| last.stream == change_id(view, 0).stream);
        last.map_or(0, |last| last.number)
    }

    /// Writes the lines of changes that another member made but has not written.
    pub async fn adopt(&self, lines: Vec<u8>) -> Result<(), NotRecorded> {
        let records = self.hashed(lines, false);
        self.submit(|batch| {
            records.add_to(batch);
            // The check opens a segment, which so gets the present time and not that of these lines.
            (batch.checks, batch.syncs) = (true, true);
        })
        .await
    }

    /// Waits until all records so far are on disk.
    pub async fn sync(&self) -> Result<(), NotRecorded> {
        self.submit(|batch| batch.syncs = true).await
    }

    /// Opens the plain file again by its path. If that fails, the previous file stays in use.
    pub fn reopen(&self) {
        self.shared.queue.push(|batch| batch.reopens = true);
    }

    /// Writes what waits, and takes no further records.
    pub async fn close(&self) -> Result<(), NotRecorded> {
        self.submit(|batch| (batch.syncs, batch.is_last) = (true, true)).await
    }
}

impl Drop for AuditTrail {
    fn drop(&mut self) {
        self.shared.queue.push(|batch| batch.is_last = true);
    }
}

fn leaving() -> NotRecorded {
    NotRecorded("the node is being removed".into())
}

/// Whole lines for the trail, with their hashes if it has a store.
struct Records {
    lines: Vec<u8>,
    leaves: SmallVec<Leaf, 1>,
    /// Whether they record a change that is not in the replicated state.
    is_change: bool,
}

impl Records {
    fn add_to(&self, batch: &mut Batch) {
        batch.lines.extend_from_slice(&self.lines);
        batch.leaves.extend_from_slice(&self.leaves);
        if self.is_change {
            batch.local_changes.extend_from_slice(&self.lines);
        }
    }
}
