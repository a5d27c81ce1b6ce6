//! Public keys, and the operations that need no private key.

use std::fmt;

use aws_lc_rs::digest::{self, Digest};
use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::kem::EncapsulationKey;
use aws_lc_rs::rsa::{self, OaepAlgorithm, OaepPublicEncryptingKey, PublicEncryptingKey};
use aws_lc_rs::signature::{
    self, ParsedPublicKey, RsaParameters, UnparsedPublicKey, VerificationAlgorithm,
};
use keystead_types::{
    EncapsulationAlgorithm, EncryptionAlgorithm, KeySpec, MessageType, SigningAlgorithm,
};
use zeroize::Zeroizing;

use crate::digest::sha512;
use crate::error::{CryptoError, OperationError};
use crate::ffi::{self, Pkey};
use crate::fips::{self, Service};
use crate::{ml_kem, spec};

pub struct PublicKey {
    spec: KeySpec,
    der: Vec<u8>,
    parsed: ParsedKey,
}

/// A shared secret, and the ciphertext from which the private key recovers it.
pub struct EncapsulatedSecret {
    pub ciphertext: Vec<u8>,
    pub shared_secret: Zeroizing<Vec<u8>>,
}

/// The length of the salt that a signature of RSA-PSS must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SaltLength {
    /// That of the digest, as in AWS KMS.
    Hash,
    Any,
    Bytes(u16),
}

enum ParsedKey {
    Rsa(OaepPublicEncryptingKey),
    /// An ECDSA, Ed25519 or ML-DSA key. aws-lc-rs binds it to one algorithm when it parses it.
    Signing(ParsedPublicKey),
    MlKem(EncapsulationKey),
}

impl PublicKey {
    /// Parses a DER SubjectPublicKeyInfo (RFC 5280) of this spec. Accepts only the form that
    /// [`der`](Self::der) returns: a named curve and an uncompressed point.
    pub fn parse(spec: KeySpec, der: &[u8]) -> Result<Self, OperationError> {
        let parsed = match spec {
            KeySpec::Rsa2048 | KeySpec::Rsa3072 | KeySpec::Rsa4096 => parse_rsa(spec, der),
            KeySpec::MlKem512 | KeySpec::MlKem768 | KeySpec::MlKem1024 => ml_kem::parameters(spec)
                .and_then(|parameters| parameters.parse_spki(der))
                .map(ParsedKey::MlKem),
            _ => parse_verifying_key(spec, der),
        };
        let parsed = parsed.ok_or(OperationError::InvalidPublicKey)?;
        Ok(Self { spec, der: der.to_vec(), parsed })
    }

    pub fn spec(&self) -> KeySpec {
        self.spec
    }

    /// The SubjectPublicKeyInfo, in DER.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Verifies the signature of a message, a digest or ML-DSA's mu, depending on `message_type`.
    ///
    /// # Errors
    /// [`OperationError::InvalidSignature`] if the signature is wrong. Other errors if the key's
    /// [`spec`] does not allow the algorithm, the message type or the message's length.
    pub fn verify(
        &self,
        algorithm: SigningAlgorithm,
        message_type: MessageType,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), OperationError> {
        spec::lookup(self.spec).check_signing_input(algorithm, message_type, message.len())?;
        let service = self.signature_service(message_type)?;
        let valid = match (&self.parsed, message_type) {
            (ParsedKey::Rsa(_), _) => {
                self.verify_rsa(algorithm, message_type, message, signature)?
            }
            (ParsedKey::Signing(_), MessageType::ExternalMu) => {
                let key = Pkey::from_spki(&self.der)?;
                let verify = || match key.verify(message, signature)? {
                    true => Ok(()),
                    false => Err(OperationError::InvalidSignature),
                };
                return fips::call(service, verify);
            }
            (ParsedKey::Signing(key), _) if algorithm == SigningAlgorithm::Ed25519PhSha512 => {
                let digest = ed25519ph_digest(message_type, message)?;
                fips::verify(service, || verify_ed25519ph(key, &digest, signature))
            }
            (ParsedKey::Signing(key), MessageType::Raw) => {
                fips::verify(service, || key.verify_sig(message, signature).is_ok())
            }
            (ParsedKey::Signing(key), MessageType::Digest) => {
                let digest = import_digest(algorithm, message)?;
                fips::verify(service, || key.verify_digest_sig(&digest, signature).is_ok())
            }
            (ParsedKey::MlKem(_), _) | (_, MessageType::PreHash) => {
                return Err(OperationError::Unsupported);
            }
        };
        if valid { Ok(()) } else { Err(OperationError::InvalidSignature) }
    }

