//! The store on disk: one RocksDB with one write-ahead log.
//!
//! Votes, entries, purges and the state all share that write-ahead log. So they become durable in
//! the order in which they were written, as Raft requires, at no extra cost.

use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use parking_lot::{Mutex, RwLock};
use rocksdb::{
    ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode, DEFAULT_COLUMN_FAMILY_NAME,
    IteratorMode, Options, ReadOptions, WriteBatch,
};

use super::MemStore;
use super::rewrite;
use super::verification::{self, DirectoryId, may_open_lock_file};
use super::watermark_file::WatermarkFile;
use crate::advice::RECOVERY_ADVICE;
use crate::store::rocks_helpers::{cf_handle, io_error};
use crate::traits::{Batch, BatchOperation, Column, KeyRange, Order, Row, Store};

/// RocksDB's file that names the manifest, which lists all other files.
const CURRENT_FILE: &str = "CURRENT";
const MEMTABLE_BYTES: usize = 32 << 20;
const MAX_WAL_BYTES: u64 = 256 << 20;
const INFO_LOG_BYTES: usize = 8 << 20;
const MAX_INFO_LOGS: usize = 4;
const MAX_OPEN_FILES: i32 = 512;
const BACKGROUND_JOBS: i32 = 2;

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("another keystead process uses {0}: stop it first")]
    InUse(PathBuf),
    #[error("the database in {path} is damaged: {reason}. {RECOVERY_ADVICE}")]
    Damaged { path: PathBuf, reason: String },
    #[error("cannot open the database in {path}: {reason}")]
    Io { path: PathBuf, reason: String },
}

pub struct RocksStore {
    path: PathBuf,
    // `None` once the store is closed.
    db: RwLock<Option<DB>>,
    watermark: WatermarkFile,
    directory_id: DirectoryId,
    /// Held while the files are open a second time, which must end before the process exits.
    verifying: Mutex<()>,
    is_closing: AtomicBool,
}

impl RocksStore {
    fn new(path: &Path, db: RwLock<Option<DB>>, watermark: WatermarkFile) -> io::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            db,
            watermark,
            directory_id: DirectoryId::of(path)?,
            verifying: Mutex::new(()),
            is_closing: AtomicBool::new(false),
        })
    }

    /// Opens or creates the store in this directory, which stays locked until the store is closed.
    pub fn open(path: &Path) -> Result<Self, OpenError> {
        let failed = |reason: String| OpenError::Io { path: path.to_owned(), reason };
        std::fs::create_dir_all(path).map_err(|error| failed(error.to_string()))?;
        // RocksDB would create an empty database here, and then delete the files of the old one.
        if has_lost_current_file(path).map_err(|error| failed(error.to_string()))? {
            let reason = format!("its file {CURRENT_FILE} is missing");
            return Err(OpenError::Damaged { path: path.to_owned(), reason });
        }
        // The default column family stays empty. But the write-ahead log takes disk space in advance
        // for the largest memtable of any family, and RocksDB's own default is twice ours.
        let names = Column::ALL.map(Column::name).into_iter().chain([DEFAULT_COLUMN_FAMILY_NAME]);
        let columns = names.map(|name| ColumnFamilyDescriptor::new(name, column_options()));
        let options = database_options().map_err(|error| failed(error.to_string()))?;
        let db = DB::open_cf_descriptors(&options, path, columns);
        let db = RwLock::new(Some(db.map_err(|error| open_error(path, &error))?));
        let watermark = WatermarkFile::open(path).map_err(|error| failed(error.to_string()))?;
        Self::new(path, db, watermark).map_err(|error| failed(error.to_string()))
    }

    /// Opens the store as it is now. This takes no lock and writes nothing, so a node may start.
    pub fn open_read_only(path: &Path) -> Result<Self, OpenError> {
        let failed = |reason: String| OpenError::Io { path: path.to_owned(), reason };
        // First, so that the watermark of a node that starts is not ahead of the database.
        let watermark =
            WatermarkFile::read_once(path).map_err(|error| failed(error.to_string()))?;
        let options = database_options().map_err(|error| failed(error.to_string()))?;
        let db = DB::open_cf_for_read_only(&options, path, Column::ALL.map(Column::name), false);
        let db = RwLock::new(Some(db.map_err(|error| open_error(path, &error))?));
        Self::new(path, db, watermark).map_err(|error| failed(error.to_string()))
    }

    /// Compares all tables of a closed store with their checksums, also the rows that no read returns.
    pub fn verify_tables(path: &Path) -> Result<(), OpenError> {
        let store = Self::open_read_only(path)?;
        let read = store.with_db(|db| verification::read_all_rows(db, &store.is_closing));
        read.map_err(|error| {
            let path = path.to_owned();
            let reason = error.to_string();
            match error.kind() {
                io::ErrorKind::InvalidData => OpenError::Damaged { path, reason },
                _ => OpenError::Io { path, reason },
            }
        })
    }

    /// Copies all rows into memory.
    pub fn to_memory(&self) -> io::Result<MemStore> {
        let copy = MemStore::new();
        self.with_db(|db| {
            for column in Column::ALL {
                for row in db.iterator_cf(cf_handle(db, column)?, IteratorMode::Start) {
                    let ((key, value), mut batch) =
                        (row.map_err(io::Error::other)?, Batch::default());
                    batch.put(column, key.into_vec(), value.into_vec());
                    copy.write(batch)?;
                }
            }
            Ok(())
        })?;
        Ok(copy)
    }

    fn with_db<T>(&self, run: impl FnOnce(&DB) -> io::Result<T>) -> io::Result<T> {
        let guard = self.db.read();
        match &*guard {
            Some(db) => run(db),
            None => Err(io::Error::other("the store is closed")),
        }
    }
}

