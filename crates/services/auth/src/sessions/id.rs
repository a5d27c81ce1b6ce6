//! Session ids, and the temporary access key ids that are derived from them.
//!
//! Sessions are not stored. So an id ends with a checksum, by which an account knows its own.

use keystead_api::Error;
use keystead_crypto::digest::sha256;
use keystead_region::region::RegionServer;
use keystead_types::{AccessKeyId, AccountId};

use super::Session;

const PREFIX: &str = "ASIA";
/// An access key id has one letter for each byte of a session id. So many of them are random.
const RANDOM_LEN: usize = 12;

/// # Errors
/// The random generator failed.
pub fn new_session_id(region: &RegionServer, account: AccountId) -> Result<[u8; 16], Error> {
    let mut id = region.random_id()?;
    let sum = checksum(account, &id.map(letter)[..RANDOM_LEN]);
    id[RANDOM_LEN..].copy_from_slice(&sum);
    Ok(id)
}

/// Whether a session of this account can have the access key id. One in a million others can too.
pub fn is_temporary_key_of(access_key_id: &str, account: AccountId) -> bool {
    let letters = access_key_id.strip_prefix(PREFIX).map(str::as_bytes);
    let parts = letters.and_then(|letters| letters.split_at_checked(RANDOM_LEN));
    parts.is_some_and(|(random, sum)| sum == checksum(account, random).map(letter))
}

impl Session {
    /// Derives the access key id from the session id.
    pub fn access_key_id(&self) -> AccessKeyId {
        let mut id = *b"ASIA................";
        id[PREFIX.len()..].copy_from_slice(&self.id.map(letter));
        let id = std::str::from_utf8(&id).ok().and_then(|id| id.parse().ok());
        id.expect("letters and digits are an access key id")
    }

    pub(crate) fn has_access_key_id(&self, access_key_id: &str) -> bool {
        access_key_id
            .strip_prefix(PREFIX)
            .is_some_and(|rest| rest.as_bytes() == self.id.map(letter))
    }
}

fn checksum(account: AccountId, letters: &[u8]) -> [u8; 4] {
    let hash = sha256(&[&account.number().to_be_bytes(), letters].concat());
    std::array::from_fn(|at| hash[at])
}

fn letter(byte: u8) -> u8 {
    b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[usize::from(byte & 31)]
}
