//! Mutual TLS for operators. The single DNS name or URI in a client certificate names the operator.
//! A reader's certificate also has [`READER_URI`].

use std::path::Path;
use std::sync::Arc;

use keystead_admin_api::READER_URI;
use keystead_lifecycle::renewal::OperatorTrust;
use keystead_net::certificate_facts::CertificateFacts;
use keystead_net::client_certificate::{ClientCaConfig, read_ca_certificates};
use keystead_net::tls::{self, TlsIdentity};
use keystead_net::tls_error::TlsError;
use keystead_types::UnixMillis;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme, version,
};
use tonic::Status;

use crate::access::Role;

const MAX_NAME_BYTES: usize = 255;

/// The TLS configuration of the admin listener. It accepts only TLS 1.3, and requires a client
/// certificate from the operators' CA that names one operator.
#[derive(Debug)]
pub struct OperatorTls {
    pub(crate) identity: TlsIdentity,
    pub(crate) trust: Arc<OperatorTrust>,
}

impl OperatorTls {
    /// Loads the node's certificate chain and key, and the operators' CA certificates, from PEM
    /// files. `callers` lists the CAs of API clients. None of those may also be an operators' CA.
    ///
    /// # Errors
    /// A file cannot be read or parsed, the key does not match the certificate, or a CA is also
    /// configured for clients.
    pub fn load(
        (certificate, key): (&Path, &Path),
        authority: &Path,
        callers: &[ClientCaConfig],
        data_dir: &Path,
    ) -> Result<Self, TlsError> {
        let roots = read_ca_certificates(authority)?;
        for ClientCaConfig { file, .. } in callers {
            if share_a_public_key(&roots, &read_ca_certificates(file)?) {
                let (operators, callers) = (authority.to_owned(), file.clone());
                return Err(TlsError::SharedCa {
                    operator_ca_file: operators,
                    client_ca_file: callers,
                });
            }
        }
        let provider = Arc::new(tls::provider());
        let trusted = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
        let trusted = trusted.build().map_err(|cause| TlsError::InvalidCa {
            path: authority.to_owned(),
            cause: cause.to_string(),
        })?;
        let trust = Arc::new(OperatorTrust::load(authority, data_dir));
        let verifier = Arc::new(OperatorVerifier(trusted, trust.clone()));
        TlsIdentity::load_with_verifier((certificate, key), verifier, &[&version::TLS13], &[b"h2"])
            .map(|identity| Self { identity, trust })
    }
}

fn share_a_public_key(one: &RootCertStore, other: &RootCertStore) -> bool {
    let keys = |store: &RootCertStore| {
        let keys = store.roots.iter().map(|root| root.subject_public_key_info.to_vec());
        keys.collect::<Vec<_>>()
    };
    let known = keys(other);
    keys(one).iter().any(|key| known.contains(key))
}

/// Returns the operator's role and name. The name is the only other DNS name or URI in the certificate.
///
/// The name must not be a number, because numeric user ids name the operators on the Unix socket.
/// It must not be an ARN, because ARNs name API clients.
pub(crate) fn identify(certificate: &CertificateDer<'_>) -> Option<(String, Role)> {
    let mentions = certificate.windows(READER_URI.len());
    let mentions = mentions.filter(|text| text.eq_ignore_ascii_case(READER_URI.as_bytes())).count();
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    let names = certificate.valid_dns_names().chain(certificate.valid_uri_names());
    let (marks, names): (Vec<_>, Vec<_>) =
        names.partition(|name| name.eq_ignore_ascii_case(READER_URI));
    let role = if marks.is_empty() { Role::Operator } else { Role::Reader };
    match names[..] {
        // The mark is misspelt, or is no URI. That must not make a reader an operator.
        _ if marks.is_empty() && mentions > 0 => None,
        [name] if is_valid_operator_name(name) => Some((name.to_owned(), role)),
        _ => None,
    }
}

/// Checks a name that an operator has typed. A mistake must not pass for another operator's name.
pub(crate) fn check_operator_name(name: &str) -> Result<(), Status> {
    if let Some(plain) = name.strip_prefix("operator:") {
        let text = format!("only audit records put \"operator:\" before a name; write {plain:?}");
        return Err(Status::invalid_argument(text));
    }
    if !is_valid_operator_name(name) || name.eq_ignore_ascii_case(READER_URI) {
        let text = format!("{name:?} cannot be the name in an operator's certificate");
        return Err(Status::invalid_argument(text));
    }
    Ok(())
}

fn is_valid_operator_name(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_graphic())
        && !name.bytes().all(|byte| byte.is_ascii_digit())
        && !name.contains('*')
        && !name.starts_with("arn:")
}

