//! Verifies the attestation documents of AWS Nitro Enclaves and NitroTPM. No I/O, no clock.

#![forbid(unsafe_code)]

mod document;

use std::collections::BTreeMap;
use std::time::Duration;

use document::UnverifiedDocument;
use keystead_crypto::cms::RecipientKey;
use keystead_crypto::jose::{JwsAlgorithm, JwsKey};
use keystead_crypto::public_key::PublicKey;
use keystead_types::{KeySpec, UnixMillis, lower_hex};
use rustls_pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

/// The maximum difference between a document's timestamp and the verifier's clock.
const MAX_TIMESTAMP_SKEW_MS: u64 = 5 * 60 * 1000;
/// The length of a P-384 coordinate in bytes.
const COORDINATE_LEN: usize = 48;

/// The trusted root CAs for attestation documents.
#[derive(Debug)]
pub struct TrustedCas(pub Vec<TrustAnchor<'static>>);

#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    #[error("it is malformed ({0})")]
    Malformed(String),
    #[error("one of its certificates has expired or is not valid yet")]
    Expired,
    #[error("its certificates do not lead to a CA in attestation.ca_file")]
    Untrusted,
    #[error("its signature is wrong")]
    BadSignature,
    #[error("its timestamp is more than five minutes from the current time")]
    ClockSkew,
    #[error("its public_key is missing, or is not an RSA key of 2048, 3072 or 4096 bits in DER")]
    BadPublicKey,
}

/// The content of a verified attestation document.
pub struct Attestation {
    /// The id of the enclave or NitroTPM that the document describes.
    pub module_id: String,
    /// Whether the document is from a NitroTPM rather than an enclave.
    pub is_tpm: bool,
    /// The values of the platform configuration registers (PCRs), by index.
    pub pcrs: BTreeMap<u8, Vec<u8>>,
    /// The PCRs as `kms:RecipientAttestation:` condition keys with their values.
    pub condition_keys: Vec<(String, String)>,
    /// The attested public key. KMS encrypts the plaintext in its response with this key.
    pub recipient_key: RecipientKey,
}

impl TrustedCas {
    /// Checks the form, the certificates, the signature and the age of a document.
    pub fn verify(&self, bytes: &[u8], now: UnixMillis) -> Result<Attestation, Rejection> {
        let document = UnverifiedDocument::parse(bytes)
            .map_err(|error| Rejection::Malformed(error.to_string()))?;
        // Nitro's certificates begin seconds before the timestamp, and this clock may be behind. So
        // the chain may be valid at the timestamp instead, which must be close to `now` (see below).
        let signer = self
            .verify_certificate(&document, now)
            .or_else(|_| self.verify_certificate(&document, UnixMillis(document.timestamp_ms)))
            .map_err(|error| match error {
                webpki::Error::CertExpired { .. } | webpki::Error::CertNotValidYet { .. } => {
                    Rejection::Expired
                }
                _ => Rejection::Untrusted,
            })?;
        let signed = |key: JwsKey| {
            key.is_valid_signature(JwsAlgorithm::Es384, &document.signed_bytes, document.signature)
        };
        if !parse_p384_key(&signer).is_some_and(signed) {
            return Err(Rejection::BadSignature);
        }
        if document.timestamp_ms.abs_diff(now.0) > MAX_TIMESTAMP_SKEW_MS {
            return Err(Rejection::ClockSkew);
        }
        Ok(Attestation {
            recipient_key: RecipientKey::parse(document.public_key)
                .ok_or(Rejection::BadPublicKey)?,
            condition_keys: pcr_conditions(&document),
            module_id: document.module_id.to_owned(),
            is_tpm: document.is_tpm,
            pcrs: document.pcrs,
        })
    }

    /// Verifies the document's certificate for the given time, and returns its public key.
    fn verify_certificate(
        &self,
        document: &UnverifiedDocument<'_>,
        time: UnixMillis,
    ) -> Result<Vec<u8>, webpki::Error> {
        let certificate = CertificateDer::from(document.certificate);
        let certificate = EndEntityCert::try_from(&certificate)?;
        let bundle: Vec<_> = document.cabundle.iter().copied().map(CertificateDer::from).collect();
        let algorithms = [webpki::aws_lc_rs::ECDSA_P384_SHA384];
        let time = UnixTime::since_unix_epoch(Duration::from_millis(time.0));
        // Nitro certificates have no extended key usage. If a certificate has one, require
        // anyExtendedKeyUsage, which rejects TLS and code signing certificates.
        let any_purpose = KeyUsage::required_if_present(&[0x55, 0x1D, 0x25, 0x00]);
        certificate.verify_for_usage(
            &algorithms,
            &self.0,
            &bundle,
            time,
            any_purpose,
            None,
            None,
        )?;
        Ok(certificate.subject_public_key_info().to_vec())
    }
}

fn parse_p384_key(der: &[u8]) -> Option<JwsKey> {
    PublicKey::parse(KeySpec::EccNistP384, der).ok()?;
    let (x, y) = der.last_chunk::<{ 2 * COORDINATE_LEN }>()?.split_at(COORDINATE_LEN);
    JwsKey::ec("P-384", x, y)
}

fn pcr_conditions(document: &UnverifiedDocument<'_>) -> Vec<(String, String)> {
    let prefix = if document.is_tpm { "NitroTPMPCR" } else { "PCR" };
    let image = document.pcrs.get(&0).filter(|_| !document.is_tpm);
    let pcrs = document.pcrs.iter().map(|(index, value)| (format!("{prefix}{index}"), value));
    pcrs.chain(image.map(|value| ("ImageSha384".to_owned(), value)))
        .map(|(name, value)| (format!("kms:RecipientAttestation:{name}"), lower_hex(value)))
        .collect()
}

#[cfg(test)]
mod tests;
