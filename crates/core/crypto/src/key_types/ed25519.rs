//! Ed25519 and Ed25519ph (RFC 8032).

use aws_lc_rs::encoding::{AsBigEndian, AsDer, Curve25519SeedBin, Pkcs8V1Der};
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use keystead_types::{KeySpec, MessageType, SigningAlgorithm};
use zeroize::Zeroizing;

use crate::error::{CryptoError, MaterialError, OperationError};
use crate::ffi;
use crate::fips::{self, Service};
use crate::public_key::{PublicKey, ed25519ph_digest};
use crate::secret::Key32;

/// An Ed25519 private key. The secret is the seed, in locked memory.
pub struct Ed25519Key {
    seed: Key32,
    pair: Ed25519KeyPair,
    public_key: PublicKey,
}

impl Ed25519Key {
    pub(crate) fn generate() -> Result<Self, MaterialError> {
        let pair = fips::call(Service::Ed25519, Ed25519KeyPair::generate);
        Self::from_key_pair(&pair.map_err(|_| CryptoError::Library)?)
    }

    /// Parses PKCS#8 in DER. Its version 2 also has the public key, which must be that of the seed.
    pub(crate) fn import(der: &[u8]) -> Result<Self, MaterialError> {
        Self::from_key_pair(&Ed25519KeyPair::from_pkcs8(der).map_err(|_| MaterialError::Malformed)?)
    }

    fn from_key_pair(pair: &Ed25519KeyPair) -> Result<Self, MaterialError> {
        let seed =
            pair.seed().and_then(|seed| AsBigEndian::<Curve25519SeedBin>::as_be_bytes(&seed));
        let seed = seed.map_err(|_| CryptoError::Library)?;
        Self::from_seed(Key32::from_bytes(
            seed.as_ref().first_chunk().ok_or(CryptoError::Library)?,
        )?)
    }

    /// Derives the key from its seed, which RFC 8032 calls the private key.
    pub(crate) fn from_seed(seed: Key32) -> Result<Self, MaterialError> {
        let pair =
            Ed25519KeyPair::from_seed_unchecked(seed.expose()).map_err(|_| CryptoError::Library)?;
        let public_key = pair.public_key().as_der().map_err(|_| CryptoError::Library)?;
        let public_key = PublicKey::parse(KeySpec::EccNistEdwards25519, public_key.as_ref())
            .map_err(|_| CryptoError::Library)?;
        Ok(Self { seed, pair, public_key })
    }

    pub(crate) fn public_key(&self) -> &PublicKey {
        &self.public_key
    }

    pub(crate) fn secret(&self) -> &[u8] {
        self.seed.expose()
    }

    /// Encodes the key as PKCS#8, version 1 (RFC 8410).
    pub(crate) fn pkcs8(&self) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
        let der = AsDer::<Pkcs8V1Der>::as_der(&self.pair).map_err(|_| CryptoError::Library)?;
        Ok(Zeroizing::new(der.as_ref().to_vec()))
    }

    pub(crate) fn sign(
        &self,
        algorithm: SigningAlgorithm,
        message_type: MessageType,
        message: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        match algorithm {
            SigningAlgorithm::Ed25519Sha512 => {
                let signature = fips::call(Service::Ed25519, || self.pair.try_sign(message))
                    .map_err(|_| CryptoError::Library)?;
                Ok(signature.as_ref().to_vec())
            }
            SigningAlgorithm::Ed25519PhSha512 => {
                let mut key = Zeroizing::new([0; 64]);
                key[..32].copy_from_slice(self.seed.expose());
                key[32..].copy_from_slice(self.pair.public_key().as_ref());
                let digest = ed25519ph_digest(message_type, message)?;
                Ok(fips::call(Service::Ed25519, || ffi::ed25519ph_sign(&key, &digest))?.to_vec())
            }
            _ => Err(OperationError::Unsupported),
        }
    }
}
