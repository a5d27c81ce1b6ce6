//! The directory of a node's audit trail, with its logs.

mod changes;
mod dropping;
mod duplicates;
mod floor;
mod holdings;
mod inheritance;
mod maintenance;
mod permissions;
mod signing;
mod verification;

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::change_id::ChangeId;
use crate::drop_note::DropNote;
use crate::import::Import;
use crate::log::{Log, LogName, remove_empty_end};
use crate::note::Signer;
use crate::retention::{Dropped, Retention};
use crate::segment::Segment;
use crate::{evidence, files};

pub use changes::ChangeLines;
pub use floor::{DeliveredRecords, Deliveries, SpaceToFree};
pub use inheritance::TrailFile;
pub use maintenance::{ClusterStage, Round};
pub use signing::Anchor;

/// A segment takes this part of the size limit before it is packed, within the bounds below.
const SEGMENTS_PER_STORE: u64 = 16;
const SEGMENT_BYTES: Range<u64> = 64 * 1024..64 << 20;

/// Something that has happened to a store, and that needs a record.
#[derive(Debug, Clone)]
pub enum Incident {
    /// A start found these records after the last signed checkpoint, as a crash leaves them.
    Adopted(LogName, Range<u64>),
    Dropped(Dropped),
    /// The files of this log did not continue its anchor, so it has a new tree.
    Restarted(LogName),
    /// A file is not as the node wrote it.
    Damaged {
        file: String,
        cause: String,
    },
    /// These bytes of the plain file were copied into the log `earlier`.
    Imported(Range<u64>),
    /// These were not, because the node has signed before.
    ImportRefused(Range<u64>),
    /// The trail with this name has appeared in `inherited`.
    Inherited(String),
}

pub struct Store {
    dir: PathBuf,
    retention: Retention,
    logs: [Log; 3],
    /// The trails of former members, by the names of their directories.
    inherited: Mutex<BTreeMap<String, Arc<Store>>>,
    signer: Mutex<Option<Arc<Signer>>>,
    /// Keeps a replaced key from signing after the new one.
    signing: Mutex<()>,
    drop_note: Mutex<DropNote>,
    /// The time of the last maintenance, in seconds.
    now: AtomicU64,
    /// Held while files are packed, dropped, verified or proved. Contains the unfinished import.
    maintenance: Mutex<Option<Import>>,
    is_importing: AtomicBool,
    /// Of an inherited trail: whether the heir has looked for unsigned records at its end.
    is_resumed: AtomicBool,
    history: OnceLock<Vec<ChangeId>>,
    incidents: Mutex<Vec<Incident>>,
    /// `None` if the store takes no records.
    lock: Option<File>,
}