    /// Like [`verify`](Self::verify), with a choice of the salt. Only RSA-PSS has one.
    pub fn verify_with_salt(
        &self,
        (algorithm, salt): (SigningAlgorithm, SaltLength),
        message_type: MessageType,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), OperationError> {
        use SigningAlgorithm::{RsassaPssSha256, RsassaPssSha384, RsassaPssSha512};
        let usual = self.verify(algorithm, message_type, message, signature);
        let is_pss = matches!(algorithm, RsassaPssSha256 | RsassaPssSha384 | RsassaPssSha512);
        let Some(hash) = hash_algorithm(algorithm).filter(|_| is_pss) else { return usual };
        let salt_len = match (salt, &usual) {
            (SaltLength::Any, Err(OperationError::InvalidSignature)) => None,
            (SaltLength::Bytes(len), Ok(()) | Err(OperationError::InvalidSignature))
                if usize::from(len) != hash.output_len() =>
            {
                Some(len)
            }
            _ => return usual,
        };
        let digest = match message_type {
            MessageType::Digest => import_digest(algorithm, message)?,
            _ => digest::digest(hash, message),
        };
        let key = Pkey::from_spki(&self.der)?;
        let verify = || match key.verify_pss(digest.as_ref(), salt_len, signature)? {
            true => Ok(()),
            false => Err(OperationError::InvalidSignature),
        };
        fips::call(Service::RsaDigest, verify)
    }

    /// Encrypts to the holder of the private key (RSA only).
    ///
    /// # Errors
    /// [`OperationError::InvalidLength`] if the plaintext exceeds the limit of the key's [`spec`].
    /// [`OperationError::Unsupported`] if the key does not support `algorithm`.
    pub fn encrypt(
        &self,
        algorithm: EncryptionAlgorithm,
        plaintext: &[u8],
    ) -> Result<Vec<u8>, OperationError> {
        let entry =
            spec::lookup(self.spec).encryption(algorithm).ok_or(OperationError::Unsupported)?;
        if plaintext.len() > entry.max_plaintext_len {
            return Err(OperationError::InvalidLength);
        }
        let (ParsedKey::Rsa(key), Some(oaep)) = (&self.parsed, oaep_algorithm(algorithm)) else {
            return Err(OperationError::Unsupported);
        };
        let mut ciphertext = vec![0; key.ciphertext_size()];
        fips::call(Service::RsaOaep, || {
            key.encrypt(oaep, plaintext, &mut ciphertext, None).map(drop)
        })
        .map_err(|_| CryptoError::Library)?;
        Ok(ciphertext)
    }

    /// Generates a shared secret and its ciphertext (ML-KEM only).
    ///
    /// # Errors
    /// [`OperationError::InvalidPublicKey`] if a coefficient of the key is out of range (FIPS 203,
    /// section 7.2). [`OperationError::Unsupported`] if this is not an ML-KEM key.
    pub fn encapsulate(
        &self,
        algorithm: EncapsulationAlgorithm,
    ) -> Result<EncapsulatedSecret, OperationError> {
        spec::lookup(self.spec).encapsulation(algorithm).ok_or(OperationError::Unsupported)?;
        let ParsedKey::MlKem(key) = &self.parsed else { return Err(OperationError::Unsupported) };
        let (ciphertext, shared_secret) = fips::call(Service::MlKem, || key.encapsulate())
            .map_err(|_| OperationError::InvalidPublicKey)?;
        Ok(EncapsulatedSecret {
            ciphertext: ciphertext.as_ref().to_vec(),
            shared_secret: Zeroizing::new(shared_secret.as_ref().to_vec()),
        })
    }

    pub(crate) fn signature_service(
        &self,
        message_type: MessageType,
    ) -> Result<Service, OperationError> {
        Service::of_signature(self.spec, message_type).ok_or(OperationError::Unsupported)
    }

    fn verify_rsa(
        &self,
        algorithm: SigningAlgorithm,
        message_type: MessageType,
        message: &[u8],
        signature: &[u8],
    ) -> Result<bool, OperationError> {
        let parameters = rsa_parameters(algorithm).ok_or(OperationError::Unsupported)?;
        let key = UnparsedPublicKey::new(parameters, &self.der);
        Ok(match message_type {
            MessageType::Digest => {
                let digest = import_digest(algorithm, message)?;
                fips::verify(Service::RsaDigest, || key.verify_digest(&digest, signature).is_ok())
            }
            _ => fips::verify(Service::Rsa, || key.verify(message, signature).is_ok()),
        })
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKey({})", self.spec)
    }
}

impl fmt::Debug for EncapsulatedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EncapsulatedSecret(..)")
    }
}

pub(crate) fn oaep_algorithm(algorithm: EncryptionAlgorithm) -> Option<&'static OaepAlgorithm> {
    match algorithm {
        EncryptionAlgorithm::RsaesOaepSha1 => Some(&rsa::OAEP_SHA1_MGF1SHA1),
        EncryptionAlgorithm::RsaesOaepSha256 => Some(&rsa::OAEP_SHA256_MGF1SHA256),
        _ => None,
    }
}

