//! A CA that the recovery kit keeps, for the certificates of nodes or of operators.

use anyhow::{Context, Result, ensure};
use keystead_admin_api::READER_URI;
use keystead_crypto::random;
use keystead_lifecycle::renewal::{SigningCa, to_pem};
use keystead_net::certificate_facts::{CertificateFacts, NODE_ISSUER, NODE_SUBJECT, machine_time};
use keystead_types::lower_hex;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use serde::{Deserialize, Serialize};
use time::{Date, Duration, OffsetDateTime};

use super::issuer_policy::IssuerPolicy;
use crate::prepared::certificates::{ensure_key_matches, verify};
use crate::prepared::encrypted::Secret;

const CA_LIFETIME: Duration = Duration::days(3650);
const CERTIFICATE_LIFETIME: Duration = Duration::days(365);

/// A certificate and its private key, in PEM.
#[derive(Clone, Serialize, Deserialize)]
pub struct Identity {
    pub certificate: String,
    pub key: Secret,
}

#[derive(Serialize, Deserialize)]
pub struct Authority {
    name: String,
    identity: Identity,
    /// In seconds since 1970.
    expires: i64,
}

impl Authority {
    pub fn generate(purpose: &str) -> Result<Self> {
        Self::with_path_length(purpose, 0)
    }

    pub fn generate_for_nodes() -> Result<Self> {
        Self::with_path_length("node", 1)
    }

    fn with_path_length(purpose: &str, path_length: u8) -> Result<Self> {
        // Clients find a CA by its name, and may trust those of several clusters.
        let name = format!("Keystead {purpose} CA {}", lower_hex(&random::bytes::<4>()?));
        let key = KeyPair::generate()?;
        let mut parameters = ca_parameters(&name)?;
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(path_length));
        let certificate = parameters.self_signed(&key)?.pem();
        let identity = Identity { certificate, key: Secret(key.serialize_pem()) };
        let expires = parameters.not_after.unix_timestamp();
        Ok(Self { name, identity, expires })
    }

    /// The CAs of release 0.5.0 have a path length of 0.
    pub fn allows_intermediate(&self) -> bool {
        let found = CertificateFacts::from_pem(self.certificate().as_bytes());
        found.iter().all(|ca| ca.path_length != Some(0))
    }

    pub fn certificate(&self) -> &str {
        &self.identity.certificate
    }

    /// Whether the CA expires within the usual lifetime of a certificate.
    pub fn expires_soon(&self) -> bool {
        self.expires < (OffsetDateTime::now_utc() + CERTIFICATE_LIFETIME).unix_timestamp()
    }

    /// Returns the day on which a certificate expires that is issued now.
    pub fn last_day_of_certificates(&self) -> Result<Date> {
        let end = OffsetDateTime::from_unix_timestamp(self.expires)?;
        Ok(end.min(OffsetDateTime::now_utc() + CERTIFICATE_LIFETIME).date())
    }

    /// Returns the certificate and the key of the CA from which a node renews, in one PEM text. It
    /// can sign only for servers with these names, unless this CA allows no intermediate.
    pub fn issuer_for(&self, hosts: &[String], policy: IssuerPolicy) -> Result<Secret> {
        if !self.allows_intermediate() {
            return Ok(Secret([self.certificate(), self.identity.key.0.as_str()].concat()));
        }
        let name = format!("{NODE_ISSUER}{}", lower_hex(&random::bytes::<4>()?));
        let mut intermediate = ca_parameters(&name)?;
        intermediate.not_after = OffsetDateTime::from_unix_timestamp(self.expires)?;
        intermediate.custom_extensions.push(policy.name_constraints(hosts)?);
        intermediate.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let Identity { certificate, key } = self.sign(intermediate)?;
        Ok(Secret([certificate.as_str(), key.0.as_str()].concat()))
    }

    pub fn issue_for_node(&self, hosts: &[String]) -> Result<Identity> {
        self.issue(NODE_SUBJECT, (hosts, None), ExtendedKeyUsagePurpose::ServerAuth)
    }

    /// Lets `issuer` make a node's first chain just as it makes all later ones, so that a client that
    /// accepts the first accepts them too.
    pub fn issue_for_node_through(&self, issuer: &Secret, hosts: &[String]) -> Result<Identity> {
        let Identity { certificate, key } = self.issue_for_node(hosts)?;
        let model = CertificateFacts::from_pem(certificate.as_bytes());
        let model = model.first().context("read the new certificate")?;
        let now = machine_time();
        let chain = SigningCa::from_pem(issuer.0.as_bytes())?.renew_for_node(model, now, now)?;
        let certificate = to_pem(&chain);
        verify(&certificate, self.certificate(), hosts)?;
        ensure_key_matches(&certificate, &key.0)?;
        Ok(Identity { certificate, key })
    }

    pub fn issue_for_operator(&self, name: &str, is_reader: bool) -> Result<Identity> {
        let names = (&[name.to_owned()][..], is_reader.then_some(READER_URI));
        self.issue("Keystead operator", names, ExtendedKeyUsagePurpose::ClientAuth)
    }

    fn issue(
        &self,
        subject: &str,
        (names, uri): (&[String], Option<&str>),
        usage: ExtendedKeyUsagePurpose,
    ) -> Result<Identity> {
        let mut leaf = parameters(subject, names, CERTIFICATE_LIFETIME)?;
        leaf.subject_alt_names.extend(uri.map(TryInto::try_into).transpose()?.map(SanType::URI));
        // Nodes warn of the end of their own certificate, so it must not outlast its CA.
        leaf.not_after = leaf.not_after.min(OffsetDateTime::from_unix_timestamp(self.expires)?);
        ensure!(
            leaf.not_after > OffsetDateTime::now_utc(),
            "a CA of the kit has expired. Name the kit that --successor use has written. If there \
             is none, add --replace ca,operator-ca, and give all clients the new ca.pem"
        );
        leaf.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        leaf.extended_key_usages = vec![usage];
        self.sign(leaf)
    }

    fn sign(&self, mut new: CertificateParams) -> Result<Identity> {
        let ca_key = KeyPair::from_pem(&self.identity.key.0)?;
        let issuer = Issuer::new(ca_parameters(&self.name)?, ca_key);
        new.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        let certificate = new.signed_by(&key, &issuer)?.pem();
        Ok(Identity { certificate, key: Secret(key.serialize_pem()) })
    }
}

fn ca_parameters(name: &str) -> Result<CertificateParams> {
    let mut ca = parameters(name, &[], CA_LIFETIME)?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(ca)
}

fn parameters(subject: &str, names: &[String], lifetime: Duration) -> Result<CertificateParams> {
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name.push(DnType::CommonName, subject);
    let now = OffsetDateTime::now_utc();
    // Another machine's clock may be behind.
    parameters.not_before = now - Duration::HOUR;
    parameters.not_after = now + lifetime;
    Ok(parameters)
}
