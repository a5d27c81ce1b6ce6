//! The file format of a backup.
//!
//! | part | bytes |
//! |---|---|
//! | magic | `KSTDBKUP` |
//! | version, `1` | u32 |
//! | header: length, then `keystead.backup.v1.Header` | u32, n |
//! | records, encrypted in chunks | see [`keystead_crypto::chunked`] |
//!
//! Each record is `u16 length ‖ row key ‖ u32 length ‖ value`, sorted by row key. The SHA-256 of
//! the magic, version and header is authenticated with the encrypted chunks, so a header cannot be
//! combined with other records. All integers are big-endian.

use std::io::{self, BufReader, BufWriter, Read, Write};

use keystead_crypto::CryptoError;
use keystead_crypto::chunked::{DecryptingReader, EncryptingWriter, StreamContext};
use keystead_crypto::digest::sha256;
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_crypto::seal::{self, SealError, WrappedRootKey};
use keystead_state_machine::View;
use keystead_types::{ClusterId, Incarnation, Region, UnixMillis};
use prost::Message;

/// The protobuf types generated from `proto/keystead/backup/v1`.
#[allow(unused_qualifications, clippy::all, clippy::pedantic)]
pub mod proto {
    include!(concat!(env!("OUT_DIR"), "/keystead.backup.v1.rs"));
}

const MAGIC: [u8; 8] = *b"KSTDBKUP";

const VERSION: u32 = 1;
const MAX_HEADER_BYTES: u32 = 1 << 20;
const MAX_VALUE_BYTES: u32 = 64 << 20;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("this is no backup of keystead's, or it is damaged")]
    NotABackup,
    /// A newer release wrote the backup.
    #[error("the backup has format {0}, this version understands up to {VERSION}: use a newer one")]
    TooNew(u32),
    #[error("the backup is encrypted under a root key that was replaced before it")]
    ReplacedRootKey,
    /// None of the given seals unwraps the backup's root key.
    #[error(transparent)]
    Seal(#[from] SealError),
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    /// The backup is truncated, unreadable or modified.
    #[error("the backup cannot be used: {0}")]
    Damaged(#[from] io::Error),
}

/// The contents of a backup's header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupInfo {
    pub cluster: ClusterId,
    pub incarnation: Incarnation,
    pub region: Region,
    /// The last log index that the backup includes.
    pub index: u64,
    /// The Raft term at `index`.
    pub term: u64,
    /// The replicated clock at `index`.
    pub clock: UnixMillis,
    /// The root key, wrapped by each seal that existed at `index`.
    pub wrapped_root_keys: Vec<WrappedRootKey>,
}

/// A backup whose header has been read. The header is not verified until the rest is read.
pub struct Backup<R> {
    info: BackupInfo,
    header_digest: [u8; 32],
    records: R,
}

impl<R: Read> Backup<BufReader<R>> {
    /// Reads the header of a backup.
    pub fn open(input: R) -> Result<Self, BackupError> {
        let mut records = BufReader::with_capacity(1 << 20, input);
        let mut head = [0; 16];
        records.read_exact(&mut head).map_err(|_| BackupError::NotABackup)?;
        let number =
            |at: usize| u32::from_be_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let (version, length) = (number(8), number(12));
        if head[..8] != MAGIC {
            return Err(BackupError::NotABackup);
        }
        if version > VERSION {
            return Err(BackupError::TooNew(version));
        }
        if version != VERSION || length > MAX_HEADER_BYTES {
            return Err(BackupError::NotABackup);
        }
        let mut header = vec![0; length as usize];
        records.read_exact(&mut header).map_err(|_| BackupError::NotABackup)?;
        let info = proto::Header::decode(&header[..]).ok().and_then(BackupInfo::from_header);
        let binding = sha256(&[&head[..], &header].concat());
        Ok(Self { info: info.ok_or(BackupError::NotABackup)?, header_digest: binding, records })
    }

    /// Returns the header, which is not verified yet.
    pub fn info(&self) -> &BackupInfo {
        &self.info
    }

    /// Decrypts the backup with one of `seals`. Returns the header, the state and the keyring.
    pub fn decrypt(self, seals: &[seal::Seal]) -> Result<(BackupInfo, View, Keyring), BackupError> {
        let root = seal::unseal(seals, &self.info.wrapped_root_keys, self.info.cluster)?;
        let keyring = Keyring::new(&root)?;
        let (info, view) = self.decrypt_with(&keyring)?;
        Ok((info, view, keyring))
    }