fn parse_rsa(spec: KeySpec, der: &[u8]) -> Option<ParsedKey> {
    let key = PublicEncryptingKey::from_der(der).ok()?;
    let same_form = key.as_der().is_ok_and(|again| again.as_ref() == der);
    if !same_form || key.key_size_bits() != rsa_bits(spec)? {
        return None;
    }
    OaepPublicEncryptingKey::new(key).ok().map(ParsedKey::Rsa)
}

fn rsa_bits(spec: KeySpec) -> Option<usize> {
    let oaep = spec::lookup(spec).encryption(EncryptionAlgorithm::RsaesOaepSha256)?;
    Some(8 * oaep.max_ciphertext_len)
}

/// Accepts only the DER that aws-lc-rs itself writes, although it also parses bare points.
fn parse_verifying_key(spec: KeySpec, der: &[u8]) -> Option<ParsedKey> {
    let algorithm: &dyn VerificationAlgorithm = match spec {
        KeySpec::EccNistP256 => &signature::ECDSA_P256_SHA256_ASN1,
        KeySpec::EccNistP384 => &signature::ECDSA_P384_SHA384_ASN1,
        KeySpec::EccNistP521 => &signature::ECDSA_P521_SHA512_ASN1,
        KeySpec::EccSecgP256k1 => &signature::ECDSA_P256K1_SHA256_ASN1,
        KeySpec::EccNistEdwards25519 => &signature::ED25519,
        KeySpec::MlDsa44 => &signature::ML_DSA_44,
        KeySpec::MlDsa65 => &signature::ML_DSA_65,
        KeySpec::MlDsa87 => &signature::ML_DSA_87,
        _ => return None,
    };
    let key = ParsedPublicKey::new(algorithm, der).ok()?;
    key.as_der().is_ok_and(|again| again.as_ref() == der).then_some(ParsedKey::Signing(key))
}

fn rsa_parameters(algorithm: SigningAlgorithm) -> Option<&'static RsaParameters> {
    match algorithm {
        SigningAlgorithm::RsassaPkcs1V15Sha256 => Some(&signature::RSA_PKCS1_2048_8192_SHA256),
        SigningAlgorithm::RsassaPkcs1V15Sha384 => Some(&signature::RSA_PKCS1_2048_8192_SHA384),
        SigningAlgorithm::RsassaPkcs1V15Sha512 => Some(&signature::RSA_PKCS1_2048_8192_SHA512),
        SigningAlgorithm::RsassaPssSha256 => Some(&signature::RSA_PSS_2048_8192_SHA256),
        SigningAlgorithm::RsassaPssSha384 => Some(&signature::RSA_PSS_2048_8192_SHA384),
        SigningAlgorithm::RsassaPssSha512 => Some(&signature::RSA_PSS_2048_8192_SHA512),
        _ => None,
    }
}

/// Converts a hash that the client computed to a `Digest` of the hash function of `algorithm`.
pub(crate) fn import_digest(
    algorithm: SigningAlgorithm,
    message: &[u8],
) -> Result<Digest, OperationError> {
    let hash = hash_algorithm(algorithm).ok_or(OperationError::Unsupported)?;
    Digest::import_less_safe(message, hash).map_err(|_| OperationError::InvalidLength)
}

pub(crate) fn hash_algorithm(algorithm: SigningAlgorithm) -> Option<&'static digest::Algorithm> {
    match algorithm {
        SigningAlgorithm::RsassaPkcs1V15Sha256
        | SigningAlgorithm::RsassaPssSha256
        | SigningAlgorithm::EcdsaSha256 => Some(&digest::SHA256),
        SigningAlgorithm::RsassaPkcs1V15Sha384
        | SigningAlgorithm::RsassaPssSha384
        | SigningAlgorithm::EcdsaSha384 => Some(&digest::SHA384),
        SigningAlgorithm::RsassaPkcs1V15Sha512
        | SigningAlgorithm::RsassaPssSha512
        | SigningAlgorithm::EcdsaSha512 => Some(&digest::SHA512),
        _ => None,
    }
}

/// Returns the digest that Ed25519ph signs. A `DIGEST` is hashed again, as in AWS.
pub(crate) fn ed25519ph_digest(
    message_type: MessageType,
    message: &[u8],
) -> Result<[u8; 64], OperationError> {
    match message_type {
        MessageType::PreHash => message.try_into().map_err(|_| OperationError::InvalidLength),
        _ => Ok(sha512(message)),
    }
}

fn verify_ed25519ph(key: &ParsedPublicKey, digest: &[u8; 64], signature: &[u8]) -> bool {
    let (Some(public), Ok(signature)) = (key.as_ref().last_chunk(), signature.try_into()) else {
        return false;
    };
    ffi::ed25519ph_verify(public, digest, signature)
}
