//! The errors that several modules share.

use keystead_types::KeySpec;

/// An internal failure that the input did not cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CryptoError {
    #[error("the random generator failed")]
    Random,
    #[error("the cryptographic library failed")]
    Library,
    /// There is no memory for a secret, or the secret is too large.
    #[error("no protected memory for a secret")]
    Memory,
}

/// Why key material could not be generated or imported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MaterialError {
    /// Key material of this spec cannot be generated, or cannot be imported.
    #[error("keys of spec {0} are not supported")]
    Unsupported(KeySpec),
    /// The input is not key material of this spec. The reason is deliberately omitted.
    #[error("this is no key material of this spec")]
    Malformed,
    #[error(transparent)]
    Crypto(#[from] CryptoError),
}

/// Decryption or unwrapping failed. The reason is deliberately omitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("cannot be opened")]
pub struct DecryptError;

/// Why a cryptographic operation with a key failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OperationError {
    /// The key spec does not support the algorithm, or the algorithm does not accept the message
    /// type. See [`spec`](crate::spec).
    #[error("the key does not have this algorithm")]
    Unsupported,
    /// The plaintext is too long, or the digest has the wrong length. See [`spec`](crate::spec).
    #[error("the input does not have the length that the algorithm requires")]
    InvalidLength,
    #[error("the signature is invalid")]
    InvalidSignature,
    #[error("the MAC is invalid")]
    InvalidMac,
    /// The ciphertext does not decrypt. The reason is deliberately omitted.
    #[error("the ciphertext is invalid")]
    InvalidCiphertext,
    /// The public key is malformed or of the wrong kind.
    #[error("the public key is invalid")]
    InvalidPublicKey,
    #[error(transparent)]
    Crypto(#[from] CryptoError),
}
