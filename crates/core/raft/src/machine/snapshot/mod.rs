//! Snapshots: a stream of encrypted records, written from one View.
//!
//! All integers are big-endian.
//!
//! | part | bytes |
//! |---|---|
//! | magic | `KSTDSNAP` |
//! | header | u32 length, format version, and a `HeaderProto` |
//! | each record, in order of the row keys | u32 length, u16 key length, row key, encrypted value |
//! | end of the records | u32 0 |
//! | how many records | u64 |
//! | digest of the plain records | 32 |
//! | digest of everything before | 32 |
//!
//! Both digests are a `ChainedDigest`. Encryption is randomised, so the bytes of a snapshot differ
//! from node to node, but the digest of the plaintext records is the same on every member.

mod store;

use std::io::{self, BufReader, Read, Write};

use keystead_crypto::digest::sha256;
use keystead_crypto::seal::WrappedRootKey;
use keystead_state_machine::View;
use keystead_types::ClusterId;
use prost::Message;

use crate::codec::Codec;
use crate::failpoint::{self, crash_point};
use crate::node_metadata::WrappedRootProto;
use crate::proto_codec::{LogIdProto, ProtoCodec, StoredMembershipProto};
use crate::snapshot_data::{Reader, SnapshotData};
use crate::traits::Row;
use crate::types::{LogId, Snapshot, SnapshotMeta, StoredMembership};

pub use store::SnapshotStore;

const MAGIC: [u8; 8] = *b"KSTDSNAP";

/// The size limit of a record or header. A greater length indicates damage.
const MAX_PART_BYTES: u32 = 64 << 20;
const DIGEST_BYTES: u64 = 32;

/// The metadata at the start of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) cluster_id: ClusterId,
    pub(crate) meta: SnapshotMeta,
    /// The snapshot's root key, wrapped by each seal. The reader may not have this key yet.
    pub(crate) wrapped_root_keys: Vec<WrappedRootKey>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct HeaderProto {
    #[prost(bytes = "vec", tag = "1")]
    cluster_id: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    last_log_id: Option<LogIdProto>,
    #[prost(message, optional, tag = "3")]
    last_membership: Option<StoredMembershipProto>,
    #[prost(message, repeated, tag = "4")]
    wrapped_root_keys: Vec<WrappedRootProto>,
}

impl ProtoCodec for Header {
    type Proto = HeaderProto;

    fn to_proto(&self) -> HeaderProto {
        HeaderProto {
            cluster_id: self.cluster_id.bytes().to_vec(),
            last_log_id: self.meta.last_log_id.as_ref().map(ProtoCodec::to_proto),
            last_membership: Some(self.meta.last_membership.to_proto()),
            wrapped_root_keys: self.wrapped_root_keys.iter().map(Into::into).collect(),
        }
    }

    fn from_proto(form: HeaderProto) -> Option<Self> {
        let cluster_id = ClusterId::new(form.cluster_id.try_into().ok()?);
        let last_log_id = form.last_log_id.and_then(LogId::from_proto);
        let last_membership = StoredMembership::from_proto(form.last_membership?)?;
        let meta = SnapshotMeta { last_log_id, last_membership };
        let sealed_roots = form.wrapped_root_keys.into_iter().map(Into::into).collect();
        Some(Self { cluster_id, meta, wrapped_root_keys: sealed_roots })
    }
}

impl Header {
    pub(super) fn new(cluster_id: ClusterId, meta: SnapshotMeta, view: &View) -> Self {
        Self { cluster_id, meta, wrapped_root_keys: view.wrapped_root_keys().to_vec() }
    }

    fn check_cluster(&self, cluster: ClusterId) -> io::Result<()> {
        if self.cluster_id == cluster {
            return Ok(());
        }
        Err(invalid_snapshot(format!("it belongs to cluster {}", self.cluster_id)))
    }
}

/// Writes the View as the current snapshot.
///
/// # Errors
/// The snapshot could not be stored. The previous snapshot remains the current one.
pub(super) fn write(
    snapshots: &SnapshotStore,
    meta: SnapshotMeta,
    view: &View,
    codec: &Codec,
) -> io::Result<Snapshot<SnapshotData>> {
    let header = Header::new(codec.cluster_id(), meta, view);
    crash_point(failpoint::SNAPSHOT_BEFORE_WRITE);
    let mut draft = snapshots.new_draft()?;
    write_to(&mut draft, &header, view, codec)?;
    snapshots.commit_draft(draft, header.meta)
}

