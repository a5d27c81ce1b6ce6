//! ML-KEM private keys.

use aws_lc_rs::kem::{Ciphertext, DecapsulationKey};
use keystead_types::KeySpec;
use zeroize::Zeroizing;

use crate::error::{CryptoError, MaterialError, OperationError};
use crate::ffi::Pkey;
use crate::fips::{self, Service};
use crate::memory::LockedBytes;
use crate::ml_kem::{Parameters, parameters};
use crate::public_key::PublicKey;
use crate::random;

pub(crate) use crate::ml_kem::SEED_LEN;

/// An ML-KEM private key. The secret is the seed, in locked memory.
pub struct MlKemKey {
    parameters: Parameters,
    seed: LockedBytes,
    private_key: DecapsulationKey,
    public_key: PublicKey,
}

impl MlKemKey {
    pub(crate) fn generate(spec: KeySpec) -> Result<Self, MaterialError> {
        let mut seed = LockedBytes::zeroed(SEED_LEN)?;
        random::fill(seed.expose_mut())?;
        fips::call(Service::MlKemGeneration, || Self::from_seed(spec, seed))
    }

    /// Derives the key from a seed of [`SEED_LEN`] bytes (FIPS 203, algorithm 16).
    pub(crate) fn from_seed(spec: KeySpec, seed: LockedBytes) -> Result<Self, MaterialError> {
        let parameters = parameters(spec).ok_or(MaterialError::Unsupported(spec))?;
        let seed_bytes = seed.expose().try_into().map_err(|_| MaterialError::Malformed)?;
        let algorithm = parameters.algorithm;
        let expanded = Pkey::from_ml_kem_seed(parameters, seed_bytes)?;
        let private = expanded.raw_private(parameters.decapsulation_key_len)?;
        let public = expanded.raw_public(parameters.encapsulation_key_len)?;
        let private_key =
            DecapsulationKey::new(algorithm, &private).map_err(|_| CryptoError::Library)?;
        let public =
            PublicKey::parse(spec, &parameters.spki(&public)).map_err(|_| CryptoError::Library)?;
        Ok(Self { parameters, seed, private_key, public_key: public })
    }

    pub(crate) fn public_key(&self) -> &PublicKey {
        &self.public_key
    }

    pub(crate) fn secret(&self) -> &[u8] {
        self.seed.expose()
    }

    /// Encodes the key as PKCS#8 in the seed form.
    pub(crate) fn pkcs8(&self) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
        let seed = self.seed.expose().try_into().map_err(|_| CryptoError::Library)?;
        Ok(self.parameters.pkcs8(seed))
    }

    /// Returns the shared secret. `len` is the required ciphertext length. A ciphertext made for
    /// another key gives a pseudorandom secret, not an error (implicit rejection).
    pub(crate) fn decapsulate(
        &self,
        len: usize,
        ciphertext: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, OperationError> {
        if ciphertext.len() != len {
            return Err(OperationError::InvalidCiphertext);
        }
        Ok(decapsulate(&self.private_key, ciphertext)?)
    }
}

/// An ML-KEM private key that is never stored. It needs no seed, so the FIPS module can generate it.
pub(crate) struct EphemeralMlKemKey(DecapsulationKey);

impl EphemeralMlKemKey {
    /// Returns a new key and its SubjectPublicKeyInfo.
    pub(crate) fn generate(spec: KeySpec) -> Result<(Self, Vec<u8>), CryptoError> {
        let parameters = parameters(spec).ok_or(CryptoError::Library)?;
        let key = fips::call(Service::MlKem, || DecapsulationKey::generate(parameters.algorithm));
        let key = key.map_err(|_| CryptoError::Library)?;
        let public = key.encapsulation_key().and_then(|public| public.key_bytes());
        Ok((Self(key), parameters.spki(public.map_err(|_| CryptoError::Library)?.as_ref())))
    }

    pub(crate) fn decapsulate(&self, ciphertext: &[u8]) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
        decapsulate(&self.0, ciphertext)
    }
}

fn decapsulate(
    key: &DecapsulationKey,
    ciphertext: &[u8],
) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
    let secret = fips::call(Service::MlKem, || key.decapsulate(Ciphertext::from(ciphertext)));
    Ok(Zeroizing::new(secret.map_err(|_| CryptoError::Library)?.as_ref().to_vec()))
}
