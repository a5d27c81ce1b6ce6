//! Verifies and decrypts one file of an archive. No I/O.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, Cursor, Read};

use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{WrappedRootKey, newest_epoch};
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::backup::proto::{LogEntry, SegmentHeader};
use keystead_state_machine::View;

use super::names::{ArchiveId, BaseName, SegmentName};
use super::segment::{Segment, SegmentError};

const CHUNK_BYTES: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum File {
    Base(BaseName),
    /// A backup from outside the archive, which may take the place of a base.
    Added(BaseName),
    Segment(SegmentName),
}

pub enum Contents {
    State {
        view: Box<View>,
        term: u64,
    },
    /// A base that claims to be under a later root key than the keyring has.
    LockedState(Vec<WrappedRootKey>),
    Segment(Box<VerifiedSegment>),
}

pub struct VerifiedSegment {
    pub name: SegmentName,
    pub header: SegmentHeader,
    /// `None` if they are under a later root key than the keyring has.
    pub entries: Option<Vec<LogEntry>>,
}

/// What is wrong with a file, as the rest of a sentence that begins with its name.
pub type Problem = String;

impl File {
    pub fn parse(path: &str) -> Option<Self> {
        BaseName::parse(path)
            .map(Self::Base)
            .or_else(|| SegmentName::parse(path).map(Self::Segment))
    }

    /// Returns the log index of the state at which the file begins.
    pub fn start(&self) -> u64 {
        self.segment().map_or(self.end(), SegmentName::after)
    }

    /// Returns the last log index that the file includes.
    pub fn end(&self) -> u64 {
        match self {
            Self::Base(base) | Self::Added(base) => base.index,
            Self::Segment(segment) => segment.last,
        }
    }

    /// A replay takes the files in the order of this key.
    pub fn order(&self) -> (u64, Self) {
        (self.start(), *self)
    }

    pub fn base(&self) -> Option<BaseName> {
        match self {
            Self::Base(base) | Self::Added(base) => Some(*base),
            Self::Segment(_) => None,
        }
    }

    pub fn segment(&self) -> Option<SegmentName> {
        if let Self::Segment(segment) = self { Some(*segment) } else { None }
    }

    pub fn is_added(&self) -> bool {
        matches!(self, Self::Added(_))
    }

    /// Whether a restore from a base at this index has no use for the file.
    pub fn is_before_base(&self, index: u64) -> bool {
        self.end() <= index && self.start() < index
    }

    pub fn open(
        self,
        bytes: Vec<u8>,
        archive: &ArchiveId,
        keyring: &Keyring,
    ) -> Result<Contents, Problem> {
        match self {
            Self::Base(name) | Self::Added(name) => open_base(name, bytes, archive, keyring),
            Self::Segment(name) => {
                open_segment(name, &bytes, archive, keyring).map_err(|error| error.to_string())
            }
        }
    }
}

impl VerifiedSegment {
    /// Returns the segment before this one. Such links never form a cycle.
    pub fn previous(&self) -> Option<SegmentName> {
        SegmentName::parse(&self.header.previous).filter(|previous| *previous < self.name)
    }

    /// Returns the digest of the writer's state after the last entry, unless it was catching up.
    pub fn digest(&self) -> Option<[u8; 16]> {
        self.header.state_digest[..].try_into().ok()
    }
}

fn open_base(
    name: BaseName,
    bytes: Vec<u8>,
    archive: &ArchiveId,
    keyring: &Keyring,
) -> Result<Contents, Problem> {
    let unreadable = |error| format!("cannot be read: {error}");
    let backup = Backup::open(ShrinkingBuffer::new(bytes)).map_err(unreadable)?;
    let roots = &backup.info().wrapped_root_keys;
    if newest_epoch(roots) > keyring.root_epoch() && backup.info().cluster == archive.cluster {
        return Ok(Contents::LockedState(roots.clone()));
    }
    let (info, view) = backup.decrypt_with(keyring).map_err(unreadable)?;
    if ArchiveId::of(&view).as_ref() != Some(archive) {
        return Err(SegmentError::Foreign.to_string());
    }
    if info.index != name.index {
        return Err(SegmentError::Misplaced.to_string());
    }
    Ok(Contents::State { view: Box::new(view), term: info.term })
}

fn open_segment(
    name: SegmentName,
    bytes: &[u8],
    archive: &ArchiveId,
    keyring: &Keyring,
) -> Result<Contents, SegmentError> {
    let segment = Segment::parse(bytes, archive, name)?;
    let entries = match segment.entries(keyring) {
        Ok(entries) => Some(entries),
        Err(SegmentError::LaterRootKey) if segment.has_proof(keyring) => None,
        Err(error) => return Err(error),
    };
    Ok(Contents::Segment(Box::new(VerifiedSegment { name, header: segment.header, entries })))
}

/// Frees what has been read, so that a base and its state are never both in memory as a whole.
struct ShrinkingBuffer(VecDeque<Cursor<Vec<u8>>>);

impl ShrinkingBuffer {
    fn new(bytes: Vec<u8>) -> Self {
        Self(bytes.chunks(CHUNK_BYTES).map(|chunk| Cursor::new(chunk.to_vec())).collect())
    }
}

impl Read for ShrinkingBuffer {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(chunk) = self.0.front_mut() else { return Ok(0) };
        let length = chunk.read(buffer)?;
        if chunk.position() == chunk.get_ref().len() as u64 {
            self.0.pop_front();
        }
        Ok(length)
    }
}

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Base(name) => name.fmt(f),
            Self::Added(name) => write!(f, "the backup at log index {}", name.index),
            Self::Segment(name) => name.fmt(f),
        }
    }
}
