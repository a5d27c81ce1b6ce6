//! Algorithms, key material, ciphertext formats and seals. No async, no clock.
//!
//! The formats are specified byte by byte in `docs/guarantees/cryptography.md`. Secrets are erased
//! when dropped and hidden from `Debug`. All decryption failures return the same error.
#![deny(unsafe_code)]

pub mod allocator;
pub mod bearer_token;
mod ber;
pub mod blob;
pub mod cache;
pub mod chunked;
pub mod client_cipher;
pub mod cms;
mod committing_aead;
pub mod context;
pub mod copy_proof;
mod der;
pub mod digest;
pub mod double_encryption;
pub mod ecdsa_encoding;
pub mod ecmr;
pub mod envelope;
mod error;
pub mod esdk;
mod ffi;
pub mod fips;
pub mod gcm;
pub mod import;
pub mod jose;
pub mod jwk;
pub mod kbkdf;
mod key_types;
pub mod keyring;
pub mod material;
pub mod memory;
mod ml_kem;
pub mod prehash;
pub mod public_key;
pub mod random;
pub mod region;
mod root_key;
pub mod rsa_encoding;
mod sample;
pub mod seal;
mod secret;
pub mod spec;
pub mod vault;
pub mod vault_signing;
pub mod wrap;

pub use error::{CryptoError, DecryptError, OperationError};
pub use secret::Key32;

/// Whether two byte strings are equal, in a time that depends on their lengths only.
pub fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    aws_lc_rs::constant_time::verify_slices_are_equal(a, b).is_ok()
}

#[cfg(test)]
mod tests {
    use super::constant_time_eq;

    #[test]
    fn constant_time_eq_compares_contents_and_lengths() {
        assert!(constant_time_eq(b"", b""));
        assert!(constant_time_eq(b"abc", b"abc"));
        assert!(!constant_time_eq(b"abc", b"abd"));
        assert!(!constant_time_eq(b"abc", b"ab"));
    }
}
