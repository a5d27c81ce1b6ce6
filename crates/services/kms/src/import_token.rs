//! Import tokens, which GetParametersForImport returns along with a public key.
//!
//! A token holds the matching private key, so Keystead stores nothing. The token is encrypted
//! (purpose key `token` in `docs/guarantees/cryptography.md`), so its holder cannot use that private
//! key to unwrap key material. It is also bound to the KMS key and its account.

use keystead_api::{Error, ErrorCode, messages};
use keystead_crypto::import::{WrappingAlgorithm, WrappingKey};
use keystead_crypto::keyring::Purpose;
use keystead_region::region::RegionServer;
use keystead_state_machine::Key;
use keystead_types::{KeySpec, UnixMillis};
use zeroize::Zeroizing;

pub const LIFETIME_MS: u64 = UnixMillis::DAY_MS;

/// The start of the associated data. The account and the key id follow.
const AAD_PREFIX: &[u8] = b"import token";

/// The length of the header in bytes: version, algorithm, spec and expiry.
const HEADER_LEN: usize = 1 + 1 + 1 + 8;

const VERSION: u8 = 1;

/// The codes of wrapping algorithms and key specs in a token. Never change or reuse a code.
const ALGORITHM_CODES: [(u8, WrappingAlgorithm); 4] = [
    (1, WrappingAlgorithm::OaepSha1),
    (2, WrappingAlgorithm::OaepSha256),
    (3, WrappingAlgorithm::AesKeyWrapSha1),
    (4, WrappingAlgorithm::AesKeyWrapSha256),
];

const SPEC_CODES: [(u8, KeySpec); 3] =
    [(1, KeySpec::Rsa2048), (2, KeySpec::Rsa3072), (3, KeySpec::Rsa4096)];

#[derive(Debug)]
pub struct ImportToken {
    pub algorithm: WrappingAlgorithm,
    pub spec: KeySpec,
    pub expires: UnixMillis,
    pub wrapping_key: WrappingKey,
}

impl ImportToken {
    /// Encrypts the token and binds it to a KMS key.
    pub fn encrypt(&self, region: &RegionServer, key: &Key) -> Result<Vec<u8>, Error> {
        let algorithm = ALGORITHM_CODES.iter().find(|(_, algorithm)| *algorithm == self.algorithm);
        let spec = SPEC_CODES.iter().find(|(_, spec)| *spec == self.spec);
        let ((algorithm, _), (spec, _)) = algorithm.zip(spec).ok_or_else(messages::internal)?;
        let secret = self.wrapping_key.secret();
        // Allocate the full size at once, so that reallocation leaves no copy of the key in memory.
        let mut content = Zeroizing::new(Vec::with_capacity(HEADER_LEN + secret.len()));
        content.extend_from_slice(&[VERSION, *algorithm, *spec]);
        content.extend_from_slice(&self.expires.0.to_be_bytes());
        content.extend_from_slice(secret);
        region
            .keyring()
            .encrypt_value(Purpose::Token, &aad(key), &content)
            .map_err(|_| messages::internal())
    }

    /// Decrypts a token that was issued for this key.
    ///
    /// # Errors
    /// `InvalidImportTokenException` if this Region did not issue the token for this key;
    /// `ExpiredImportTokenException` if the token has expired.
    pub fn decrypt(
        region: &RegionServer,
        key: &Key,
        token: &[u8],
        now: UnixMillis,
    ) -> Result<Self, Error> {
        let invalid = || Error::without_message(ErrorCode::InvalidImportTokenException);
        let content = region.keyring().decrypt_value(Purpose::Token, &aad(key), token);
        let content = content.map_err(|_| invalid())?;
        let (header, secret) = content.split_at_checked(HEADER_LEN).ok_or_else(invalid)?;
        let [VERSION, algorithm, spec, expires @ ..] = header else { return Err(invalid()) };
        let algorithm = ALGORITHM_CODES.iter().find(|(number, _)| number == algorithm);
        let spec = SPEC_CODES.iter().find(|(number, _)| number == spec);
        let (&(_, algorithm), &(_, spec)) = algorithm.zip(spec).ok_or_else(invalid)?;
        let expires = expires.try_into().map_err(|_| invalid())?;
        let expires = UnixMillis(u64::from_be_bytes(expires));
        if expires <= now {
            return Err(Error::without_message(ErrorCode::ExpiredImportTokenException));
        }
        let wrapping = WrappingKey::from_secret(spec, secret).map_err(|_| invalid())?;
        Ok(Self { algorithm, spec, expires, wrapping_key: wrapping })
    }
}

fn aad(key: &Key) -> Vec<u8> {
    let mut aad = AAD_PREFIX.to_vec();
    aad.extend_from_slice(&key.account.number().to_be_bytes());
    aad.push(u8::from(key.id.is_multi_region()));
    aad.extend_from_slice(key.id.bytes());
    aad
}