impl Store {
    /// Opens a directory for writing, and creates it if it is missing. A new store copies what
    /// `plain_file` has now.
    pub fn open(dir: &Path, retention: Retention, plain_file: Option<&Path>) -> io::Result<Self> {
        files::create_dir(dir)?;
        rustix::fs::access(dir, rustix::fs::Access::WRITE_OK)?;
        let lock = File::open(dir)?;
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(io::Error::other("another node uses this directory"));
        }
        LogName::ALL.iter().try_for_each(|log| remove_empty_end(&dir.join(log.as_str())))?;
        let mut store = Self::load(dir, retention)?;
        if store.move_forgeries() {
            store = Self { incidents: store.incidents, ..Self::load(dir, retention)? };
        }
        for log in &store.logs {
            let adopted = log.resume()?;
            if !adopted.is_empty() {
                store.report(Incident::Adopted(log.name, adopted));
            }
        }
        store.find_inherited()?;
        let import =
            Import::open((dir, retention.max_bytes), plain_file, store.log(LogName::Earlier))?;
        let is_importing = import.is_some().into();
        Ok(Self { is_importing, maintenance: Mutex::new(import), lock: Some(lock), ..store })
    }

    /// Returns whether it has changed a file. If the disk has no room for that, the node adopts the
    /// forgery, and searches show it beside the original.
    fn move_forgeries(&self) -> bool {
        for log in &self.logs {
            for segment in log.segments().iter().filter(|one| one.contents().plain.is_some()) {
                if evidence::move_forgeries(&self.dir, &self.logs, (log.name, segment))
                    .unwrap_or(false)
                {
                    self.report_damage(
                        segment,
                        "a record after its last checkpoint contradicts an earlier one",
                    );
                }
            }
        }
        !self.incidents.lock().is_empty()
    }

    /// Opens a directory or a copy of one, to search, verify or prove. Nothing is changed.
    pub fn open_read_only(dir: &Path) -> io::Result<Self> {
        dir.read_dir()?;
        if !LogName::ALL.iter().any(|log| dir.join(log.as_str()).is_dir()) {
            return Err(files::invalid(
                "it has neither `requests` nor `changes`: it is no audit trail",
            ));
        }
        let all = u64::MAX;
        let (keep_requests_for, keep_changes_for, max_bytes) = (all, all, all);
        let drops_at_limit = false;
        let store = Self::load(
            dir,
            Retention { keep_requests_for, keep_changes_for, max_bytes, drops_at_limit },
        )?;
        store.find_inherited().map(|_| store)
    }

    /// Returns the size at which a segment is closed and packed.
    pub fn segment_bytes(retention: &Retention) -> u64 {
        (retention.max_bytes / SEGMENTS_PER_STORE).clamp(SEGMENT_BYTES.start, SEGMENT_BYTES.end)
    }

    fn load(dir: &Path, retention: Retention) -> io::Result<Self> {
        let segment_bytes = Self::segment_bytes(&retention);
        let [earlier, requests, changes] =
            LogName::ALL.map(|name| Log::load(dir, name, segment_bytes));
        Ok(Self {
            dir: dir.to_owned(),
            retention,
            logs: [earlier?, requests?, changes?],
            inherited: Mutex::default(),
            signer: Mutex::default(),
            signing: Mutex::default(),
            drop_note: Mutex::new(DropNote::read(dir)),
            now: AtomicU64::new(0),
            maintenance: Mutex::new(None),
            is_importing: AtomicBool::new(false),
            is_resumed: AtomicBool::new(false),
            history: OnceLock::new(),
            incidents: Mutex::default(),
            lock: None,
        })
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn retention(&self) -> &Retention {
        &self.retention
    }

    pub fn log(&self, name: LogName) -> &Log {
        &self.logs[name as usize]
    }

    pub(crate) fn logs(&self) -> &[Log] {
        &self.logs
    }

    pub fn inherited(&self) -> BTreeMap<String, Arc<Self>> {
        self.inherited.lock().clone()
    }

    /// Returns the size that counts for the limit. Files that the node did not write are left out.
    pub fn bytes_on_disk(&self) -> u64 {
        LogName::ALL.into_iter().map(|log| self.bytes_of(log)).sum()
    }

    fn bytes_of(&self, log: LogName) -> u64 {
        let own = self.log(log).own_segments().into_iter().map(|one| one.contents().bytes_on_disk);
        own.chain(self.inherited().values().map(|store| store.bytes_of(log))).sum()
    }

    pub fn sync(&self) -> io::Result<()> {
        self.logs.iter().try_for_each(Log::sync)
    }

    /// A node starts a segment of requests when it starts, and never drops the last one.
    pub fn is_copy_without_requests(&self) -> bool {
        self.lock.is_none() && self.log(LogName::Requests).segments().is_empty()
    }

    pub fn take_incidents(&self) -> Vec<Incident> {
        let mut incidents = std::mem::take(&mut *self.incidents.lock());
        incidents.extend(self.inherited().values().flat_map(|store| store.take_incidents()));
        incidents
    }

    fn report(&self, incident: Incident) {
        self.incidents.lock().push(incident);
    }

    fn report_damage(&self, segment: &Segment, cause: &str) {
        let file = segment.files.journal().with_extension("*").display().to_string();
        self.report(Incident::Damaged { file, cause: cause.to_owned() });
    }
}
