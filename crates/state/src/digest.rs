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

    pub(crate) fn add(&mut self, row: &[u8], record: &[u8]) {
        self.0 = self.0.wrapping_add(hash(row, record));
    }

    pub(crate) fn subtract(&mut self, row: &[u8], record: &[u8]) {
        self.0 = self.0.wrapping_sub(hash(row, record));
    }
}

impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Hashes a row key and its record. The key's first byte implies its length: no separator needed.
fn hash(row: &[u8], record: &[u8]) -> u128 {
    let mut half = [0; 16];
    half.copy_from_slice(&sha256(&[row, record].concat())[..16]);
    u128::from_be_bytes(half)
}
