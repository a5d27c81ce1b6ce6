//! Reads the certificate signing request (PKCS #10) of a client that keeps its private key.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use keystead_net::tls::provider;
use rcgen::{DistinguishedName, DnType, DnValue, PublicKeyData, SignatureAlgorithm};
use rustls::pki_types::CertificateSigningRequestDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::asn1_rs::Tag;
use x509_parser::prelude::{FromDer, X509CertificationRequest, X509Name};

pub(super) struct RequestedKey {
    bytes: Vec<u8>,
    algorithm: &'static SignatureAlgorithm,
}

impl PublicKeyData for RequestedKey {
    fn der_bytes(&self) -> &[u8] {
        &self.bytes
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

/// Returns the subject and the public key. The issuer chooses the extensions.
pub(super) fn read(path: &Path) -> Result<(DistinguishedName, RequestedKey)> {
    let der = der_of(keystead_files::text::read_raw(path)?)
        .context("the file must have exactly one certificate signing request, in PEM or DER")?;
    let Ok((_, request)) = X509CertificationRequest::from_der(&der) else {
        bail!("the signing request is damaged")
    };
    let info = &request.certification_request_info;
    let algorithms = [
        &rcgen::PKCS_RSA_SHA256,
        &rcgen::PKCS_ECDSA_P256_SHA256,
        &rcgen::PKCS_ECDSA_P384_SHA384,
        &rcgen::PKCS_ECDSA_P521_SHA512,
        &rcgen::PKCS_ED25519,
    ];
    let bytes = &info.subject_pki.subject_public_key.data;
    let key = algorithms
        .into_iter()
        .map(|algorithm| RequestedKey { bytes: bytes.to_vec(), algorithm })
        .find(|key| key.subject_public_key_info() == info.subject_pki.raw)
        .context("the key must be RSA, P-256, P-384, P-521 or Ed25519")?;
    let is_signed = provider().signature_verification_algorithms.all.iter().any(|algorithm| {
        algorithm.verify_signature(&key.bytes, info.raw, &request.signature_value.data).is_ok()
    });
    ensure!(
        is_signed,
        "the request's signature is wrong, or is made with SHA-1 or with RSA of under 2,048 bits"
    );
    Ok((copy_subject(&info.subject)?, key))
}

fn der_of(file: Vec<u8>) -> Option<Vec<u8>> {
    if X509CertificationRequest::from_der(&file).is_ok_and(|(rest, _)| rest.is_empty()) {
        return Some(file);
    }
    let text = keystead_net::pem::normalise(&keystead_files::text::decode(file).ok()?);
    // Windows and Java write this label.
    let text =
        String::from_utf8_lossy(&text).replace("NEW CERTIFICATE REQUEST", "CERTIFICATE REQUEST");
    let found = Vec::from_iter(CertificateSigningRequestDer::pem_slice_iter(text.as_bytes()));
    if let [Ok(der)] = &found[..] { Some(der.to_vec()) } else { None }
}

fn copy_subject(requested: &X509Name<'_>) -> Result<DistinguishedName> {
    let mut subject = DistinguishedName::new();
    for part in requested.iter_attributes() {
        let (oid, text) = (part.attr_type().iter().zip(part.as_str().ok()))
            .context("the subject must be in ASCII or UTF-8")?;
        let kind = DnType::from_oid(&Vec::from_iter(oid));
        ensure!(subject.get(&kind).is_none(), "the subject can have each field only once");
        let value = match part.attr_value().tag() {
            Tag::PrintableString => DnValue::PrintableString(text.try_into()?),
            Tag::Ia5String => DnValue::Ia5String(text.try_into()?),
            _ => DnValue::Utf8String(text.to_owned()),
        };
        subject.push(kind, value);
    }
    ensure!(subject.iter().next().is_some(), "the signing request has no subject");
    Ok(subject)
}
