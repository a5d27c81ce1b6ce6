//! RSA (RFC 8017): OAEP, PKCS#1 v1.5 and PSS signatures.

use std::sync::OnceLock;

use aws_lc_rs::encoding::{AsDer, Pkcs8V1Der};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair, KeySize, OaepPrivateDecryptingKey, PrivateDecryptingKey};
use aws_lc_rs::signature::{self, KeyPair as _, RsaSignatureEncoding};
use keystead_types::{EncryptionAlgorithm, KeySpec, MessageType, SigningAlgorithm};
use zeroize::Zeroizing;

use super::get_or_try_init;
use crate::der;
use crate::error::{CryptoError, MaterialError, OperationError};
use crate::fips::{self, Service};
use crate::memory::LockedBytes;
use crate::public_key::{PublicKey, import_digest, oaep_algorithm};

/// An RSA private key. Its PKCS#8 encoding is kept in locked memory.
pub struct RsaKey {
    pkcs8: LockedBytes,
    key_pair: KeyPair,
    oaep_key: OnceLock<OaepPrivateDecryptingKey>,
    public: PublicKey,
}

impl RsaKey {
    /// Generates a key with public exponent 65537. Takes from tenths of a second to seconds.
    pub(crate) fn generate(spec: KeySpec) -> Result<Self, MaterialError> {
        let size = key_size(spec).ok_or(MaterialError::Unsupported(spec))?;
        let pair = fips::call(Service::Rsa, || KeyPair::generate(size))
            .map_err(|_| CryptoError::Library)?;
        Self::from_key_pair(spec, pair)
    }

    /// Imports and validates a PKCS#8 key.
    pub(crate) fn import(spec: KeySpec, der: &[u8]) -> Result<Self, MaterialError> {
        let key = Self::from_key_pair(spec, parse(spec, der)?)?;
        let fits = has_balanced_primes(key.secret()).unwrap_or_default() && key.is_consistent();
        if fits { Ok(key) } else { Err(MaterialError::Malformed) }
    }

    pub(crate) fn pkcs1_to_pkcs8(der: &[u8]) -> Result<Zeroizing<Vec<u8>>, MaterialError> {
        let pair = KeyPair::from_der(der).map_err(|_| MaterialError::Malformed)?;
        let pkcs8 = AsDer::<Pkcs8V1Der>::as_der(&pair).map_err(|_| CryptoError::Library)?;
        Ok(Zeroizing::new(pkcs8.as_ref().to_vec()))
    }

    /// Runs a pairwise consistency test. The library checks the relations between the key's
    /// numbers, but not that the factors are prime.
    fn is_consistent(&self) -> bool {
        let (algorithm, message) = (SigningAlgorithm::RsassaPssSha256, b"pairwise consistency");
        let signed = self.sign(algorithm, MessageType::Raw, message);
        signed.is_ok_and(|signature| {
            self.public.verify(algorithm, MessageType::Raw, message, &signature).is_ok()
        })
    }

    /// Parses stored PKCS#8 and keeps its bytes, even if the library would encode them differently.
    pub(crate) fn from_stored(spec: KeySpec, der: &[u8]) -> Result<Self, MaterialError> {
        Self::new(spec, parse(spec, der)?, der)
    }

    fn from_key_pair(spec: KeySpec, pair: KeyPair) -> Result<Self, MaterialError> {
        let pkcs8 = AsDer::<Pkcs8V1Der>::as_der(&pair).map_err(|_| CryptoError::Library)?;
        Self::new(spec, pair, pkcs8.as_ref())
    }

    fn new(spec: KeySpec, key_pair: KeyPair, pkcs8: &[u8]) -> Result<Self, MaterialError> {
        let public = key_pair.public_key().as_der().map_err(|_| CryptoError::Library)?;
        // `parse` checks the size in bits. Counting bytes would accept 2,047 bits as 2,048.
        let public =
            PublicKey::parse(spec, public.as_ref()).map_err(|_| MaterialError::Malformed)?;
        let pkcs8 = LockedBytes::copy_of(pkcs8)?;
        Ok(Self { pkcs8, key_pair, oaep_key: OnceLock::new(), public })
    }

    pub(crate) fn public(&self) -> &PublicKey {
        &self.public
    }

    pub(crate) fn secret(&self) -> &[u8] {
        self.pkcs8.expose()
    }

