//! The file format of a segment, as design decision 10 specifies it.

use std::io;
use std::ops::RangeInclusive;

use keystead_crypto::digest::sha256;
use keystead_crypto::envelope;
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_crypto::seal::{self, WrappedRootKey};
use keystead_lifecycle::backup::proto::{LogEntry, SegmentEntries, SegmentHeader};
use prost::Message;

use super::names::{ArchiveId, SegmentName};

const MAGIC: [u8; 8] = *b"KSTDASEG";
const VERSION: u32 = 1;
const FIXED_BYTES: usize = 16;
const MAX_PROOFS: u32 = 8;
const PROOF_LABEL: &[u8] = b"archive header";
const ENTRIES_LABEL: &[u8] = b"archive entries";
/// Everything before the entries fits into this.
pub const HEAD_BYTES: u64 = 256 << 10;
pub const MAX_SEGMENT_BYTES: u64 = 128 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SegmentError {
    #[error("is altered or cut short")]
    Altered,
    #[error("has format {0}: it is altered, or needs a newer version of Keystead")]
    TooNew(u32),
    #[error("is altered, or belongs to another cluster or timeline")]
    Foreign,
    #[error("is altered, or was written under another name")]
    Misplaced,
    #[error("is altered, or needs a seal from after `root-key rotate`")]
    LaterRootKey,
}

/// A segment, or its first [`HEAD_BYTES`]. Nothing of it is verified yet.
pub struct Segment<'b> {
    pub header: SegmentHeader,
    name: SegmentName,
    bytes: &'b [u8],
    header_end: usize,
}

impl<'b> Segment<'b> {
    pub fn parse(
        bytes: &'b [u8],
        archive: &ArchiveId,
        name: SegmentName,
    ) -> Result<Self, SegmentError> {
        let fixed = bytes.get(..FIXED_BYTES).filter(|fixed| fixed.starts_with(&MAGIC));
        let fixed = fixed.ok_or(SegmentError::Altered)?;
        let number = |at: usize| u32::from_be_bytes(std::array::from_fn(|byte| fixed[at + byte]));
        if number(8) > VERSION {
            return Err(SegmentError::TooNew(number(8)));
        }
        let header_end = FIXED_BYTES.saturating_add(number(12) as usize);
        let header = bytes.get(FIXED_BYTES..header_end).filter(|_| header_end as u64 <= HEAD_BYTES);
        let header = header.and_then(|header| SegmentHeader::decode(header).ok());
        let header = header.ok_or(SegmentError::Altered)?;
        if header.archive != archive.to_string() {
            return Err(SegmentError::Foreign);
        }
        if header.path != name.to_string() {
            return Err(SegmentError::Misplaced);
        }
        Ok(Self { header, name, bytes, header_end })
    }

    /// Verifies the header with the newest root key that both the segment and `keyring` know.
    pub fn has_proof(&self, keyring: &Keyring) -> bool {
        let epoch = root_epoch(&self.header).min(keyring.root_epoch());
        let (proofs, _) = self.bytes[self.header_end..].as_chunks::<{ envelope::OVERHEAD }>();
        let binding = binding(PROOF_LABEL, &self.bytes[..self.header_end]);
        proof_epochs(&self.header).zip(proofs).any(|(of, proof)| {
            of == epoch
                && envelope::epoch(proof).is_ok_and(|found| found == epoch)
                && keyring.decrypt_value(Purpose::Backup, &binding, proof).is_ok()
        })
    }

    /// Verifies the whole segment.
    pub fn entries(&self, keyring: &Keyring) -> Result<Vec<LogEntry>, SegmentError> {
        let epoch = root_epoch(&self.header);
        if epoch > keyring.root_epoch() {
            return Err(SegmentError::LaterRootKey);
        }
        let open = || {
            let proofs = proof_epochs(&self.header).count() * envelope::OVERHEAD;
            let (head, sealed) = self.bytes.split_at_checked(self.header_end + proofs)?;
            envelope::epoch(sealed).ok().filter(|found| *found == epoch)?;
            let plain =
                keyring.decrypt_value(Purpose::Backup, &binding(ENTRIES_LABEL, head), sealed);
            let SegmentEntries { entries } = SegmentEntries::decode(&plain.ok()?[..]).ok()?;
            (entries.len() as u64 == self.name.count).then_some(entries)
        };
        open().ok_or(SegmentError::Altered)
    }
}

pub fn encode(
    header: &SegmentHeader,
    entries: Vec<LogEntry>,
    keyring: &Keyring,
) -> io::Result<Vec<u8>> {
    let encrypt = |epoch, binding: &[u8], plain: &[u8]| {
        if epoch > keyring.root_epoch() {
            return Err(io::Error::other("this node lacks the newest root key"));
        }
        let keyring = keyring.copy_up_to_root_epoch(epoch);
        keyring.encrypt_value(Purpose::Backup, binding, plain).map_err(io::Error::other)
    };
    let encoded = header.encode_to_vec();
    let length = u32::try_from(encoded.len()).map_err(io::Error::other)?;
    let mut bytes = [&MAGIC[..], &VERSION.to_be_bytes(), &length.to_be_bytes(), &encoded].concat();
    let of_header = binding(PROOF_LABEL, &bytes);
    for epoch in proof_epochs(header) {
        bytes.extend(encrypt(epoch, &of_header, &[])?);
    }
    if bytes.len() as u64 > HEAD_BYTES {
        return Err(io::Error::other("the cluster has too many seals"));
    }
    let entries = SegmentEntries { entries }.encode_to_vec();
    bytes.extend(encrypt(root_epoch(header), &binding(ENTRIES_LABEL, &bytes), &entries)?);
    Ok(bytes)
}

pub fn wrapped_root_keys(header: &SegmentHeader) -> Vec<WrappedRootKey> {
    header.sealed_roots.iter().cloned().map(Into::into).collect()
}

pub fn root_epoch(header: &SegmentHeader) -> u32 {
    seal::newest_epoch(&wrapped_root_keys(header))
}

fn proof_epochs(header: &SegmentHeader) -> RangeInclusive<u32> {
    let epoch = root_epoch(header);
    epoch.saturating_sub(MAX_PROOFS - 1)..=epoch
}

fn binding(label: &[u8], earlier_parts: &[u8]) -> Vec<u8> {
    [label, &sha256(earlier_parts)].concat()
}
