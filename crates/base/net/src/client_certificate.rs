//! Identifies a gRPC caller by the principal or role in its certificate's URI SAN. The certificate
//! must be signed by a CA that is trusted for the account.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use keystead_types::{AccountId, IamArn, RootOrUserArn, SessionName, lower_hex};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::time::ASN1Time;

use crate::tls_error::TlsError;
use crate::tls_files::read_pem;
use crate::workloads::{self, SpiffeId, WorkloadMapping};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientCaConfig {
    /// The PEM file with the CA's certificates.
    pub file: PathBuf,
    /// The accounts that the CA is trusted for.
    pub accounts: Vec<AccountId>,
    /// The SPIFFE ids that the CA may certify, each mapped to a role in one of `accounts`.
    pub workloads: Vec<WorkloadMapping>,
}

/// Verifies client certificates against the configured CAs.
#[derive(Debug)]
pub struct ClientCaVerifier {
    cas: Vec<ClientCa>,
    subjects: Vec<DistinguishedName>,
    provider: Arc<CryptoProvider>,
}

#[derive(Debug)]
struct ClientCa {
    verifier: Arc<dyn ClientCertVerifier>,
    accounts: Vec<AccountId>,
    workloads: Vec<WorkloadMapping>,
}

impl ClientCa {
    /// Returns whether this CA may certify the identity `named`. `all` holds the mappings of all
    /// CAs: this CA may not certify a workload that another CA maps more specifically.
    fn may_certify<'w>(
        &self,
        named: &CertIdentity,
        all: impl Iterator<Item = &'w WorkloadMapping>,
    ) -> bool {
        match named {
            CertIdentity::Principal(principal) => self.accounts.contains(&principal.account()),
            CertIdentity::Role(named) => self.accounts.contains(&named.role.account),
            CertIdentity::Workload { id, .. } => {
                let role = workloads::find_role(&self.workloads, id);
                role.is_some_and(|role| self.accounts.contains(&role.account))
                    && role == workloads::find_role(all, id)
            }
        }
    }
}

impl ClientCaVerifier {
    /// Loads the PEM certificates of the configured CAs.
    pub fn load(
        configured: &[ClientCaConfig],
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, TlsError> {
        let mut authorities = Vec::new();
        for ClientCaConfig { file, accounts, workloads } in configured {
            let roots = read_ca_certificates(file)?;
            let builder =
                WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
            let verifier = builder.build().map_err(|cause| TlsError::InvalidCa {
                path: file.clone(),
                cause: cause.to_string(),
            })?;
            let (accounts, workloads) = (accounts.clone(), workloads.clone());
            authorities.push(ClientCa { verifier, accounts, workloads });
        }
        let subjects = authorities
            .iter()
            .flat_map(|authority| authority.verifier.root_hint_subjects())
            .cloned()
            .collect();
        Ok(Self { cas: authorities, subjects, provider: provider.clone() })
    }
}

/// Reads the CA certificates from a PEM file, which must contain at least one.
pub fn read_ca_certificates(file: &Path) -> Result<RootCertStore, TlsError> {
    let refused = |cause: String| TlsError::InvalidCa { path: file.to_owned(), cause };
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&read_pem(file)?) {
        let certificate =
            certificate.map_err(|error| refused(crate::pem::describe_error(&error)))?;
        if x509_parser::parse_x509_certificate(&certificate).is_ok_and(|(_, one)| is_leaf(&one)) {
            continue;
        }
        roots.add(certificate).map_err(|error| refused(error.to_string()))?;
    }
    if roots.is_empty() {
        Err(refused("it holds no certificate of a CA".into()))
    } else {
        Ok(roots)
    }
}

/// Whether a CA has issued this certificate without the right to sign others. TLS would trust it as
/// a CA all the same. A certificate of version 1 has no extensions, and so cannot say what it is.
fn is_leaf(certificate: &X509Certificate<'_>) -> bool {
    let is_self_issued = certificate.subject().as_raw() == certificate.issuer().as_raw();
    !is_self_issued && !certificate.is_ca() && !certificate.extensions().is_empty()
}