/// Accepts certificates that the operators' CA signed or that the cluster has renewed, if they
/// contain a valid operator name.
#[derive(Debug)]
struct OperatorVerifier(Arc<dyn ClientCertVerifier>, Arc<OperatorTrust>);

impl ClientCertVerifier for OperatorVerifier {
    fn client_auth_mandatory(&self) -> bool {
        true
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified =
            self.0.verify_client_cert(end_entity, intermediates, now).or_else(|error| {
                let now = UnixMillis(now.as_secs().saturating_mul(1000));
                let is_renewed = CertificateFacts::parse(end_entity)
                    .is_some_and(|own| self.1.accepts(&own, now));
                if is_renewed { Ok(ClientCertVerified::assertion()) } else { Err(error) }
            })?;
        match identify(end_entity) {
            Some(_) => Ok(verified),
            None => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use rcgen::{CertificateParams, KeyPair, SanType};

    fn name_from_sans(dns: &[&str], uris: &[&str]) -> Option<String> {
        identify_by_sans(dns, uris).map(|(name, _)| name)
    }

    fn identify_by_sans(dns: &[&str], uris: &[&str]) -> Option<(String, Role)> {
        let mut params =
            CertificateParams::new(dns.iter().copied().map(str::to_owned).collect::<Vec<_>>())
                .unwrap();
        let uris = uris.iter().map(|uri| SanType::URI((*uri).try_into().unwrap()));
        params.subject_alt_names.extend(uris);
        let key = KeyPair::generate().unwrap();
        identify(params.self_signed(&key).unwrap().der())
    }

    #[test]
    fn the_uri_of_readers_is_a_role_and_never_a_name() {
        assert_eq!(identify_by_sans(&["carol"], &[]), Some(("carol".into(), Role::Operator)));
        for uri in [READER_URI, "URN:keystead:Reader"] {
            assert_eq!(identify_by_sans(&["carol"], &[uri]), Some(("carol".into(), Role::Reader)));
            assert_eq!(identify_by_sans(&[], &[uri]), None);
        }
        assert_eq!(identify_by_sans(&["carol"], &["urn:keystead:readers"]), None);
        assert_eq!(identify_by_sans(&["carol", READER_URI], &[]), None);
        assert_eq!(identify_by_sans(&[], &["urn:keystead:reader:carol"]), None);
    }

    #[test]
    fn single_dns_or_uri_san_is_the_operator_name() {
        assert_eq!(
            name_from_sans(&["alice.ops.example"], &[]).as_deref(),
            Some("alice.ops.example")
        );
        assert_eq!(name_from_sans(&["alice"], &[]).as_deref(), Some("alice"));
        let uri = "spiffe://example/operator/alice";
        assert_eq!(name_from_sans(&[], &[uri]).as_deref(), Some(uri));
    }

    #[test]
    fn certificates_with_zero_or_two_sans_are_rejected() {
        assert_eq!(name_from_sans(&[], &[]), None);
        assert_eq!(name_from_sans(&["alice", "bob"], &[]), None);
        assert_eq!(name_from_sans(&["alice"], &["urn:bob"]), None);
    }

    #[test]
    fn arns_numbers_wildcards_and_malformed_names_are_rejected() {
        assert_eq!(name_from_sans(&[], &["arn:aws:iam::111122223333:root"]), None);
        assert_eq!(name_from_sans(&[], &["0"]), None);
        assert_eq!(name_from_sans(&["*.ops.example"], &[]), None);
        assert_eq!(name_from_sans(&[], &["urn:alice bob"]), None);
        assert_eq!(name_from_sans(&[], &[&format!("urn:{}", "a".repeat(MAX_NAME_BYTES))]), None);
    }

    #[test]
    fn client_ca_is_rejected_as_operator_ca() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str| {
            let made = rcgen::generate_simple_self_signed(vec![name.to_owned()]).unwrap();
            let (cert, key) = (folder.path().join(name), folder.path().join(format!("{name}.key")));
            std::fs::write(&cert, made.cert.pem()).unwrap();
            std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
            (cert, key)
        };
        let ((cert, key), (operators, _), (callers, _)) =
            (write("server"), write("operators"), write("callers"));
        let load = |of: &Path| {
            let (file, accounts, workloads) = (callers.clone(), Vec::new(), Vec::new());
            let authority = ClientCaConfig { file, accounts, workloads };
            OperatorTls::load((&cert, &key), of, &[authority], folder.path()).map(drop)
        };
        load(&operators).unwrap();
        assert!(matches!(load(&callers), Err(TlsError::SharedCa { .. })));
        assert!(matches!(load(&key), Err(TlsError::InvalidCa { .. })));
    }
}
