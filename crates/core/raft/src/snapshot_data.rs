//! The bytes of a snapshot, in a file or in memory.

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// A handle to the bytes of a snapshot. It stays readable after a newer snapshot is stored.
#[derive(Clone)]
pub struct SnapshotData(Source);

#[derive(Clone)]
enum Source {
    File { file: Arc<File>, len: u64 },
    Memory(Arc<[u8]>),
}

impl SnapshotData {
    /// Wraps the bytes of a snapshot. They are not verified until the snapshot is installed.
    pub fn from_bytes(bytes: impl Into<Arc<[u8]>>) -> Self {
        Self(Source::Memory(bytes.into()))
    }

    /// Wraps a snapshot file. It is not verified until the snapshot is installed.
    pub fn from_file(file: File) -> io::Result<Self> {
        let bytes = file.metadata()?.len();
        Ok(Self(Source::File { file: Arc::new(file), len: bytes }))
    }

    pub fn len(&self) -> u64 {
        match &self.0 {
            Source::File { len: bytes, .. } => *bytes,
            Source::Memory(bytes) => bytes.len() as u64,
        }
    }

    /// Whether the data is empty, which a valid snapshot never is.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns a reader from the first byte on. Readers are independent of each other.
    pub fn reader(&self) -> Reader {
        self.reader_at(0)
    }

    pub(crate) fn reader_at(&self, offset: u64) -> Reader {
        Reader { data: self.clone(), offset }
    }

    pub(crate) fn ptr_eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Source::File { file: a, .. }, Source::File { file: b, .. }) => Arc::ptr_eq(a, b),
            (Source::Memory(a), Source::Memory(b)) => Arc::ptr_eq(a, b),
            _ => false,
        }
    }
}

impl fmt::Debug for SnapshotData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SnapshotData({} bytes)", self.len())
    }
}

#[derive(Debug)]
pub struct Reader {
    data: SnapshotData,
    offset: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match &self.data.0 {
            Source::File { file, .. } => file.read_at(buffer, self.offset)?,
            Source::Memory(bytes) => {
                let offset = usize::try_from(self.offset).unwrap_or(usize::MAX).min(bytes.len());
                (&bytes[offset..]).read(buffer)?
            }
        };
        self.offset += count as u64;
        Ok(count)
    }
}

/// A snapshot that is being received.
#[derive(Debug)]
pub enum IncomingSnapshot {
    /// Received into an unnamed file.
    File(File),
    Memory(Vec<u8>),
}

impl IncomingSnapshot {
    /// Returns the completely received snapshot. It is not verified until it is installed.
    pub fn into_data(self) -> io::Result<SnapshotData> {
        match self {
            Self::File(file) => SnapshotData::from_file(file),
            Self::Memory(bytes) => Ok(SnapshotData::from_bytes(bytes)),
        }
    }
}

impl Write for IncomingSnapshot {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::File(file) => file.write(bytes),
            Self::Memory(buffer) => buffer.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
