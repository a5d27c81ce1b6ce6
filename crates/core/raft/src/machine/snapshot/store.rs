//! Stores snapshots in a directory, or in memory for nodes without persistent storage.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};

use super::{header_and_plaintext_digest, verify_digest};
use crate::failpoint::{self, crash_point};
use crate::snapshot_data::{IncomingSnapshot, SnapshotData};
use crate::types::{LogId, Snapshot, SnapshotMeta};

const EXTENSION: &str = "snapshot";
const DRAFT_FILE: &str = "draft.tmp";

#[derive(Debug)]
pub struct SnapshotStore {
    dir: Option<PathBuf>,
    current: Mutex<Option<StoredSnapshot>>,
    // Allows one draft (a snapshot being written) at a time, because all drafts use `DRAFT_FILE`.
    draft_lock: Mutex<()>,
}

#[derive(Debug, Clone)]
struct StoredSnapshot {
    snapshot: Snapshot<SnapshotData>,
    digest: [u8; 32],
    /// False until the bytes of a file from an earlier run were compared with their digest.
    is_verified: bool,
    is_known_damaged: bool,
}

impl SnapshotStore {
    /// Opens a store in this directory, which is created if necessary. Removes the files that an
    /// interrupted write left behind.
    pub fn open_dir(folder: &Path) -> io::Result<Self> {
        let store = Self::open_dir_unverified(folder)?;
        store.discard_if_damaged();
        Ok(store)
    }

