//! What the renewal of a certificate needs to know about it.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use keystead_types::UnixMillis;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::{OID_X509_EXT_BASIC_CONSTRAINTS, OID_X509_EXT_NAME_CONSTRAINTS};
use x509_parser::time::ASN1Time;
use x509_parser::x509::AttributeTypeAndValue;

use crate::tls_files::read_pem;

/// The common names of the CAs in a recovery kit begin like this.
pub const KIT_NODE_CA: &str = "Keystead node CA ";
pub const KIT_OPERATOR_CA: &str = "Keystead operator CA ";
/// The common name of a machine's issuer begins like this.
pub const NODE_ISSUER: &str = "Keystead node issuer ";
/// The common name of the cluster's issuer for operators begins like this.
pub const OPERATOR_ISSUER: &str = "Keystead operator issuer ";
/// The subject of the certificates that a recovery kit gives to nodes.
pub const NODE_SUBJECT: &str = "Keystead node";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFacts {
    pub der: CertificateDer<'static>,
    /// The common name of the subject.
    pub subject: String,
    /// The organizational unit of the subject.
    pub unit: String,
    /// The common name of the issuer.
    pub issuer: String,
    /// The DNS names and IPv4 addresses.
    pub names: Vec<String>,
    pub uris: Vec<String>,
    /// The whole `SubjectPublicKeyInfo`, so equal keys also have the same algorithm and curve.
    pub public_key: Vec<u8>,
    /// The key without its algorithm. For an elliptic curve, this is the point.
    pub public_key_bits: Vec<u8>,
    pub begins: UnixMillis,
    pub expires: UnixMillis,
    /// How many intermediate CAs may follow this CA, if it limits them.
    pub path_length: Option<u32>,
    pub name_constraints: Option<NameConstraints>,
}

/// The extension that limits the names for which a CA may sign.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NameConstraints {
    /// The extension's value.
    pub der: Vec<u8>,
    pub is_critical: bool,
    /// Release 0.6.0 wrote this order, which wolfSSL refuses.
    pub precede_basic_constraints: bool,
}

impl NameConstraints {
    fn of(certificate: &X509Certificate<'_>) -> Option<Self> {
        let mut extensions = certificate.extensions().iter();
        let found = extensions.find(|extension| extension.oid == OID_X509_EXT_NAME_CONSTRAINTS)?;
        Some(Self {
            der: found.value.to_vec(),
            is_critical: found.critical,
            precede_basic_constraints: extensions
                .any(|later| later.oid == OID_X509_EXT_BASIC_CONSTRAINTS),
        })
    }
}

impl CertificateFacts {
    pub fn parse(der: &[u8]) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
        let (mut names, mut uris) = (Vec::new(), Vec::new());
        let alternatives = parsed.subject_alternative_name().ok()?;
        for name in alternatives.iter().flat_map(|found| &found.value.general_names) {
            match name {
                GeneralName::DNSName(name) => names.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => {
                    let octets = <[u8; 4]>::try_from(*bytes).ok();
                    names.extend(octets.map(|octets| Ipv4Addr::from(octets).to_string()));
                }
                GeneralName::URI(uri) => uris.push((*uri).to_owned()),
                _ => {}
            }
        }
        let millis =
            |time: ASN1Time| UnixMillis(u64::try_from(time.timestamp()).unwrap_or(0) * 1000);
        let subject = text_of(parsed.subject().iter_common_name().next());
        let unit = text_of(parsed.subject().iter_organizational_unit().next());
        let issuer = text_of(parsed.issuer().iter_common_name().next());
        let constraints = parsed.basic_constraints().ok().flatten();
        let path_length = constraints.and_then(|found| found.value.path_len_constraint);
        Some(Self {
            der: der.to_vec().into(),
            subject,
            unit,
            issuer,
            names,
            uris,
            public_key: parsed.public_key().raw.to_vec(),
            public_key_bits: parsed.public_key().subject_public_key.data.to_vec(),
            begins: millis(parsed.validity().not_before),
            expires: millis(parsed.validity().not_after),
            path_length,
            name_constraints: NameConstraints::of(&parsed),
        })
    }

    /// Returns the certificates of a PEM text, up to the first that is damaged.
    pub fn from_pem(text: &[u8]) -> Vec<Self> {
        let text = zeroize::Zeroizing::new(crate::pem::normalise(text));
        let found = CertificateDer::pem_slice_iter(&text);
        Vec::from_iter(found.map_while(|der| Self::parse(&der.ok()?)))
    }

    /// A file that cannot be read has no certificates.
    pub fn from_file(file: &Path) -> Vec<Self> {
        Self::from_pem(&read_pem(file).unwrap_or_default())
    }

    pub fn is_valid_at(&self, time: UnixMillis) -> bool {
        (self.begins..=self.expires).contains(&time)
    }

    /// Whether `ca` itself has signed this certificate for a client, and it is valid at `time`.
    pub fn is_client_of(&self, ca: &[u8], time: UnixMillis) -> bool {
        self.is_signed_by(ca, webpki::KeyUsage::client_auth(), time)
    }

    /// Like [`Self::is_client_of`], for a server with all of this certificate's names.
    pub fn is_server_of(&self, ca: &[u8], time: UnixMillis) -> bool {
        let Ok(own) = webpki::EndEntityCert::try_from(&self.der) else { return false };
        let has_name = |name: &String| {
            ServerName::try_from(name.as_str())
                .is_ok_and(|name| own.verify_is_valid_for_subject_name(&name).is_ok())
        };
        self.names.iter().all(has_name)
            && self.is_signed_by(ca, webpki::KeyUsage::server_auth(), time)
    }

    /// The name constraints of `ca` count too.
    fn is_signed_by(&self, ca: &[u8], usage: webpki::KeyUsage, time: UnixMillis) -> bool {
        let ca = CertificateDer::from(ca);
        let Ok(anchor) = webpki::anchor_from_trusted_cert(&ca) else { return false };
        let Ok(own) = webpki::EndEntityCert::try_from(&self.der) else { return false };
        let provider = rustls::crypto::aws_lc_rs::default_provider();
        let (algorithms, anchors) = (provider.signature_verification_algorithms.all, [anchor]);
        let time = UnixTime::since_unix_epoch(Duration::from_millis(time.0));
        own.verify_for_usage(algorithms, &anchors, &[], time, usage, None, None).is_ok()
    }
}

fn text_of(attribute: Option<&AttributeTypeAndValue<'_>>) -> String {
    attribute.and_then(|found| found.as_str().ok()).unwrap_or_default().to_owned()
}

/// Returns the time by which TLS judges certificates: that of the machine, in whole seconds.
pub fn machine_time() -> UnixMillis {
    UnixMillis(UnixTime::now().as_secs().saturating_mul(1000))
}
