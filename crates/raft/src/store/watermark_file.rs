//! Stores the watermark: a few bytes, overwritten in place, that record acknowledged log indexes.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use keystead_crypto::digest::sha256;

/// The size limit of the contents. The file must fit in one sector, which is written atomically.
const MAX_BYTES: usize = 500;
const CHECKSUM_BYTES: usize = 8;

/// The file holds the length of the contents, a prefix of their SHA-256, and the contents.
#[derive(Debug)]
pub(super) enum WatermarkFile {
    Open(File),
    ReadOnce(Option<Vec<u8>>),
}

impl WatermarkFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        Ok(Self::Open(file))
    }

    /// Keeps the present contents, for a store that is only read.
    pub(super) fn read_once(path: &Path) -> io::Result<Self> {
        match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::ReadOnce(None)),
            file => Self::Open(file?).read().map(Self::ReadOnce),
        }
    }

    /// Returns the contents, or `None` if the file is new or damaged.
    pub(super) fn read(&self) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = [0; 2 + CHECKSUM_BYTES + MAX_BYTES];
        let read = match self {
            Self::Open(file) => file.read_at(&mut bytes, 0)?,
            Self::ReadOnce(contents) => return Ok(contents.clone()),
        };
        let marker = bytes[..read].split_first_chunk::<2>().and_then(|(length, rest)| {
            let (check, rest) = rest.split_first_chunk::<CHECKSUM_BYTES>()?;
            let marker = rest.get(..usize::from(u16::from_be_bytes(*length)))?;
            (*check == checksum(marker)).then(|| marker.to_vec())
        });
        if marker.is_none() && read > 0 {
            tracing::warn!("ignored a damaged record of acknowledged log positions");
        }
        Ok(marker)
    }

    /// Overwrites the contents, and syncs them if `durably` is set.
    pub(super) fn write(&self, marker: &[u8], durably: bool) -> io::Result<()> {
        let length = u16::try_from(marker.len()).ok().filter(|_| marker.len() <= MAX_BYTES);
        let length = length.ok_or_else(|| io::Error::other("the note is too long"))?;
        let bytes = [&length.to_be_bytes()[..], &checksum(marker), marker].concat();
        let Self::Open(file) = self else { return Err(io::ErrorKind::ReadOnlyFilesystem.into()) };
        file.write_all_at(&bytes, 0)?;
        if durably { file.sync_data() } else { Ok(()) }
    }
}

fn checksum(marker: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut check = [0; CHECKSUM_BYTES];
    check.copy_from_slice(&sha256(marker)[..CHECKSUM_BYTES]);
    check
}
