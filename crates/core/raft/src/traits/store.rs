//! The disk: an ordered key-value store.

use std::ops::Bound;
use std::{fmt, io};

/// A key and its value.
pub type Row = (Vec<u8>, Vec<u8>);

/// A separate key space, like a RocksDB column family. One batch may change several columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Column {
    /// Log entries by index.
    RaftLog,
    /// The storage format version, the vote, the commit index and other metadata.
    RaftMeta,
    /// The state, and the last applied log id.
    State,
}

impl Column {
    pub const ALL: [Self; 3] = [Self::RaftLog, Self::RaftMeta, Self::State];

    /// The name on disk.
    pub fn name(self) -> &'static str {
        match self {
            Self::RaftLog => "raft_log",
            Self::RaftMeta => "raft_meta",
            Self::State => "state",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BatchOperation {
    Put(Column, Vec<u8>, Vec<u8>),
    /// Removes a key, if it is there.
    Delete(Column, Vec<u8>),
    /// Removes the keys in the half-open range `first..end`, given in that order.
    DeleteRange(Column, Vec<u8>, Vec<u8>),
}

/// Changes that are applied atomically, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    operations: Vec<BatchOperation>,
    bytes: usize,
}

impl Batch {
    pub fn put(&mut self, column: Column, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        let (key, value) = (key.into(), value.into());
        self.bytes += key.len() + value.len();
        self.operations.push(BatchOperation::Put(column, key, value));
    }

    pub fn delete(&mut self, column: Column, key: impl Into<Vec<u8>>) {
        let key = key.into();
        self.bytes += key.len();
        self.operations.push(BatchOperation::Delete(column, key));
    }

    /// Removes the keys from `first`, inclusive, to `end`, exclusive.
    pub fn delete_range(
        &mut self,
        column: Column,
        first: impl Into<Vec<u8>>,
        end: impl Into<Vec<u8>>,
    ) {
        let (first, end) = (first.into(), end.into());
        self.bytes += first.len() + end.len();
        self.operations.push(BatchOperation::DeleteRange(column, first, end));
    }

    /// Bytes of all keys and values.
    pub fn size_in_bytes(&self) -> usize {
        self.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    pub fn operations(&self) -> &[BatchOperation] {
        &self.operations
    }
}

pub type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

pub type SyncCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    Ascending,
    Descending,
}

/// An ordered key-value store with atomic batches and explicit durability.
///
/// After a crash, the store holds some prefix of the written batches. That prefix includes every
/// batch whose `write` returned before a successful `sync` began.
pub trait Store: Send + Sync + fmt::Debug + 'static {
    /// Applies a batch: visible to reads at once, durable only after the next [`Store::sync`].
    ///
    /// # Errors
    /// The batch may or may not be written, and the store must not be used again.
    fn write(&self, batch: Batch) -> io::Result<()>;

    /// Waits until every batch written so far is on disk.
    ///
    /// # Errors
    /// Unsynced data may be lost, and a retry may succeed without writing it. The store must not be
    /// used again.
    fn sync(&self) -> io::Result<()>;

    /// Syncs and passes the result to `done`. Used instead of [`Store::sync`] if the store is not
    /// blocking. Callbacks run in the order of the calls; a simulated disk may delay them.
    fn sync_then(&self, done: SyncCallback) {
        done(self.sync());
    }

    /// Stores the watermark (the last acknowledged vote and log id) outside the batches. The write
    /// survives a process crash. A power failure may undo it, unless `durable` is set. A store
    /// that persists nothing can ignore the watermark.
    ///
    /// # Errors
    /// The watermark may be lost.
    fn write_watermark(&self, _watermark: &[u8], _durable: bool) -> io::Result<()> {
        Ok(())
    }

    /// Notes that the stored watermark is final: it names the end of the log, and the node writes nothing
    /// more. The note keeps the log's landmarks. `None` durably removes it.
    fn set_watermark_final(&self, _landmarks: Option<&[u8]>) -> io::Result<()> {
        Ok(())
    }

    /// Returns the last written watermark, if it is readable.
    fn read_watermark(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(None)
    }

    fn get(&self, column: Column, key: &[u8]) -> io::Result<Option<Vec<u8>>>;

    /// Reads at most `limit` rows of a range, all from the same point in time.
    fn scan(
        &self,
        column: Column,
        range: KeyRange,
        order: Order,
        limit: usize,
    ) -> io::Result<Vec<Row>>;

    /// Erases overwritten and deleted values from the device, where they may remain long after
    /// reads stop returning them. This takes as long as rewriting the whole store. A store that
    /// keeps only live data does nothing.
    ///
    /// # Errors
    /// Some of the data may remain; try again.
    fn erase_obsolete_data(&self) -> io::Result<()> {
        Ok(())
    }

    /// Checks that the store's files are still in their place. This reads none of them.
    ///
    /// # Errors
    /// As [`Store::verify_files`].
    fn check_files_exist(&self) -> io::Result<()> {
        Ok(())
    }

    /// Reads all files from the device, and checks that they hold what was written. This takes as long
    /// as reading the whole store, and changes nothing.
    ///
    /// # Errors
    /// The store would not open again. It stays usable as far as it was.
    fn verify_files(&self) -> io::Result<()> {
        Ok(())
    }

    /// Whether calls may wait for a device. Such calls are kept off the async runtime's threads.
    fn is_blocking(&self) -> bool;

    /// Syncs and closes the files. Every later call fails.
    ///
    /// # Errors
    /// As [`Store::sync`].
    fn close(&self) -> io::Result<()>;
}
