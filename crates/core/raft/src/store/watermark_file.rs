//! Stores the watermark: a few bytes, overwritten in place, that record acknowledged log indexes.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use keystead_crypto::digest::sha256;

/// The file, beside RocksDB's own, that holds the last vote and log id that this node acknowledged.
const WATERMARK_FILE: &str = "promised";
/// Exists only from a clean stop until the next start. It has a checksum of the watermark and of the
/// log's last landmarks, and then those landmarks.
const FINAL_FILE: &str = "promised-final";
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
    pub(super) fn open(database: &Path) -> io::Result<Self> {
        let path = database.join(WATERMARK_FILE);
        let is_new = !path.try_exists()?;
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        if is_new {
            // Otherwise a power cut could look like the loss of the file.
            File::open(database)?.sync_all()?;
        }
        Ok(Self::Open(file))
    }

    /// Keeps the present contents, for a store that is only read.
    pub(super) fn read_once(database: &Path) -> io::Result<Self> {
        match File::open(database.join(WATERMARK_FILE)) {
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
        if marker.is_none() && !is_blank(&bytes) {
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

    /// Creates the file that shows that the watermark is final. Without landmarks, removes it.
    pub(super) fn set_final(&self, database: &Path, landmarks: Option<&[u8]>) -> io::Result<()> {
        let Self::Open(file) = self else { return Ok(()) };
        let path = database.join(FINAL_FILE);
        if let Some(landmarks) = landmarks
            && let Some(watermark) = self.read()?
        {
            file.sync_data()?;
            // A file that is lost or torn proves nothing, so it needs no sync.
            return fs::write(path, [&final_checksum(&watermark, landmarks), landmarks].concat());
        }
        match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| File::open(database)?.sync_all()),
        }
    }
}

/// The watermark of a database that cannot be opened.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum FoundWatermark {
    /// The file is missing or damaged.
    Lost,
    /// No write has reached the disk.
    Blank,
    /// The node did not stop cleanly, so it may have acknowledged later entries.
    MaybeOld(Vec<u8>),
    Final {
        watermark: Vec<u8>,
        landmarks: Vec<u8>,
    },
}

impl FoundWatermark {
    pub(crate) fn read(database: &Path) -> io::Result<Self> {
        let Some(watermark) = WatermarkFile::read_once(database)?.read()? else {
            let is_blank =
                fs::read(database.join(WATERMARK_FILE)).is_ok_and(|file| is_blank(&file));
            return Ok(if is_blank { Self::Blank } else { Self::Lost });
        };
        let contents = fs::read(database.join(FINAL_FILE)).unwrap_or_default();
        Ok(match contents.split_first_chunk::<CHECKSUM_BYTES>() {
            Some((check, landmarks)) if *check == final_checksum(&watermark, landmarks) => {
                Self::Final { watermark, landmarks: landmarks.to_vec() }
            }
            _ => Self::MaybeOld(watermark),
        })
    }
}

/// After a power cut, a file that was never synced is empty, or on some file systems full of zeros.
fn is_blank(contents: &[u8]) -> bool {
    contents.iter().all(|byte| *byte == 0)
}

fn checksum(marker: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut check = [0; CHECKSUM_BYTES];
    check.copy_from_slice(&sha256(marker)[..CHECKSUM_BYTES]);
    check
}

fn final_checksum(watermark: &[u8], landmarks: &[u8]) -> [u8; CHECKSUM_BYTES] {
    checksum(&[&checksum(watermark), landmarks].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watermark_is_final_only_while_it_is_that_of_a_clean_stop() {
        let folder = tempfile::tempdir().unwrap();
        let database = folder.path();
        let found = || FoundWatermark::read(database).unwrap();
        assert_eq!(found(), FoundWatermark::Lost);
        let file = WatermarkFile::open(database).unwrap();
        assert_eq!(found(), FoundWatermark::Blank);
        file.write(b"one", false).unwrap();
        assert_eq!(found(), FoundWatermark::MaybeOld(b"one".to_vec()));
        file.set_final(database, Some(b"landmarks")).unwrap();
        let landmarks = b"landmarks".to_vec();
        assert_eq!(found(), FoundWatermark::Final { watermark: b"one".to_vec(), landmarks });
        file.set_final(database, None).unwrap();
        assert_eq!(found(), FoundWatermark::MaybeOld(b"one".to_vec()));

        // An earlier release leaves the file in place.
        file.set_final(database, Some(b"landmarks")).unwrap();
        file.write(b"two", false).unwrap();
        assert_eq!(found(), FoundWatermark::MaybeOld(b"two".to_vec()));

        fs::write(database.join(WATERMARK_FILE), [0; 40]).unwrap();
        assert_eq!(found(), FoundWatermark::Blank);
        fs::write(database.join(WATERMARK_FILE), [1; 40]).unwrap();
        assert_eq!(found(), FoundWatermark::Lost);
    }
}
