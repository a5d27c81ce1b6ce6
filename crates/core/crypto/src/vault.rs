//! Versions of a key of Vault's or OpenBao's transit engine. They only decrypt, because their
//! ciphertexts do not commit to a key.
//!
//! ```text
//! secret     = cipher u8 ‖ is derived u8 ‖ version u32 ‖ key (16 or 32)
//! bundle     = for each version: creation in Unix seconds u64 ‖ secret
//! ciphertext = nonce (12, or 24 for XChaCha20) ‖ encrypted plaintext ‖ tag (16)
//! ```
//! A derived key is HKDF-SHA-256 of the key, without a salt and with the context as its info.

use std::fmt;

use aws_lc_rs::hkdf::{HKDF_SHA256, KeyType, Salt};
use zeroize::Zeroizing;

use crate::error::{DecryptError, MaterialError};
use crate::ffi::{self, Aead};
use crate::memory::LockedBytes;

const HEADER_LEN: usize = 6;

/// Vault's name of a key type, and how it encrypts.
struct Cipher {
    name: &'static str,
    /// Never change or reuse a code.
    code: u8,
    aead: Aead,
    key_len: usize,
    nonce_len: usize,
}

const CIPHERS: [Cipher; 4] = [
    Cipher { name: "aes128-gcm96", code: 1, aead: Aead::Aes128Gcm, key_len: 16, nonce_len: 12 },
    Cipher { name: "aes256-gcm96", code: 2, aead: Aead::Aes256Gcm, key_len: 32, nonce_len: 12 },
    Cipher { name: "chacha20-poly1305", code: 3, aead: Aead::ChaCha20, key_len: 32, nonce_len: 12 },
    Cipher {
        name: "xchacha20-poly1305",
        code: 4,
        aead: Aead::XChaCha20,
        key_len: 32,
        nonce_len: 24,
    },
];

/// One version of a key.
pub struct VaultKey {
    cipher: &'static Cipher,
    is_derived: bool,
    version: u32,
    secret: LockedBytes,
}

impl VaultKey {
    /// Whether keys of this type of Vault can be imported.
    pub fn supports(key_type: &str) -> bool {
        CIPHERS.iter().any(|cipher| cipher.name == key_type)
    }

    pub fn new(
        key_type: &str,
        is_derived: bool,
        version: u32,
        key: &[u8],
    ) -> Result<Self, MaterialError> {
        let cipher = CIPHERS.iter().find(|cipher| cipher.name == key_type);
        let flags = [cipher.ok_or(MaterialError::Malformed)?.code, u8::from(is_derived)];
        Self::from_secret(&Zeroizing::new([&flags, &version.to_be_bytes()[..], key].concat()))
    }

    pub(crate) fn from_secret(secret: &[u8]) -> Result<Self, MaterialError> {
        match Self::split_off(secret)? {
            (key, []) => Ok(key),
            _ => Err(MaterialError::Malformed),
        }
    }

    /// Reads one secret, and returns the bytes after it.
    fn split_off(bytes: &[u8]) -> Result<(Self, &[u8]), MaterialError> {
        let Some(&[code, derived @ (0 | 1), ref version @ ..]) = bytes.first_chunk::<HEADER_LEN>()
        else {
            return Err(MaterialError::Malformed);
        };
        let (is_derived, version) = (derived == 1, u32::from_be_bytes(*version));
        let cipher = CIPHERS.iter().find(|cipher| cipher.code == code && version > 0);
        let cipher = cipher.ok_or(MaterialError::Malformed)?;
        let (secret, rest) =
            bytes.split_at_checked(HEADER_LEN + cipher.key_len).ok_or(MaterialError::Malformed)?;
        Ok((Self { cipher, is_derived, version, secret: LockedBytes::copy_of(secret)? }, rest))
    }

    pub(crate) fn secret(&self) -> &[u8] {
        self.secret.expose()
    }

    pub fn version(&self) -> u32 {
        self.version
    }

    /// Whether its ciphertexts are bound to a context.
    pub fn is_derived(&self) -> bool {
        self.is_derived
    }

    /// Decrypts what follows `vault:vN:`. Unlike Vault, this fails for a context that the key
    /// cannot check: a caller could otherwise claim any context.
    pub fn decrypt(
        &self,
        context: &[u8],
        associated_data: &[u8],
        ciphertext: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, DecryptError> {
        if self.is_derived == context.is_empty() {
            return Err(DecryptError);
        }
        let mut key = Zeroizing::new(self.secret()[HEADER_LEN..].to_vec());
        if self.is_derived {
            let (extracted, info) = (Salt::new(HKDF_SHA256, &[]).extract(&key), [context]);
            let expanded = extracted.expand(&info, self.cipher);
            expanded.and_then(|output| output.fill(&mut key)).or(Err(DecryptError))?;
        }
        let (nonce, sealed) =
            ciphertext.split_at_checked(self.cipher.nonce_len).ok_or(DecryptError)?;
        ffi::aead_open(self.cipher.aead, &key, nonce, associated_data, sealed).ok_or(DecryptError)
    }
}

impl KeyType for &Cipher {
    fn len(&self) -> usize {
        self.key_len
    }
}

impl fmt::Debug for VaultKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("VaultKey(..)")
    }
}

/// Encodes versions, each with its time of creation in Unix seconds. The result is not encrypted.
pub fn encode_bundle(versions: &[(u64, VaultKey)]) -> Zeroizing<Vec<u8>> {
    let len = versions.iter().map(|(_, key)| size_of::<u64>() + key.secret().len()).sum();
    // Reallocation would leave a copy in memory.
    let mut bundle = Zeroizing::new(Vec::with_capacity(len));
    for (created, key) in versions {
        bundle.extend_from_slice(&created.to_be_bytes());
        bundle.extend_from_slice(key.secret());
    }
    bundle
}

/// Decodes the output of [`encode_bundle`], which must have 1 to `limit` versions.
pub fn decode_bundle(
    mut bundle: &[u8],
    limit: usize,
) -> Result<Vec<(u64, VaultKey)>, MaterialError> {
    let mut versions = Vec::new();
    while versions.len() < limit {
        let (created, rest) = bundle.split_first_chunk().ok_or(MaterialError::Malformed)?;
        let (key, rest) = VaultKey::split_off(rest)?;
        versions.push((u64::from_be_bytes(*created), key));
        if rest.is_empty() {
            return Ok(versions);
        }
        bundle = rest;
    }
    Err(MaterialError::Malformed)
}
