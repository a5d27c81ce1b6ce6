//! Reduces a message of any size to the input of Sign and Verify, which take at most 4,096 bytes.

use aws_lc_rs::digest::{Context, SHA512};
use keystead_types::{MessageType, SigningAlgorithm};

use crate::error::{CryptoError, OperationError};
use crate::ffi::Shake256;
use crate::public_key::hash_algorithm;

/// The bytes before the key in the SubjectPublicKeyInfo of every ML-DSA spec (RFC 9881).
const ML_DSA_KEY_OFFSET: usize = 22;

/// Hashes a message that comes in parts.
pub struct Prehash(Hasher);

enum Hasher {
    Sha2(Box<Context>, MessageType),
    Mu(Shake256),
}

impl Prehash {
    /// Begins the digest for RSA, ECDSA or Ed25519ph.
    pub fn new(algorithm: SigningAlgorithm) -> Result<Self, OperationError> {
        let (hash, message_type) = match algorithm {
            SigningAlgorithm::Ed25519PhSha512 => (&SHA512, MessageType::PreHash),
            _ => {
                (hash_algorithm(algorithm).ok_or(OperationError::Unsupported)?, MessageType::Digest)
            }
        };
        Ok(Self(Hasher::Sha2(Box::new(Context::new(hash)), message_type)))
    }

    /// Begins ML-DSA's mu (FIPS 204, algorithm 7) for a SubjectPublicKeyInfo, without a context.
    pub fn for_ml_dsa(public_key: &[u8]) -> Result<Self, OperationError> {
        Self::for_ml_dsa_with_context(public_key, &[])
    }

    /// Like [`Self::for_ml_dsa`], with a context of at most 255 bytes.
    pub fn for_ml_dsa_with_context(
        public_key: &[u8],
        context: &[u8],
    ) -> Result<Self, OperationError> {
        let context_len = u8::try_from(context.len()).map_err(|_| OperationError::InvalidLength)?;
        let mut of_key = Shake256::new()?;
        of_key
            .update(public_key.get(ML_DSA_KEY_OFFSET..).ok_or(OperationError::InvalidPublicKey)?)?;
        let mut mu = Shake256::new()?;
        mu.update(&of_key.finish()?)?;
        mu.update(&[0, context_len])?;
        mu.update(context)?;
        Ok(Self(Hasher::Mu(mu)))
    }

    pub fn update(&mut self, part: &[u8]) -> Result<(), CryptoError> {
        match &mut self.0 {
            Hasher::Sha2(context, _) => context.update(part),
            Hasher::Mu(shake) => shake.update(part)?,
        }
        Ok(())
    }

    pub fn finish(self) -> Result<(MessageType, Vec<u8>), CryptoError> {
        Ok(match self.0 {
            Hasher::Sha2(context, message_type) => {
                (message_type, context.finish().as_ref().to_vec())
            }
            Hasher::Mu(shake) => (MessageType::ExternalMu, shake.finish()?.to_vec()),
        })
    }
}
