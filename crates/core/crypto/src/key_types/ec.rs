//! ECDSA (FIPS 186-5) and ECDH (SP 800-56A) on the NIST curves, ECDSA on secp256k1.

use std::sync::OnceLock;

use aws_lc_rs::agreement::{self, UnparsedPublicKey};
use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{self, EcdsaKeyPair, EcdsaSigningAlgorithm, KeyPair as _};
use keystead_types::{KeySpec, MessageType, SigningAlgorithm};
use zeroize::Zeroizing;

use super::get_or_try_init;
use crate::der;
use crate::error::{CryptoError, MaterialError, OperationError};
use crate::fips::{self, Service};
use crate::memory::LockedBytes;
use crate::public_key::{PublicKey, import_digest};

/// A private key on a NIST curve or on secp256k1. The secret is PKCS#8 in locked memory.
pub struct EcKey {
    pkcs8: LockedBytes,
    curve: Curve,
    signing_key: EcdsaKeyPair,
    agreement_key: OnceLock<agreement::PrivateKey>,
    public: PublicKey,
}

/// The aws-lc-rs algorithms for one curve.
struct Curve {
    signing: &'static EcdsaSigningAlgorithm,
    agreement: Option<&'static agreement::Algorithm>,
    /// The AlgorithmIdentifier that names the curve (RFC 5480), in DER.
    identifier: &'static [u8],
}

impl EcKey {
    pub(crate) fn generate(spec: KeySpec) -> Result<Self, MaterialError> {
        let curve = curve_for(spec).ok_or(MaterialError::Unsupported(spec))?;
        let pair =
            fips::call(Service::of_generation(spec), || EcdsaKeyPair::generate(curve.signing))
                .map_err(|_| CryptoError::Library)?;
        Self::from_key_pair(spec, curve, pair)
    }

    /// Imports PKCS#8 that contains an `ECPrivateKey` (RFC 5915) on the named curve of `spec`. If a
    /// public key is included, it must match the private key.
    pub(crate) fn import(spec: KeySpec, der: &[u8]) -> Result<Self, MaterialError> {
        let curve = curve_for(spec).ok_or(MaterialError::Unsupported(spec))?;
        let pair = parse_pkcs8(&curve, der)?;
        Self::from_key_pair(spec, curve, pair)
    }

    /// Parses PKCS#8 or a bare `ECPrivateKey`.
    pub(crate) fn from_pkcs8_or_sec1(spec: KeySpec, der: &[u8]) -> Result<Self, MaterialError> {
        let curve = curve_for(spec).ok_or(MaterialError::Unsupported(spec))?;
        let pair = EcdsaKeyPair::from_private_key_der(curve.signing, der);
        Self::from_key_pair(spec, curve, pair.map_err(|_| MaterialError::Malformed)?)
    }

    /// Parses stored PKCS#8 and keeps its bytes, even if aws-lc-rs would encode them differently.
    pub(crate) fn from_stored(spec: KeySpec, der: &[u8]) -> Result<Self, MaterialError> {
        let curve = curve_for(spec).ok_or(MaterialError::Unsupported(spec))?;
        let pair = parse_pkcs8(&curve, der)?;
        Self::new(spec, curve, pair, der)
    }

    fn from_key_pair(
        spec: KeySpec,
        curve: Curve,
        pair: EcdsaKeyPair,
    ) -> Result<Self, MaterialError> {
        let pkcs8 = pair.to_pkcs8v1().map_err(|_| CryptoError::Library)?;
        Self::new(spec, curve, pair, pkcs8.as_ref())
    }

    fn new(
        spec: KeySpec,
        curve: Curve,
        signing: EcdsaKeyPair,
        pkcs8: &[u8],
    ) -> Result<Self, MaterialError> {
        let public = signing.public_key().as_der().map_err(|_| CryptoError::Library)?;
        let public = PublicKey::parse(spec, public.as_ref()).map_err(|_| CryptoError::Library)?;
        let pkcs8 = LockedBytes::copy_of(pkcs8)?;
        Ok(Self { pkcs8, curve, signing_key: signing, agreement_key: OnceLock::new(), public })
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
        let (key, service) = (&self.signing_key, self.public.signature_service(message_type)?);
        let signature = match message_type {
            MessageType::Raw => fips::call(service, || key.sign(&SystemRandom::new(), message)),
            MessageType::Digest => {
                let digest = import_digest(algorithm, message)?;
                fips::call(service, || key.sign_digest(&digest))
            }
            MessageType::ExternalMu | MessageType::PreHash => {
                return Err(OperationError::Unsupported);
            }
        };
        Ok(signature.map_err(|_| CryptoError::Library)?.as_ref().to_vec())
    }

    /// Returns the x coordinate of the shared point, padded to the field size. `peer` is a
    /// SubjectPublicKeyInfo.
    pub(crate) fn agree(&self, peer: &[u8]) -> Result<Zeroizing<Vec<u8>>, OperationError> {
        let algorithm = self.curve.agreement.ok_or(OperationError::Unsupported)?;
        let key = get_or_try_init(&self.agreement_key, || {
            agreement::PrivateKey::from_private_key_der(algorithm, self.pkcs8.expose())
                .map_err(|_| CryptoError::Library)
        })?;
        // aws-lc-rs also accepts bare points and explicit curve parameters, so reject them here.
        let named = der::parse_sequence(peer)
            .is_some_and(|contents| contents.starts_with(self.curve.identifier));
        if !named {
            return Err(OperationError::InvalidPublicKey);
        }
        let peer = UnparsedPublicKey::new(algorithm, peer);
        let copy = |secret: &[u8]| Ok(Zeroizing::new(secret.to_vec()));
        fips::call(Service::Ecdh, || {
            agreement::agree(key, peer, OperationError::InvalidPublicKey, copy)
        })
    }
}

fn parse_pkcs8(curve: &Curve, der: &[u8]) -> Result<EcdsaKeyPair, MaterialError> {
    // aws-lc-rs accepts trailing bytes and explicit curve parameters, so reject them here.
    let named = der::parse_sequence(der)
        .and_then(|contents| contents.strip_prefix(&[0x02, 1, 0]))
        .is_some_and(|contents| contents.starts_with(curve.identifier));
    if !named {
        return Err(MaterialError::Malformed);
    }
    EcdsaKeyPair::from_pkcs8(curve.signing, der).map_err(|_| MaterialError::Malformed)
}

fn curve_for(spec: KeySpec) -> Option<Curve> {
    Some(match spec {
        KeySpec::EccNistP256 => Curve {
            signing: &signature::ECDSA_P256_SHA256_ASN1_SIGNING,
            agreement: Some(&agreement::ECDH_P256),
            identifier: b"\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
                          \x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07",
        },
        KeySpec::EccNistP384 => Curve {
            signing: &signature::ECDSA_P384_SHA384_ASN1_SIGNING,
            agreement: Some(&agreement::ECDH_P384),
            identifier: b"\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
                          \x06\x05\x2b\x81\x04\x00\x22",
        },
        KeySpec::EccNistP521 => Curve {
            signing: &signature::ECDSA_P521_SHA512_ASN1_SIGNING,
            agreement: Some(&agreement::ECDH_P521),
            identifier: b"\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
                          \x06\x05\x2b\x81\x04\x00\x23",
        },
        KeySpec::EccSecgP256k1 => Curve {
            signing: &signature::ECDSA_P256K1_SHA256_ASN1_SIGNING,
            agreement: None,
            identifier: b"\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\
                          \x06\x05\x2b\x81\x04\x00\x0a",
        },
        _ => return None,
    })
}