/// Names what an operator may expect to end the trust in a file of CAs, although TLS does not check it.
pub fn ca_file_warnings(file: &Path) -> Vec<String> {
    // Loading the CAs reports a file that cannot be read.
    let text = crate::pem::normalise(&keystead_files::text::read_bytes(file).unwrap_or_default());
    let file = file.display();
    let mut warnings = Vec::new();
    if CertificateRevocationListDer::from_pem_slice(&text).is_ok() {
        warnings.push(format!("{file}: its revocation list has no effect"));
    }
    for certificate in CertificateDer::pem_slice_iter(&text).map_while(Result::ok) {
        let Ok((_, ca)) = x509_parser::parse_x509_certificate(&certificate) else { continue };
        if is_leaf(&ca) {
            warnings.push(format!("{file}: {} is not a CA, and is not trusted", ca.subject()));
        } else if ca.validity().not_after < ASN1Time::now() {
            let name = ca.subject();
            warnings.push(format!(
                "{file}: the CA {name} has expired, but is trusted until you remove it"
            ));
        }
    }
    warnings
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CertIdentity {
    /// A root user or an IAM user.
    Principal(RootOrUserArn),
    /// A role, which the caller assumes if the trust policy allows it.
    Role(CertifiedRole),
    /// A SPIFFE workload, which the configuration maps to a role.
    Workload {
        id: SpiffeId,
        /// The serial number of the certificate in hexadecimal, used as the session name.
        session: SessionName,
    },
}

/// A role that a certificate names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertifiedRole {
    pub role: IamArn,
    /// The serial number of the certificate in hexadecimal, used as the session name.
    pub session: SessionName,
    /// The URI SAN that names the role.
    pub uri: String,
}

/// Returns the identity in a certificate's URI SANs. Either exactly one URI must be an ARN, or the
/// certificate must have a single URI, which is a SPIFFE id.
pub fn parse_identity(certificate: &CertificateDer<'_>) -> Option<CertIdentity> {
    let (_, extensions) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    let uris = uri_sans(&extensions)?;
    if uris.iter().any(|uri| is_spiffe(uri)) && !is_workload_certificate(&extensions, &uris) {
        return None;
    }
    let arns: Vec<&str> = uris.iter().copied().filter(|uri| uri.starts_with("arn:")).collect();
    let session = || lower_hex(certificate.serial()).parse().ok();
    match (arns.as_slice(), uris.as_slice()) {
        ([arn], _) => {
            if let Ok(principal) = arn.parse() {
                return Some(CertIdentity::Principal(principal));
            }
            let role: IamArn = arn.parse().ok()?;
            role.role_name()?;
            let (session, uri) = (session()?, (*arn).to_owned());
            Some(CertIdentity::Role(CertifiedRole { role, session, uri }))
        }
        ([], [uri]) => Some(CertIdentity::Workload { id: uri.parse().ok()?, session: session()? }),
        _ => None,
    }
}

/// Returns all URI SANs without validating them, or `None` if the extension cannot be parsed.
fn uri_sans<'a>(certificate: &'a X509Certificate<'_>) -> Option<Vec<&'a str>> {
    let Some(names) = certificate.subject_alternative_name().ok()? else { return Some(Vec::new()) };
    let uri = |name: &GeneralName<'a>| match name {
        GeneralName::URI(uri) => Some(*uri),
        _ => None,
    };
    Some(names.value.general_names.iter().filter_map(uri).collect())
}

fn is_spiffe(uri: &str) -> bool {
    uri.get(..7).is_some_and(|scheme| scheme.eq_ignore_ascii_case("spiffe:"))
}

/// Returns whether a certificate with a SPIFFE id is a valid X509-SVID leaf. A leaf has exactly one
/// URI (section 2 of that standard), and may sign neither certificates nor CRLs (4.3 and 5.2).
fn is_workload_certificate(certificate: &X509Certificate<'_>, uris: &[&str]) -> bool {
    let signs = match certificate.key_usage() {
        Ok(usage) => {
            usage.is_some_and(|usage| usage.value.key_cert_sign() || usage.value.crl_sign())
        }
        Err(_) => true,
    };
    uris.len() == 1 && !signs
}

impl ClientCertVerifier for ClientCaVerifier {
    fn client_auth_mandatory(&self) -> bool {
        // A client that signs its requests with SigV4 needs no certificate.
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let refused = Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure);
        let named = parse_identity(end_entity).ok_or_else(|| refused.clone())?;
        let mut failure = refused;
        for authority in &self.cas {
            let all = self.cas.iter().flat_map(|authority| &authority.workloads);
            if !authority.may_certify(&named, all) {
                continue;
            }
            match authority.verifier.verify_client_cert(end_entity, intermediates, now) {
                Ok(verified) => return Ok(verified),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expired_ca_and_a_revocation_list_get_warnings() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let key = rcgen::KeyPair::generate().unwrap();
        let mut parameters = rcgen::CertificateParams::default();
        let valid = parameters.self_signed(&key).unwrap().pem();
        parameters.not_after = rcgen::date_time_ymd(2020, 1, 1);
        let expired = parameters.self_signed(&key).unwrap().pem();
        let list = "-----BEGIN X509 CRL-----\nMAA=\n-----END X509 CRL-----\n";
        for (more, expected) in [(expired.as_str(), "has expired"), (list, "revocation list")] {
            std::fs::write(&file, format!("{valid}{more}")).unwrap();
            let warnings = ca_file_warnings(file.path());
            assert!(matches!(&warnings[..], [only] if only.contains(expected)), "{warnings:?}");
        }
    }
}
