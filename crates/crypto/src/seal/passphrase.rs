//! The passphrase seal: its key is Argon2id (RFC 9106) of a passphrase.
//!
//! The seal's parameters are stored in 29 bytes. Numbers are big-endian:
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | version, `0x01` |
//! | 1 | 4 | memory, in KiB |
//! | 5 | 4 | passes |
//! | 9 | 4 | lanes |
//! | 13 | 16 | salt |

use argon2::{Algorithm, Argon2, Params, Version};
use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use super::{Seal, SealError, SealKind, WrappedRootKey};
use crate::error::CryptoError;
use crate::random;
use crate::secret::Key32;

pub const MIN_PASSPHRASE_CHARS: usize = 12;
const VERSION: u8 = 1;
/// The recommendation of RFC 9106, section 4, for limited memory: 64 MiB, 3 passes, 4 lanes.
const COST: Cost = Cost { memory_kib: 64 * 1024, passes: 3, lanes: 4 };
/// The highest accepted memory cost, so that damaged parameters cannot exhaust a node's memory.
const MAX_MEMORY_KIB: u32 = 4 * 1024 * 1024;
const MAX_PASSES: u32 = 1000;
const SALT_LEN: usize = 16;

#[derive(Clone, Copy)]
struct Cost {
    memory_kib: u32,
    passes: u32,
    lanes: u32,
}

/// Creates a seal from a passphrase. Takes about 0.1 s and 64 MiB.
pub fn create(passphrase: &str) -> Result<Seal, SealError> {
    if passphrase.chars().count() < MIN_PASSPHRASE_CHARS {
        return Err(SealError::WeakPassphrase);
    }
    let salt: [u8; SALT_LEN] = random::bytes()?;
    let key = derive_key(&to_nfc(passphrase), COST, &salt)?;
    let Cost { memory_kib, passes, lanes } = COST;
    let numbers = [memory_kib, passes, lanes].map(u32::to_be_bytes).concat();
    let parameters = [&[VERSION][..], &numbers, &salt].concat();
    Ok(Seal::new(SealKind::Passphrase, parameters, key)?)
}

/// Recreates the seal of a wrapped root key from the passphrase. Takes as long as [`create`].
pub fn open(passphrase: &str, sealed: &WrappedRootKey) -> Result<Seal, SealError> {
    let (cost, salt) = parse_parameters(&sealed.parameters)
        .ok_or_else(|| SealError::Damaged(sealed.seal_id.clone()))?;
    let composed = to_nfc(passphrase);
    // Also try the passphrase as typed, because seals of the first release did not normalise it.
    let typed = (*composed != *passphrase).then_some(passphrase);
    for text in std::iter::once(composed.as_str()).chain(typed) {
        let key = derive_key(text, cost, salt)?;
        let seal = Seal::new(SealKind::Passphrase, sealed.parameters.clone(), key)?;
        if seal.matches(sealed) {
            return Ok(seal);
        }
    }
    Err(SealError::WrongPassphrase(sealed.seal_id.clone()))
}

/// Normalises a passphrase to NFC, because systems encode the same accent differently.
fn to_nfc(passphrase: &str) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::with_capacity(passphrase.len() * 3));
    text.extend(passphrase.nfc());
    text
}

fn parse_parameters(parameters: &[u8]) -> Option<(Cost, &[u8])> {
    let (&version, rest) = parameters.split_first()?;
    let (numbers, salt) = rest.split_at_checked(12)?;
    let number = |at: usize| Some(u32::from_be_bytes(numbers.get(at..at + 4)?.try_into().ok()?));
    let cost = Cost { memory_kib: number(0)?, passes: number(4)?, lanes: number(8)? };
    let sane = version == VERSION && salt.len() == SALT_LEN;
    let bounded = cost.memory_kib <= MAX_MEMORY_KIB && cost.passes <= MAX_PASSES;
    (sane && bounded).then_some((cost, salt))
}

fn derive_key(passphrase: &str, cost: Cost, salt: &[u8]) -> Result<Key32, CryptoError> {
    let failed = |_| CryptoError::Library;
    let params = Params::new(cost.memory_kib, cost.passes, cost.lanes, None).map_err(failed)?;
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
    Key32::fill_with(|key| {
        argon2.hash_password_into(passphrase.as_bytes(), salt, key).map_err(failed)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyring::RootKey;
    use keystead_types::ClusterId;

    #[test]
    fn passphrases_are_unicode_normalised() {
        let (composed, decomposed) = ("caf\u{e9} au lait", "cafe\u{301} au lait");
        let cluster = ClusterId::from_random([1; 16]);
        let root = RootKey::generate().unwrap();
        for (set, typed) in [(composed, decomposed), (decomposed, composed)] {
            let sealed = create(set).unwrap().wrap(&root, cluster).unwrap();
            assert!(open(typed, &sealed).is_ok());
        }
    }
}