    /// Like [`Self::open_dir`], but does not read all of the only snapshot, which may take seconds. A
    /// node verifies it at its start if it needs it, and otherwise afterwards.
    pub fn open_dir_unverified(folder: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        let (mut found, mut superseded) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.file_name().is_some_and(|name| name == DRAFT_FILE) {
                superseded.push(path);
            } else if path.extension().is_some_and(|suffix| suffix == EXTENSION) {
                found.extend(open_file(&path).map(|kept| (path, kept)));
            }
        }
        if found.len() > 1 {
            found.retain(|(_, kept)| kept.is_intact(folder));
        }
        found.sort_by_key(|(_, kept)| kept.last_log_id());
        let newest = found.pop();
        superseded.extend(found.into_iter().map(|(path, _)| path));
        for path in superseded {
            fs::remove_file(path)?;
        }
        let current = Mutex::new(newest.map(|(_, kept)| kept));
        Ok(Self { dir: Some(folder.to_owned()), current, draft_lock: Mutex::new(()) })
    }

    /// Returns a store in memory with the newest intact snapshot of a directory, which stays as it is.
    pub fn read_dir(folder: &Path) -> io::Result<Self> {
        let mut found = Vec::new();
        if folder.try_exists()? {
            for entry in fs::read_dir(folder)? {
                let path = entry?.path();
                if path.extension().is_some_and(|suffix| suffix == EXTENSION) {
                    found.extend(open_file(&path).filter(|kept| kept.is_intact(folder)));
                }
            }
        }
        let newest = found.into_iter().max_by_key(StoredSnapshot::last_log_id);
        Ok(Self { current: Mutex::new(newest), ..Self::in_memory() })
    }

    pub fn in_memory() -> Self {
        Self { dir: None, current: Mutex::new(None), draft_lock: Mutex::new(()) }
    }

    /// Returns the store as it would be after a power failure.
    #[cfg(any(test, feature = "testkit"))]
    pub fn after_crash(&self) -> Self {
        let current = Mutex::new(self.lock().clone());
        Self { dir: self.dir.clone(), current, draft_lock: Mutex::new(()) }
    }

    /// Returns the last log index of the current snapshot, and the digest of its plaintext records.
    /// The digest is the same on every member.
    pub fn current_digest(&self) -> Option<(u64, [u8; 32])> {
        let current = self.lock();
        let kept = current.as_ref()?;
        Some((kept.last_log_id()?.index, kept.digest))
    }

    pub(crate) fn current(&self) -> Option<Snapshot<SnapshotData>> {
        self.lock().as_ref().map(|kept| kept.snapshot.clone())
    }

    /// Returns whether the current snapshot differs from its digest. This reads all of it, once.
    pub(crate) fn is_damaged(&self) -> bool {
        let current = self.lock().clone();
        let Some((kept, folder)) = current.zip(self.dir.as_deref()) else { return false };
        if !kept.is_intact(folder) {
            if let Some(current) = self.lock().as_mut() {
                current.is_known_damaged |=
                    current.snapshot.snapshot.ptr_eq(&kept.snapshot.snapshot);
            }
            return true;
        }
        // A snapshot that has replaced it meanwhile was written by this process.
        self.lock().iter_mut().for_each(|kept| kept.is_verified = true);
        false
    }

    /// Like [`Self::is_damaged`], but also reads a snapshot that was intact before.
    pub(crate) fn is_damaged_now(&self) -> bool {
        self.lock().iter_mut().for_each(|kept| kept.is_verified = false);
        self.is_damaged()
    }

    /// Handles the error of a failed build. If the current snapshot is damaged, returns that snapshot
    /// instead of the error, because a failed repair must not stop the node.
    pub(crate) fn keep_if_damaged(&self, error: io::Error) -> io::Result<Snapshot<SnapshotData>> {
        let damaged = self.lock().clone().filter(|kept| kept.is_known_damaged);
        let Some((kept, folder)) = damaged.zip(self.dir.as_deref()) else { return Err(error) };
        tracing::error!(%error, "cannot replace the damaged snapshot");
        let _turn = self.draft_lock.lock();
        // The draft may have filled the disk. If it stays, the next draft overwrites it.
        let _ = fs::remove_file(folder.join(DRAFT_FILE));
        Ok(kept.snapshot)
    }

    /// Call this only before Raft starts, which expects a snapshot to stay.
    pub(crate) fn discard_if_damaged(&self) {
        if self.is_damaged() {
            *self.lock() = None;
        }
    }

    /// Discards the current snapshot if it ends before `index`, up to which the log is purged. Such
    /// a snapshot was left by an earlier node that used this directory.
    pub(crate) fn discard_if_before(&self, index: u64) -> io::Result<()> {
        let mut current = self.lock();
        if current
            .as_ref()
            .is_none_or(|kept| kept.last_log_id().is_some_and(|last| last.index >= index))
        {
            return Ok(());
        }
        *current = None;
        drop(current);
        self.remove_superseded(None)
    }

    pub(crate) fn is_blocking(&self) -> bool {
        self.dir.is_some()
    }

    /// Stores a received snapshot. Does nothing if `data` is already the current snapshot.
    pub(crate) fn store_received(&self, meta: SnapshotMeta, data: &SnapshotData) -> io::Result<()> {
        if self.current().is_some_and(|current| current.snapshot.ptr_eq(data)) {
            return Ok(());
        }
        let mut draft = self.new_draft()?;
        io::copy(&mut data.reader(), &mut draft)?;
        self.commit_draft(draft, meta).map(|_| ())
    }

    /// Creates a buffer for receiving a snapshot. Its file is unlinked at once, so an incomplete
    /// transfer leaves nothing behind.
    pub(crate) fn new_incoming_snapshot(&self) -> io::Result<IncomingSnapshot> {
        let Some(folder) = &self.dir else { return Ok(IncomingSnapshot::Memory(Vec::new())) };
        let number = INCOMING_COUNTER.fetch_add(1, Ordering::Relaxed);
        let path = folder.join(format!("incoming-{}-{number}.tmp", std::process::id()));
        let file = File::options().read(true).write(true).create_new(true).open(&path)?;
        fs::remove_file(&path)?;
        Ok(IncomingSnapshot::File(file))
    }

    /// Starts writing a snapshot. Only one draft exists at a time.
    pub(super) fn new_draft(&self) -> io::Result<Draft<'_>> {
        let turn = self.draft_lock.lock();
        let target = match &self.dir {
            Some(folder) => {
                let path = folder.join(DRAFT_FILE);
                let options = File::options()
                    .read(true)
                    .write(true)
                    .create(true)
                    .truncate(true)
                    .open(&path)?;
                DraftTarget::File(BufWriter::new(options), path)
            }
            None => DraftTarget::Memory(Vec::new()),
        };
        Ok(Draft { target, _draft_lock: turn })
    }

    /// Durably stores a finished draft. It becomes the current snapshot unless that one is newer.
    pub(super) fn commit_draft(
        &self,
        draft: Draft<'_>,
        meta: SnapshotMeta,
    ) -> io::Result<Snapshot<SnapshotData>> {
        let data = match draft.target {
            DraftTarget::Memory(bytes) => SnapshotData::from_bytes(bytes),
            DraftTarget::File(file, path) => {
                let file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
                crash_point(failpoint::SNAPSHOT_AFTER_WRITE);
                file.sync_all()?;
                crash_point(failpoint::SNAPSHOT_AFTER_SYNC);
                self.rename_draft(&path, &meta)?;
                SnapshotData::from_file(file)?
            }
        };
        let (_, digest) = header_and_plaintext_digest(&data)?;
        let kept = StoredSnapshot {
            snapshot: Snapshot { meta, snapshot: data },
            digest,
            is_verified: true,
            is_known_damaged: false,
        };
        let snapshot = kept.snapshot.clone();
        let mut current = self.lock();
        if current.as_ref().is_none_or(|current| current.last_log_id() <= kept.last_log_id()) {
            *current = Some(kept);
        }
        let newest = current.as_ref().and_then(StoredSnapshot::last_log_id);
        drop(current);
        self.remove_superseded(newest)?;
        Ok(snapshot)
    }

    /// Renames a draft atomically to its final name, and syncs the directory to make that durable.
    fn rename_draft(&self, draft: &Path, meta: &SnapshotMeta) -> io::Result<()> {
        let Some(folder) = &self.dir else { return Ok(()) };
        fs::rename(draft, folder.join(file_name(meta.last_log_id)))?;
        crash_point(failpoint::SNAPSHOT_AFTER_RENAME);
        File::open(folder)?.sync_all()?;
        crash_point(failpoint::SNAPSHOT_AFTER_DIR_SYNC);
        Ok(())
    }

    /// Removes all snapshots but `newest`. Readers that have a removed file open can finish.
    fn remove_superseded(&self, newest: Option<LogId>) -> io::Result<()> {
        let Some(folder) = &self.dir else { return Ok(()) };
        let keep = file_name(newest);
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let is_snapshot = path.extension().is_some_and(|suffix| suffix == EXTENSION);
            if is_snapshot && path.file_name().is_some_and(|name| *name != *keep) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Option<StoredSnapshot>> {
        self.current.lock()
    }
}

