//! A digest of the whole state. Updating it after a change takes constant time.
//!
//! The digest is the sum of the hashes of all rows, so the order of changes does not matter. A
//! member that loaded a snapshot therefore has the same digest as a member that applied the log.
//! A record is hashed in this release's encoding, even if an earlier release stored other bytes.
//!
//! Members of different releases compare their digests, so the computation must never change. The
//! digest detects faults; it does not protect against a malicious member.

use std::fmt;

use keystead_crypto::digest::sha256;

use crate::rows;

/// The digest of a state. Equal states have equal digests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StateDigest(u128);

impl StateDigest {
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(u128::from_be_bytes(bytes))
    }

    /// Returns the digest in the form that members exchange.
    pub fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    pub(crate) fn add(&mut self, RowHash(hash): RowHash) {
        self.0 = self.0.wrapping_add(u128::from_be_bytes(hash));
    }

    pub(crate) fn subtract(&mut self, RowHash(hash): RowHash) {
        self.0 = self.0.wrapping_sub(u128::from_be_bytes(hash));
    }
}

impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// What a row adds to the digest. The default is that of a missing row.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RowHash([u8; 16]);

impl RowHash {
    /// Hashes a row key and its record. The key's first byte implies its length: no separator needed.
    pub(crate) fn of(row: &[u8], record: &[u8]) -> Self {
        // The audit record of a change is long, and `apply` only copies it: a checksum will do.
        let is_copied = row.first() == Some(&rows::CHANGE_RECORD);
        let checksum = is_copied.then(|| crc32fast::hash(record).to_be_bytes());
        let hash = sha256(&[row, checksum.as_ref().map_or(record, |sum| sum)].concat());
        Self(std::array::from_fn(|at| hash[at]))
    }
}