    /// Decrypts the backup with its root key, or with a later one.
    pub fn decrypt_with(self, keyring: &Keyring) -> Result<(BackupInfo, View), BackupError> {
        let Self { info, header_digest: binding, records } = self;
        let whole = StreamContext { keyring, purpose: Purpose::Backup, aad: &binding };
        let mut rows =
            RecordReader { reader: DecryptingReader::new(whole, records), failure: None };
        let view = View::from_rows(&mut rows, info.index);
        if let Some(error) = rows.failure {
            return Err(error.into());
        }
        let view = view.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        if view.cluster_id() != Some(info.cluster) || view.region() != Some(&info.region) {
            return Err(BackupError::NotABackup);
        }
        // A recovery believes a lineage, so the holder of a replaced root key must not write one that
        // claims a later key.
        let has_lineage = view.lineage().last_tenure().is_some();
        if has_lineage && rows.reader.oldest_epoch() < seal::newest_epoch(view.wrapped_root_keys())
        {
            return Err(BackupError::ReplacedRootKey);
        }
        Ok((info, view))
    }
}

impl BackupInfo {
    fn from_header(header: proto::Header) -> Option<Self> {
        Some(Self {
            cluster: ClusterId::new(header.cluster_id.try_into().ok()?),
            incarnation: Incarnation(header.incarnation),
            region: header.region.parse().ok()?,
            index: header.index,
            term: header.term,
            clock: UnixMillis(header.clock_ms),
            wrapped_root_keys: header.sealed_roots.into_iter().map(Into::into).collect(),
        })
    }
}

/// Writes a backup of `view`. Any seal recorded in `view` can later open the backup.
///
/// # Errors
/// The Region is not initialised, or the output failed.
pub fn write(view: &View, term: u64, keyring: &Keyring, output: impl Write) -> io::Result<()> {
    let absent = || io::Error::other("the region is not initialised");
    let header = proto::Header {
        cluster_id: view.cluster_id().ok_or_else(absent)?.bytes().to_vec(),
        incarnation: view.incarnation().0,
        region: view.region().ok_or_else(absent)?.to_string(),
        index: view.applied_index(),
        term,
        clock_ms: view.clock().0,
        sealed_roots: view.wrapped_root_keys().iter().cloned().map(Into::into).collect(),
    };
    let header = header.encode_to_vec();
    let length = u32::try_from(header.len()).map_err(io::Error::other)?;
    let head = [&MAGIC[..], &VERSION.to_be_bytes(), &length.to_be_bytes(), &header].concat();
    let binding = sha256(&head);

    let mut output = BufWriter::with_capacity(1 << 20, output);
    output.write_all(&head)?;
    // Encrypt under the root key that `view` stores. A rotation may have added a newer one since.
    let keyring = keyring.copy_up_to_root_epoch(seal::newest_epoch(view.wrapped_root_keys()));
    let whole = StreamContext { keyring: &keyring, purpose: Purpose::Backup, aad: &binding };
    let mut records = EncryptingWriter::new(whole, output);
    for (key, value) in view.rows() {
        keystead_background::give_way();
        let key_length = u16::try_from(key.len()).map_err(io::Error::other)?;
        let value_length = u32::try_from(value.len()).map_err(io::Error::other)?;
        records.write_all(&key_length.to_be_bytes())?;
        records.write_all(&key)?;
        records.write_all(&value_length.to_be_bytes())?;
        records.write_all(&value)?;
    }
    records.finish()?.flush()
}

/// An iterator over the records of a backup. It ends at the first error, which `failure` keeps.
struct RecordReader<R> {
    reader: R,
    failure: Option<io::Error>,
}

impl<R: Read> RecordReader<R> {
    fn next_record(&mut self) -> io::Result<Option<(Vec<u8>, Vec<u8>)>> {
        let mut length = [0; 2];
        // The input may end only between two records.
        if self.reader.read(&mut length[..1])? == 0 {
            return Ok(None);
        }
        self.reader.read_exact(&mut length[1..])?;
        let key = read_bytes(&mut self.reader, u16::from_be_bytes(length).into())?;
        let mut length = [0; 4];
        self.reader.read_exact(&mut length)?;
        let value = read_bytes(&mut self.reader, u32::from_be_bytes(length))?;
        Ok(Some((key, value)))
    }
}

impl<R: Read> Iterator for RecordReader<R> {
    type Item = (Vec<u8>, Vec<u8>);

    fn next(&mut self) -> Option<Self::Item> {
        keystead_background::give_way();
        if self.failure.is_some() {
            return None;
        }
        self.next_record().unwrap_or_else(|error| {
            self.failure = Some(error);
            None
        })
    }
}

fn read_bytes(reader: &mut impl Read, length: u32) -> io::Result<Vec<u8>> {
    if length > MAX_VALUE_BYTES {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut part = vec![0; length as usize];
    reader.read_exact(&mut part)?;
    Ok(part)
}