pub(super) fn write_to(
    output: impl Write,
    header: &Header,
    view: &View,
    codec: &Codec,
) -> io::Result<()> {
    // Encrypt with the View's root key, even if a rotation has replaced that key since.
    let codec = codec.pinned_to_root_key(&header.wrapped_root_keys);
    let mut writer = DigestWriter::new(output);
    writer.write_part(&MAGIC)?;
    let encoded = header.encode();
    writer.write_part(&[&part_len(&encoded)?.to_be_bytes()[..], &encoded].concat())?;

    let (mut count, mut plain) = (0u64, ChainedDigest::default());
    for (key, value) in view.rows() {
        keystead_background::give_way();
        plain.add_row(&key, &value);
        let sealed = codec.encrypt_snapshot_record(&key, &value)?;
        writer.write_part(&frame_record(&key, &sealed)?)?;
        count += 1;
    }

    let end = [&0u32.to_be_bytes()[..], &count.to_be_bytes(), &plain.0].concat();
    writer.write_part(&end)?;
    writer.inner.write_all(&writer.digest.0)
}

pub(super) fn read_wrapped_root_keys(
    data: &SnapshotData,
    cluster: ClusterId,
) -> io::Result<Vec<WrappedRootKey>> {
    let (header, _) = PartReader::open(data)?;
    header.check_cluster(cluster)?;
    Ok(header.wrapped_root_keys)
}

/// Verifies the digest over all bytes of a snapshot, without decrypting its records.
pub(crate) fn verify_digest(data: &SnapshotData) -> io::Result<()> {
    let (_, mut parts) = PartReader::open(data)?;
    while parts.next_record()?.is_some() {}
    parts.read_trailer().map(|_| ())
}

/// Reads a whole snapshot and checks all of it.
///
/// # Errors
/// The snapshot is damaged, belongs to another cluster, or does not match `expected`.
pub(super) fn read(
    data: &SnapshotData,
    expected: &SnapshotMeta,
    codec: &Codec,
) -> io::Result<View> {
    let (header, parts) = PartReader::open(data)?;
    header.check_cluster(codec.cluster_id())?;
    if header.meta != *expected {
        return Err(invalid_snapshot(format!("it covers {} instead of {expected}", header.meta)));
    }
    let mut records =
        Records { parts, codec, plain_digest: ChainedDigest::default(), failure: None };
    let applied = expected.last_log_id.map_or(0, |log_id| log_id.index);
    let view = View::from_rows(&mut records, applied);
    if let Some(error) = records.failure.take() {
        return Err(error);
    }
    let view = view.map_err(|error| invalid_snapshot(error.to_string()))?;
    records.check_trailer()?;
    Ok(view)
}

/// Returns the header of a snapshot and the digest of its plaintext records.
fn header_and_plaintext_digest(data: &SnapshotData) -> io::Result<(Header, [u8; 32])> {
    let (header, _) = PartReader::open(data)?;
    let mut digest = [0; 32];
    let at = data
        .len()
        .checked_sub(2 * DIGEST_BYTES)
        .ok_or_else(|| invalid_snapshot("too short".into()))?;
    data.reader_at(at).read_exact(&mut digest)?;
    Ok((header, digest))
}

/// Reads the raw parts that follow a snapshot's header.
struct PartReader<R> {
    reader: R,
    record_count: u64,
    digest: ChainedDigest,
}

impl PartReader<BufReader<Reader>> {
    fn open(data: &SnapshotData) -> io::Result<(Header, Self)> {
        let mut reader = BufReader::new(data.reader());
        let mut magic = [0; MAGIC.len()];
        reader.read_exact(&mut magic)?;
        if magic != MAGIC {
            return Err(invalid_snapshot("it does not begin like a snapshot".into()));
        }
        let mut parts = Self { reader, record_count: 0, digest: ChainedDigest::default() };
        parts.digest.add(&magic);
        let encoded = parts.next_part()?;
        Ok((Header::decode(encoded, "snapshot header")?, parts))
    }
}

impl<R: Read> PartReader<R> {
    /// Reads a length-prefixed part: the header or a record. An empty part ends the records.
    fn next_part(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.reader.read_exact(&mut length)?;
        let part = read_part(&mut self.reader, u32::from_be_bytes(length))?;
        if !part.is_empty() {
            self.digest.add(&[&length[..], &part].concat());
        }
        Ok(part)
    }

    fn next_record(&mut self) -> io::Result<Option<Vec<u8>>> {
        let record = Some(self.next_part()?).filter(|record| !record.is_empty());
        self.record_count += u64::from(record.is_some());
        Ok(record)
    }

