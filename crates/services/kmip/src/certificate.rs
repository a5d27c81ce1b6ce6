//! Issues the certificate of a client that brings none of its own.

use keystead_crypto::digest::sha256;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose, PKCS_RSA_SHA256, PublicKeyData,
};
use time::{Duration, OffsetDateTime};

/// `certificate` and `key` are in PEM.
pub struct Issued {
    pub certificate: String,
    pub der: Vec<u8>,
    pub key: String,
}

pub fn fingerprint(der: &[u8]) -> [u8; 32] {
    sha256(der)
}

/// Returns a certificate that signs itself: Keystead knows it by its fingerprint, so no CA is needed.
pub fn issue(name: &str, days: u32) -> Result<Issued, rcgen::Error> {
    let key = new_key()?;
    let certificate = client_parameters(subject_named(name), days).self_signed(&key)?;
    Ok(Issued {
        certificate: certificate.pem(),
        der: certificate.der().to_vec(),
        key: key.serialize_pem(),
    })
}

/// A client's certificate and that of its issuer.
pub struct Chain {
    pub certificate: rcgen::Certificate,
    pub issuer_pem: String,
}

/// Certifies a key, for a client that demands an issuer. The issuer's key signs only this certificate,
/// and is then dropped, so trusting the issuer lets nobody else in.
pub fn issue_chain(
    subject: DistinguishedName,
    key: &impl PublicKeyData,
    days: u32,
) -> Result<Chain, rcgen::Error> {
    let issuer_key = new_key()?;
    // During a renewal, an appliance has two issuers, which it tells apart by their names.
    let name =
        format!("Keystead KMIP issuer {}", hex::encode(&sha256(issuer_key.der_bytes())[..8]));
    let mut issuer = client_parameters(subject_named(&name), days);
    issuer.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    issuer.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let issuer = CertifiedIssuer::self_signed(issuer, issuer_key)?;
    let mut parameters = client_parameters(subject, days);
    parameters.is_ca = IsCa::ExplicitNoCa;
    parameters.use_authority_key_identifier_extension = true;
    Ok(Chain { certificate: parameters.signed_by(key, &issuer)?, issuer_pem: issuer.pem() })
}

/// The key is RSA, which every appliance takes.
pub fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_RSA_SHA256)
}

pub fn subject_named(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

fn client_parameters(subject: DistinguishedName, days: u32) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = subject;
    let now = OffsetDateTime::now_utc();
    // Another machine's clock may be behind.
    parameters.not_before = now - Duration::HOUR;
    parameters.not_after = now + Duration::days(days.into());
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    parameters
}

/// Takes 64 hexadecimal digits, with or without the colons and the label that OpenSSL prints.
pub fn parse_fingerprint(text: &str) -> Result<[u8; 32], &'static str> {
    let digits = text.rsplit('=').next().unwrap_or_default().replace([':', ' '], "");
    let bytes = hex::decode(digits.trim()).ok().and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or("A fingerprint is the SHA-256 of the certificate, in 64 hexadecimal digits.")
}

#[cfg(test)]
mod tests;
