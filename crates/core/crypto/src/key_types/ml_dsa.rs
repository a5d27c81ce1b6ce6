//! ML-DSA (FIPS 204) signatures, with an empty context string.

use std::sync::OnceLock;

use aws_lc_rs::encoding::{AsDer, Pkcs8V1Der};
use aws_lc_rs::signature::{self, KeyPair as _, PqdsaKeyPair, PqdsaSigningAlgorithm};
use keystead_types::{KeySpec, MessageType};
use zeroize::Zeroizing;

use super::get_or_try_init;
use crate::error::{CryptoError, MaterialError, OperationError};
use crate::ffi::Pkey;
use crate::fips::{self, Service};
use crate::public_key::PublicKey;
use crate::secret::Key32;

/// An ML-DSA private key. The secret is the seed (FIPS 204's ξ), in locked memory.
pub struct MlDsaKey {
    seed: Key32,
    pair: PqdsaKeyPair,
    /// The same private key in the form that `ExternalMu` signing needs. Parsed on first use.
    external_mu_key: OnceLock<Pkey>,
    public: PublicKey,
}

impl MlDsaKey {
    pub(crate) fn generate(spec: KeySpec) -> Result<Self, MaterialError> {
        let algorithm = algorithm(spec).ok_or(MaterialError::Unsupported(spec))?;
        let pair = fips::call(Service::MlDsa, || PqdsaKeyPair::generate(algorithm));
        let pair = pair.map_err(|_| CryptoError::Library)?;
        // The PKCS#8 ends with the seed.
        let pkcs8 = encode_pkcs8(&pair)?;
        Self::from_seed(spec, Key32::from_bytes(pkcs8.last_chunk().ok_or(CryptoError::Library)?)?)
    }

    /// Derives the key from its seed (FIPS 204, algorithm 6).
    pub(crate) fn from_seed(spec: KeySpec, seed: Key32) -> Result<Self, MaterialError> {
        let algorithm = algorithm(spec).ok_or(MaterialError::Unsupported(spec))?;
        let pair =
            PqdsaKeyPair::from_seed(algorithm, seed.expose()).map_err(|_| CryptoError::Library)?;
        let public = pair.public_key().as_der().map_err(|_| CryptoError::Library)?;
        let public = PublicKey::parse(spec, public.as_ref()).map_err(|_| CryptoError::Library)?;
        Ok(Self { seed, pair, external_mu_key: OnceLock::new(), public })
    }

    pub(crate) fn public(&self) -> &PublicKey {
        &self.public
    }

    pub(crate) fn secret(&self) -> &[u8] {
        self.seed.expose()
    }

    pub(crate) fn sign(
        &self,
        message_type: MessageType,
        message: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        let len = self.pair.algorithm().signature_len();
        match message_type {
            MessageType::Raw => {
                let mut signature = vec![0; len];
                fips::call(Service::MlDsa, || self.pair.sign(message, &mut signature))
                    .map_err(|_| CryptoError::Library)?;
                Ok(signature)
            }
            MessageType::ExternalMu => {
                let key = get_or_try_init(&self.external_mu_key, || self.parse_external_mu_key())?;
                Ok(fips::call(Service::MlDsa, || key.sign(message, len))?)
            }
            MessageType::Digest | MessageType::PreHash => Err(OperationError::Unsupported),
        }
    }

    /// Encodes the key as PKCS#8, in the seed form of RFC 9881.
    pub(crate) fn pkcs8(&self) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
        encode_pkcs8(&self.pair)
    }

    fn parse_external_mu_key(&self) -> Result<Pkey, CryptoError> {
        Pkey::from_pkcs8(&self.pkcs8()?)
    }
}

fn encode_pkcs8(pair: &PqdsaKeyPair) -> Result<Zeroizing<Vec<u8>>, CryptoError> {
    let der = AsDer::<Pkcs8V1Der>::as_der(&pair.private_key()).map_err(|_| CryptoError::Library)?;
    Ok(Zeroizing::new(der.as_ref().to_vec()))
}

fn algorithm(spec: KeySpec) -> Option<&'static PqdsaSigningAlgorithm> {
    match spec {
        KeySpec::MlDsa44 => Some(&signature::ML_DSA_44_SIGNING),
        KeySpec::MlDsa65 => Some(&signature::ML_DSA_65_SIGNING),
        KeySpec::MlDsa87 => Some(&signature::ML_DSA_87_SIGNING),
        _ => None,
    }
}