    /// Reads the trailer after the last record, and returns the digest of the plaintext records.
    ///
    /// # Errors
    /// The trailer does not match the preceding bytes.
    fn read_trailer(mut self) -> io::Result<[u8; 32]> {
        let (mut count, mut plain, mut digest) = ([0; 8], [0; 32], [0; 32]);
        self.reader.read_exact(&mut count)?;
        self.reader.read_exact(&mut plain)?;
        self.reader.read_exact(&mut digest)?;
        self.digest.add(&[&0u32.to_be_bytes()[..], &count, &plain].concat());
        let more = self.reader.read(&mut [0])? != 0;
        if digest != self.digest.0 || u64::from_be_bytes(count) != self.record_count || more {
            return Err(invalid_snapshot("its digest is wrong".into()));
        }
        Ok(plain)
    }
}

/// Iterates over a snapshot's decrypted records. Stops at the first error and stores it.
struct Records<'a, R> {
    parts: PartReader<R>,
    codec: &'a Codec,
    plain_digest: ChainedDigest,
    failure: Option<io::Error>,
}

impl<R: Read> Records<'_, R> {
    fn read_record(&mut self) -> io::Result<Option<Row>> {
        let Some(record) = self.parts.next_record()? else { return Ok(None) };
        let (key, sealed) = split_record(&record)?;
        let value = self.codec.decrypt_snapshot_record(key, sealed)?;
        self.plain_digest.add_row(key, &value);
        Ok(Some((key.to_vec(), value)))
    }

    fn check_trailer(self) -> io::Result<()> {
        if self.parts.read_trailer()? != self.plain_digest.0 {
            return Err(invalid_snapshot("the digest of its records is wrong".into()));
        }
        Ok(())
    }
}

impl<R: Read> Iterator for Records<'_, R> {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        if self.failure.is_some() {
            return None;
        }
        self.read_record().unwrap_or_else(|error| {
            self.failure = Some(error);
            None
        })
    }
}

/// SHA-256 chained over parts: each step hashes the digest so far and the next part.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct ChainedDigest([u8; 32]);

impl ChainedDigest {
    fn add(&mut self, part: &[u8]) {
        self.0 = sha256(&[&self.0[..], part].concat());
    }

    fn add_row(&mut self, key: &[u8], value: &[u8]) {
        let length = (key.len() as u64).to_be_bytes();
        self.0 = sha256(&[&self.0[..], &length, key, value].concat());
    }
}

/// A writer that keeps the digest of its parts.
struct DigestWriter<W> {
    inner: W,
    digest: ChainedDigest,
}

impl<W: Write> DigestWriter<W> {
    fn new(inner: W) -> Self {
        Self { inner, digest: ChainedDigest::default() }
    }

    fn write_part(&mut self, part: &[u8]) -> io::Result<()> {
        self.digest.add(part);
        self.inner.write_all(part)
    }
}

fn frame_record(key: &[u8], sealed: &[u8]) -> io::Result<Vec<u8>> {
    let too_long = || invalid_snapshot("a row key is too long for it".into());
    let key_length = u16::try_from(key.len()).map_err(|_| too_long())?;
    let body = [&key_length.to_be_bytes()[..], key, sealed].concat();
    Ok([&part_len(&body)?.to_be_bytes()[..], &body].concat())
}

fn split_record(record: &[u8]) -> io::Result<(&[u8], &[u8])> {
    let split = || {
        let (key_length, rest) = record.split_at_checked(2)?;
        let key_length = u16::from_be_bytes(key_length.try_into().ok()?);
        rest.split_at_checked(usize::from(key_length))
    };
    split().ok_or_else(|| invalid_snapshot("a record is cut short".into()))
}

fn part_len(part: &[u8]) -> io::Result<u32> {
    u32::try_from(part.len())
        .ok()
        .filter(|length| *length <= MAX_PART_BYTES)
        .ok_or_else(|| invalid_snapshot("a part is too long for it".into()))
}

/// Reads `length` bytes. The length is untrusted, so the buffer grows only as the bytes arrive.
fn read_part(reader: &mut impl Read, length: u32) -> io::Result<Vec<u8>> {
    if length > MAX_PART_BYTES {
        return Err(invalid_snapshot("a part is too long".into()));
    }
    let mut part = Vec::new();
    reader.take(u64::from(length)).read_to_end(&mut part)?;
    if part.len() as u64 != u64::from(length) {
        return Err(invalid_snapshot("it is cut short".into()));
    }
    Ok(part)
}

fn invalid_snapshot(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the snapshot cannot be used: {why}"))
}