impl StoredSnapshot {
    fn last_log_id(&self) -> Option<LogId> {
        self.snapshot.meta.last_log_id
    }

    fn is_intact(&self, folder: &Path) -> bool {
        let report = |error: &_| log_unreadable(&folder.join(file_name(self.last_log_id())), error);
        self.is_verified || verify_digest(&self.snapshot.snapshot).inspect_err(report).is_ok()
    }
}

/// Opens a snapshot file, or returns `None` if it is unreadable. The node can start without it,
/// because the state is stored separately. A new snapshot is built when needed.
fn open_file(path: &Path) -> Option<StoredSnapshot> {
    let read = || {
        let data = SnapshotData::from_file(File::open(path)?)?;
        let (header, digest) = header_and_plaintext_digest(&data)?;
        Ok::<_, io::Error>(StoredSnapshot {
            snapshot: Snapshot { meta: header.meta, snapshot: data },
            digest,
            is_verified: false,
            is_known_damaged: false,
        })
    };
    read().inspect_err(|error| log_unreadable(path, error)).ok()
}

fn log_unreadable(path: &Path, error: &io::Error) {
    tracing::warn!(path = %path.display(), %error, "a snapshot cannot be read");
}

fn file_name(last: Option<LogId>) -> String {
    match last {
        None => format!("empty.{EXTENSION}"),
        Some(LogId { leader_id, index }) => {
            format!("{index:020}-{:020}-{:016x}.{EXTENSION}", leader_id.term, leader_id.node_id)
        }
    }
}

static INCOMING_COUNTER: AtomicU64 = AtomicU64::new(0);

/// A snapshot being written.
pub(super) struct Draft<'a> {
    target: DraftTarget,
    _draft_lock: MutexGuard<'a, ()>,
}

enum DraftTarget {
    File(BufWriter<File>, PathBuf),
    Memory(Vec<u8>),
}

impl Write for Draft<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.target {
            DraftTarget::File(file, _) => file.write(bytes),
            DraftTarget::Memory(buffer) => buffer.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.target {
            DraftTarget::File(file, _) => file.flush(),
            DraftTarget::Memory(_) => Ok(()),
        }
    }
}
