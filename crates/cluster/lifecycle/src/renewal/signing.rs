//! A CA with its private key, which signs the renewal of a certificate.

use std::net::IpAddr;

use keystead_crypto::keyring::Purpose;
use keystead_crypto::random;
use keystead_net::certificate_facts::{CertificateFacts, NODE_SUBJECT, OPERATOR_ISSUER};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::WrappedCa;
use keystead_types::{UnixMillis, lower_hex};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384,
    PublicKeyData, SanType, SerialNumber, SignatureAlgorithm,
};
use rustls_pki_types::PrivatePkcs8KeyDer;
use rustls_pki_types::pem::PemObject;
use zeroize::Zeroizing;

use super::error::RenewalError;
use super::rules::{LIFETIME_MS, beginning_after};
use crate::cluster::certificate_to_pem;

/// The associated data of an encrypted key. It must not be a valid access key id.
const KEY_AAD: &[u8] = b"renewal issuer";

pub struct SigningCa {
    pub certificate: CertificateFacts,
    key: Zeroizing<Vec<u8>>,
}

impl SigningCa {
    /// Reads the first certificate and the private key of a PEM text.
    pub fn from_pem(text: &[u8]) -> Result<Self, RenewalError> {
        let certificate = CertificateFacts::from_pem(text).into_iter().next();
        let key = PrivatePkcs8KeyDer::from_pem_slice(text).ok().map(Zeroizing::new);
        let (certificate, key) = certificate.zip(key).ok_or(RenewalError::DamagedIssuer)?;
        Ok(Self { certificate, key: key.secret_pkcs8_der().to_vec().into() })
    }

    /// This CA has no end of its own, so it does not depend on the clock that was read to make it.
    pub(super) fn generate_for_operators() -> Result<Self, RenewalError> {
        let name = format!("{OPERATOR_ISSUER}{}", lower_hex(&random::bytes::<4>()?));
        let key = KeyPair::generate()?;
        let certificate = facts_of(ca_parameters(&name).self_signed(&key)?.der())?;
        Ok(Self { certificate, key: key.serialize_der().into() })
    }

    pub(super) fn encrypt(&self, region: &RegionServer) -> Result<WrappedCa, RenewalError> {
        let sealed_key = region.keyring().encrypt_value(Purpose::Credential, KEY_AAD, &self.key)?;
        Ok(WrappedCa { certificate: self.certificate.der.to_vec(), sealed_key })
    }

    pub(super) fn decrypt(region: &RegionServer, stored: &WrappedCa) -> Result<Self, RenewalError> {
        let key = region.keyring().decrypt_value(Purpose::Credential, KEY_AAD, &stored.sealed_key);
        let key = key.map_err(|_| RenewalError::DamagedIssuer)?;
        Ok(Self { certificate: facts_of(&stored.certificate)?, key })
    }

    /// Returns the new certificate of a node, followed by that of this CA. In case the machine's
    /// clock is behind, it lasts a year from the later of `now` and `cluster_time`.
    pub fn renew_for_node(
        &self,
        old: &CertificateFacts,
        now: UnixMillis,
        cluster_time: UnixMillis,
    ) -> Result<Vec<CertificateFacts>, RenewalError> {
        let mut new = parameters_like(old, ExtendedKeyUsagePurpose::ServerAuth)?;
        // Without a DNS name, GnuTLS checks the common name against the issuer's limits.
        if old.names.iter().all(|name| name.parse::<IpAddr>().is_ok()) {
            new.distinguished_name = DistinguishedName::new();
            new.distinguished_name.push(DnType::OrganizationName, NODE_SUBJECT);
        }
        let end = now.max(cluster_time).plus(LIFETIME_MS);
        new.not_before = beginning_after(old, now).to_utc();
        new.not_after = end.min(self.certificate.expires).to_utc();
        Ok(vec![self.sign(&new, old)?, self.certificate.clone()])
    }

    /// The new certificate names the kit's CA from which it stems, and ends with that CA.
    pub(super) fn renew_for_operator(
        &self,
        old: &CertificateFacts,
        origin: &CertificateFacts,
        now: UnixMillis,
    ) -> Result<CertificateFacts, RenewalError> {
        let mut new = parameters_like(old, ExtendedKeyUsagePurpose::ClientAuth)?;
        new.distinguished_name.push(DnType::OrganizationalUnitName, key_id(origin));
        // If the clock is ahead now, the certificate must still work after its correction.
        new.not_before = old.begins.to_utc();
        new.not_after = now.plus(LIFETIME_MS).min(origin.expires).to_utc();
        self.sign(&new, old)
    }

    fn sign(
        &self,
        new: &CertificateParams,
        old: &CertificateFacts,
    ) -> Result<CertificateFacts, RenewalError> {
        let key = KeyPair::try_from(self.key.as_slice())?;
        let issuer = Issuer::new(ca_parameters(&self.certificate.subject), key);
        facts_of(new.signed_by(&SubjectKey::of(old)?, &issuer)?.der())
    }
}

/// The public key of a certificate, in the form that rcgen signs.
struct SubjectKey<'a> {
    point: &'a [u8],
    algorithm: &'static SignatureAlgorithm,
}

impl<'a> SubjectKey<'a> {
    /// Chooses the curve with which rcgen encodes the key exactly as `certificate` has it.
    fn of(certificate: &'a CertificateFacts) -> Result<Self, RenewalError> {
        [&PKCS_ECDSA_P384_SHA384, &PKCS_ECDSA_P256_SHA256]
            .into_iter()
            .map(|algorithm| Self { point: &certificate.public_key_bits, algorithm })
            .find(|key| key.subject_public_key_info() == certificate.public_key)
            .ok_or(RenewalError::UnsupportedKey)
    }
}

impl PublicKeyData for SubjectKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.point
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

pub(super) fn key_id(ca: &CertificateFacts) -> String {
    lower_hex(&keystead_crypto::digest::sha256(&ca.public_key))
}

pub fn to_pem(chain: &[CertificateFacts]) -> String {
    chain.iter().map(|one| certificate_to_pem(&one.der)).collect()
}

fn facts_of(der: &[u8]) -> Result<CertificateFacts, RenewalError> {
    CertificateFacts::parse(der).ok_or(RenewalError::DamagedIssuer)
}

pub(super) fn ca_parameters(name: &str) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    parameters
}

fn parameters_like(
    old: &CertificateFacts,
    usage: ExtendedKeyUsagePurpose,
) -> Result<CertificateParams, RenewalError> {
    let mut new = CertificateParams::new(old.names.clone())?;
    for uri in &old.uris {
        new.subject_alt_names.push(SanType::URI(uri.as_str().try_into()?));
    }
    new.distinguished_name.push(DnType::CommonName, old.subject.as_str());
    // The default number is derived from the key, which stays the same.
    new.serial_number = Some(SerialNumber::from_slice(&random::bytes::<16>()?));
    new.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    new.extended_key_usages = vec![usage];
    new.use_authority_key_identifier_extension = true;
    Ok(new)
}