impl fmt::Debug for RocksStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RocksStore").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Store for RocksStore {
    fn write(&self, batch: Batch) -> io::Result<()> {
        self.with_db(|db| {
            let mut rows = WriteBatch::with_capacity_bytes(batch.size_in_bytes() + 64);
            for operation in batch.operations() {
                match operation {
                    BatchOperation::Put(column, key, value) => {
                        rows.put_cf(cf_handle(db, *column)?, key, value);
                    }
                    BatchOperation::Delete(column, key) => {
                        rows.delete_cf(cf_handle(db, *column)?, key)
                    }
                    BatchOperation::DeleteRange(column, first, end) => {
                        rows.delete_range_cf(cf_handle(db, *column)?, first, end);
                    }
                }
            }
            db.write(rows).map_err(io_error)
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.with_db(|db| db.flush_wal(true).map_err(io_error))
    }

    fn write_watermark(&self, watermark: &[u8], durable: bool) -> io::Result<()> {
        self.watermark.write(watermark, durable)
    }

    fn set_watermark_final(&self, landmarks: Option<&[u8]>) -> io::Result<()> {
        self.watermark.set_final(&self.path, landmarks)
    }

    fn read_watermark(&self) -> io::Result<Option<Vec<u8>>> {
        self.watermark.read()
    }

    fn get(&self, column: Column, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.with_db(|db| db.get_cf(cf_handle(db, column)?, key).map_err(io_error))
    }

    fn scan(
        &self,
        column: Column,
        range: KeyRange,
        order: Order,
        limit: usize,
    ) -> io::Result<Vec<Row>> {
        self.with_db(|db| {
            let (mode, options) = read_options(range, order);
            let rows = db.iterator_cf_opt(cf_handle(db, column)?, options, mode).take(limit);
            rows.map(|row| row.map(|(key, value)| (key.into_vec(), value.into_vec())))
                .collect::<Result<_, _>>()
                .map_err(io_error)
        })
    }

    fn erase_obsolete_data(&self) -> io::Result<()> {
        self.with_db(|db| rewrite::rewrite_all_files(db, &self.path))
    }

    fn check_files_exist(&self) -> io::Result<()> {
        self.directory_id.check_is_at(&self.path)?;
        if !self.path.join(CURRENT_FILE).try_exists()? {
            let what = format!("its file {CURRENT_FILE} is missing");
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        Ok(())
    }

    fn verify_files(&self) -> io::Result<()> {
        let _verifying = self.verifying.lock();
        self.check_files_exist()?;
        verification::evict_from_cache(&self.path)?;
        let options = database_options().map_err(io_error)?;
        let reopened = self.with_db(|db| verification::open_again(db, &self.path, options))?;
        verification::read_all_rows(&reopened, &self.is_closing)
    }

    fn is_blocking(&self) -> bool {
        true
    }

    fn close(&self) -> io::Result<()> {
        self.is_closing.store(true, Ordering::Relaxed);
        let _verifying = self.verifying.lock();
        // Cancel background work first, so that no long operation keeps the store open.
        if let Some(db) = &*self.db.read() {
            db.cancel_all_background_work(false);
        }
        let mut guard = self.db.write();
        match guard.take() {
            Some(db) => db.flush_wal(true).map_err(io_error),
            _ => Ok(()),
        }
    }
}

/// Returns the database's options. Fails if RocksDB does not know one of them.
fn database_options() -> Result<Options, rocksdb::Error> {
    // With this option, RocksDB detects a missing write-ahead log or a truncated list of table
    // files, because each log names its predecessor. The Rust binding has no setter for it.
    let mut options = Options::default().get_options_from_string("track_and_verify_wals=true")?;
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // Flush all columns together, or a rarely flushed column would keep old write-ahead logs alive.
    options.set_atomic_flush(true);
    // The default mode silently stops at the first bad record and loses the acknowledged entries
    // after it. This mode tolerates an incomplete last record and rejects any other damage.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_max_total_wal_size(MAX_WAL_BYTES);
    options.set_max_log_file_size(INFO_LOG_BYTES);
    options.set_keep_log_file_num(MAX_INFO_LOGS);
    options.set_max_open_files(MAX_OPEN_FILES);
    options.set_max_background_jobs(BACKGROUND_JOBS);
    Ok(options)
}

fn column_options() -> Options {
    let mut options = Options::default();
    options.set_write_buffer_size(MEMTABLE_BYTES);
    // Values are encrypted and do not compress.
    options.set_compression_type(DBCompressionType::None);
    options
}

fn read_options(range: KeyRange, order: Order) -> (IteratorMode<'static>, ReadOptions) {
    let mut options = ReadOptions::default();
    // A scan reads each block once.
    options.fill_cache(false);
    match range.0 {
        Bound::Included(key) => options.set_iterate_lower_bound(key),
        Bound::Excluded(key) => options.set_iterate_lower_bound(successor_key(key)),
        Bound::Unbounded => {}
    }
    match range.1 {
        Bound::Included(key) => options.set_iterate_upper_bound(successor_key(key)),
        Bound::Excluded(key) => options.set_iterate_upper_bound(key),
        Bound::Unbounded => {}
    }
    let mode = match order {
        Order::Ascending => IteratorMode::Start,
        Order::Descending => IteratorMode::End,
    };
    (mode, options)
}

/// The smallest key greater than this one.
fn successor_key(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}

fn open_error(path: &Path, error: &rocksdb::Error) -> OpenError {
    let (path, reason) = (path.to_owned(), error.to_string());
    match error.kind() {
        // RocksDB has no specific error code for a lock that is already held.
        rocksdb::ErrorKind::IOError if reason.contains("/LOCK") && may_open_lock_file(&path) => {
            OpenError::InUse(path)
        }
        rocksdb::ErrorKind::Corruption => OpenError::Damaged { path, reason },
        _ if has_lost_manifest(&path) || has_lost_current_file(&path).unwrap_or(false) => {
            OpenError::Damaged { path, reason }
        }
        _ => OpenError::Io { path, reason },
    }
}

/// A new database gets this file before any data, so an interrupted creation is no loss.
fn has_lost_current_file(path: &Path) -> io::Result<bool> {
    for entry in std::fs::read_dir(path)? {
        if entry?.path().extension().is_some_and(|kind| kind == "sst" || kind == "log") {
            return Ok(!path.join(CURRENT_FILE).try_exists()?);
        }
    }
    Ok(false)
}

fn has_lost_manifest(path: &Path) -> bool {
    std::fs::read_to_string(path.join(CURRENT_FILE))
        .is_ok_and(|name| matches!(path.join(name.trim_end()).try_exists(), Ok(false)))
}
