//! The identity of a Region: two signing keys, one of them post-quantum. A signed message is valid
//! only if both signatures verify.

use std::fmt;

use keystead_types::{KeySpec, MessageType, SigningAlgorithm};
use zeroize::Zeroizing;

use super::{generate_key_material, join_prefixed, public_key_der, split_prefixed};
use crate::digest;
use crate::error::{CryptoError, DecryptError, OperationError};
use crate::material::KeyMaterial;
use crate::public_key::PublicKey;

const CLASSICAL_SPEC: KeySpec = KeySpec::EccNistP384;
const POST_QUANTUM_SPEC: KeySpec = KeySpec::MlDsa65;
/// Starts all signed bytes. The label, a zero byte and the statement follow: see `signing_input`.
const LABEL_PREFIX: &str = "keystead.v1.region.";

/// The private keys of a Region: ECDSA on P-384, and ML-DSA-65.
#[derive(Debug)]
pub struct RegionIdentity {
    classical: KeyMaterial,
    post_quantum: KeyMaterial,
}

/// A Region's public keys. Peer Regions verify its signatures with them.
pub struct RegionPublicKeys {
    classical: PublicKey,
    post_quantum: PublicKey,
}

impl RegionIdentity {
    pub fn generate() -> Result<Self, CryptoError> {
        Ok(Self {
            classical: generate_key_material(CLASSICAL_SPEC)?,
            post_quantum: generate_key_material(POST_QUANTUM_SPEC)?,
        })
    }

    /// Returns `u16 length ‖ P-384 key ‖ ML-DSA-65 key`, each encoded by [`KeyMaterial::encode`].
    /// Anyone who has these bytes can impersonate the Region.
    ///
    /// # Errors
    /// [`CryptoError::Library`] if a key overflows the length field, which cannot happen.
    pub fn encode(&self) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
        let (classical, post_quantum) = (self.classical.encode(), self.post_quantum.encode());
        join_prefixed(&classical, &post_quantum).map(Zeroizing::new).ok_or(CryptoError::Library)
    }

    /// Decodes the output of [`encode`](Self::encode).
    pub fn decode(bytes: &[u8]) -> Result<Self, DecryptError> {
        let (classical, post_quantum) = split_prefixed(bytes).ok_or(DecryptError)?;
        Ok(Self {
            classical: KeyMaterial::decode(CLASSICAL_SPEC, classical)?,
            post_quantum: KeyMaterial::decode(POST_QUANTUM_SPEC, post_quantum)?,
        })
    }

    /// Returns `u16 length ‖ P-384 key ‖ ML-DSA-65 key`, the input of [`RegionPublicKeys::parse`].
    /// Each public key is a SubjectPublicKeyInfo in DER.
    ///
    /// # Errors
    /// [`CryptoError::Library`] if a public key is missing or too long, which cannot happen.
    pub fn encode_public_keys(&self) -> Result<Vec<u8>, CryptoError> {
        join_prefixed(public_key_der(&self.classical)?, public_key_der(&self.post_quantum)?)
            .ok_or(CryptoError::Library)
    }

    /// Signs `statement`, a message of type `label`. Returns `u16 length ‖ DER ECDSA signature ‖
    /// ML-DSA signature`. Both sign the SHA-384 of
    /// `"keystead.v1.region." ‖ label ‖ 0x00 ‖ statement`.
    pub fn sign(&self, label: &str, statement: &[u8]) -> Result<Vec<u8>, OperationError> {
        let input = signing_input(label, statement);
        let digest = digest::sha384(&input);
        let classical =
            self.classical.sign(SigningAlgorithm::EcdsaSha384, MessageType::Raw, &input)?;
        let post_quantum =
            self.post_quantum.sign(SigningAlgorithm::MlDsaShake256, MessageType::Raw, &digest)?;
        join_prefixed(&classical, &post_quantum).ok_or(OperationError::InvalidLength)
    }
}

impl RegionPublicKeys {
    pub fn parse(bytes: &[u8]) -> Result<Self, OperationError> {
        let invalid = OperationError::InvalidPublicKey;
        let (classical, post_quantum) = split_prefixed(bytes).ok_or(invalid)?;
        Ok(Self {
            classical: PublicKey::parse(CLASSICAL_SPEC, classical)?,
            post_quantum: PublicKey::parse(POST_QUANTUM_SPEC, post_quantum)?,
        })
    }

    /// Verifies a signature from [`RegionIdentity::sign`].
    ///
    /// # Errors
    /// [`OperationError::InvalidSignature`] unless both signatures are valid.
    pub fn verify(
        &self,
        label: &str,
        statement: &[u8],
        signature: &[u8],
    ) -> Result<(), OperationError> {
        let invalid = OperationError::InvalidSignature;
        let (classical, post_quantum) = split_prefixed(signature).ok_or(invalid)?;
        let input = signing_input(label, statement);
        let digest = digest::sha384(&input);
        let ecdsa = SigningAlgorithm::EcdsaSha384;
        self.classical.verify(ecdsa, MessageType::Raw, &input, classical).map_err(|_| invalid)?;
        let ml_dsa = SigningAlgorithm::MlDsaShake256;
        self.post_quantum
            .verify(ml_dsa, MessageType::Raw, &digest, post_quantum)
            .map_err(|_| invalid)
    }
}

impl fmt::Debug for RegionPublicKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RegionPublicKeys(..)")
    }
}

fn signing_input(label: &str, statement: &[u8]) -> Vec<u8> {
    [LABEL_PREFIX.as_bytes(), label.as_bytes(), &[0], statement].concat()
}