    pub(crate) fn sign(
        &self,
        algorithm: SigningAlgorithm,
        message_type: MessageType,
        message: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        let encoding = signature_encoding(algorithm).ok_or(OperationError::Unsupported)?;
        let mut signature = vec![0; self.key_pair.public_modulus_len()];
        let signed = match message_type {
            MessageType::Raw => fips::call(Service::Rsa, || {
                self.key_pair.sign(encoding, &SystemRandom::new(), message, &mut signature)
            }),
            MessageType::Digest => {
                let digest = import_digest(algorithm, message)?;
                fips::call(Service::RsaDigest, || {
                    self.key_pair.sign_digest(encoding, &digest, &mut signature)
                })
            }
            MessageType::ExternalMu | MessageType::PreHash => {
                return Err(OperationError::Unsupported);
            }
        };
        signed.map_err(|_| CryptoError::Library)?;
        Ok(signature)
    }

    /// Decrypts with OAEP. Every invalid ciphertext gives the same error.
    pub(crate) fn decrypt(
        &self,
        algorithm: EncryptionAlgorithm,
        ciphertext: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, OperationError> {
        let oaep = oaep_algorithm(algorithm).ok_or(OperationError::Unsupported)?;
        let key = get_or_try_init(&self.oaep_key, || {
            PrivateDecryptingKey::from_pkcs8(self.pkcs8.expose())
                .ok()
                .and_then(|key| OaepPrivateDecryptingKey::new(key).ok())
                .ok_or(CryptoError::Library)
        })?;
        if ciphertext.len() != key.key_size_bytes() {
            return Err(OperationError::InvalidCiphertext);
        }
        let mut plaintext = Zeroizing::new(vec![0; key.min_output_size()]);
        let decrypt = || key.decrypt(oaep, ciphertext, &mut plaintext, None).map(|text| text.len());
        let len =
            fips::call(Service::RsaOaep, decrypt).map_err(|_| OperationError::InvalidCiphertext)?;
        plaintext.truncate(len);
        Ok(plaintext)
    }
}

fn parse(spec: KeySpec, der: &[u8]) -> Result<KeyPair, MaterialError> {
    key_size(spec).ok_or(MaterialError::Unsupported(spec))?;
    // The library accepts trailing bytes, so reject them here.
    der::parse_sequence(der).ok_or(MaterialError::Malformed)?;
    KeyPair::from_pkcs8(der).map_err(|_| MaterialError::Malformed)
}

/// Whether p and q differ, and each is half as long as the modulus (FIPS 186-5, A.1.1).
fn has_balanced_primes(pkcs8: &[u8]) -> Option<bool> {
    let (_, info, _) = der::parse_element(pkcs8)?;
    let (_, _version, info) = der::parse_element(info)?;
    let (_, _algorithm, info) = der::parse_element(info)?;
    let (_, key, _) = der::parse_element(info)?;
    let (_, mut numbers, _) = der::parse_element(key)?;
    let mut next = || {
        let (_, number, rest) = der::parse_element(numbers)?;
        numbers = rest;
        Some(number.strip_prefix(&[0]).unwrap_or(number))
    };
    let [_version, modulus, _e, _d, p, q] = [next()?, next()?, next()?, next()?, next()?, next()?];
    let half = |prime: &[u8]| 2 * prime.len() == modulus.len() && prime[0] >= 0x80;
    Some(half(p) && half(q) && p != q)
}

fn key_size(spec: KeySpec) -> Option<KeySize> {
    match spec {
        KeySpec::Rsa2048 => Some(KeySize::Rsa2048),
        KeySpec::Rsa3072 => Some(KeySize::Rsa3072),
        KeySpec::Rsa4096 => Some(KeySize::Rsa4096),
        _ => None,
    }
}

fn signature_encoding(algorithm: SigningAlgorithm) -> Option<&'static RsaSignatureEncoding> {
    match algorithm {
        SigningAlgorithm::RsassaPkcs1V15Sha256 => Some(&signature::RSA_PKCS1_SHA256),
        SigningAlgorithm::RsassaPkcs1V15Sha384 => Some(&signature::RSA_PKCS1_SHA384),
        SigningAlgorithm::RsassaPkcs1V15Sha512 => Some(&signature::RSA_PKCS1_SHA512),
        SigningAlgorithm::RsassaPssSha256 => Some(&signature::RSA_PSS_SHA256),
        SigningAlgorithm::RsassaPssSha384 => Some(&signature::RSA_PSS_SHA384),
        SigningAlgorithm::RsassaPssSha512 => Some(&signature::RSA_PSS_SHA512),
        _ => None,
    }
}
