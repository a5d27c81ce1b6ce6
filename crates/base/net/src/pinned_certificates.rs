//! Client certificates that a listener knows by their fingerprints, and not by a CA.
//!
//! The handshake only proves that the client has the certificate's private key. The listener must then
//! look the certificate up. Appliances bring certificates that webpki would refuse, such as those of
//! X.509 version 1, so only the public key is given to it.

use std::path::Path;
use std::sync::Arc;

use keystead_types::UnixMillis;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme, version,
};
use x509_parser::time::ASN1Time;

use crate::tls::{TlsIdentity, provider};
use crate::tls_error::TlsError;

const MAX_SUBJECT_BYTES: usize = 256;

/// What people need to know of a certificate.
pub struct Description {
    pub subject: String,
    pub valid_from: UnixMillis,
    /// The first moment at which the certificate is invalid.
    pub expires: UnixMillis,
    pub is_ca: bool,
}

/// Returns `None` unless the bytes are exactly one certificate in DER.
pub fn describe(certificate: &[u8]) -> Option<Description> {
    let (rest, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let time = |time: ASN1Time| UnixMillis(u64::try_from(time.timestamp()).unwrap_or(0) * 1000);
    let mut subject = parsed.subject().to_string();
    subject.truncate(subject.floor_char_boundary(MAX_SUBJECT_BYTES));
    rest.is_empty().then(|| Description {
        subject,
        valid_from: time(parsed.validity().not_before),
        expires: time(parsed.validity().not_after).plus(1000),
        is_ca: parsed.is_ca(),
    })
}

/// Loads the TLS identity of a listener that demands a certificate from any issuer.
pub fn load_identity(certificate: &Path, key: &Path) -> Result<TlsIdentity, TlsError> {
    let verifier = Arc::new(KeyPossession(provider().signature_verification_algorithms));
    let versions = [&version::TLS13, &version::TLS12];
    TlsIdentity::load_with_verifier((certificate, key), verifier, &versions, &[])
}

#[derive(Debug)]
struct KeyPossession(WebPkiSupportedAlgorithms);

fn public_key<'c>(certificate: &'c [u8]) -> Result<SubjectPublicKeyInfoDer<'c>, Error> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate)
        .map_err(|_| CertificateError::BadEncoding)?;
    Ok(parsed.tbs_certificate.subject_pki.raw.into())
}

impl ClientCertVerifier for KeyPossession {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        public_key(end_entity).map(|_| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = public_key(certificate)?;
        let key = webpki::RawPublicKeyEntity::try_from(&key)
            .map_err(|_| CertificateError::BadEncoding)?;
        // In TLS 1.2, a scheme does not name the curve, so it stands for several algorithms.
        let of_scheme = self.0.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = of_scheme.flat_map(|(_, algorithms)| algorithms.iter());
        match algorithms.any(|one| key.verify_signature(*one, message, signed.signature()).is_ok())
        {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &public_key(certificate)?, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
