//! Verifies the certificate that AWS KMS shows to the XKS proxy (mutual TLS).

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use keystead_net::client_certificate::read_ca_certificates;
use keystead_net::tls;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::refusal::{Refusal, RefusalLog};

/// Ends the handshake of a client whose certificate has another CA or common name. A client
/// without a certificate may connect, because load balancers have none for their health checks.
#[derive(Debug)]
pub struct ClientCertificateCheck {
    chain_verifier: Arc<dyn ClientCertVerifier>,
    common_names: Vec<String>,
    refusals: RefusalLog,
}

impl ClientCertificateCheck {
    pub fn load(ca_file: &Path, common_names: Vec<String>) -> Result<Self> {
        let (roots, provider) = (read_ca_certificates(ca_file)?, tls::provider());
        let builder = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.into());
        Ok(Self { chain_verifier: builder.build()?, common_names, refusals: RefusalLog::default() })
    }

    fn has_expected_name(&self, certificate: &CertificateDer<'_>) -> bool {
        let Ok((_, parsed)) = x509_parser::parse_x509_certificate(certificate) else {
            return false;
        };
        let mut names = parsed.subject().iter_common_name().filter_map(|name| name.as_str().ok());
        names.any(|name| self.common_names.iter().any(|known| known.eq_ignore_ascii_case(name)))
    }
}

impl ClientCertVerifier for ClientCertificateCheck {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain_verifier.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.chain_verifier.verify_client_cert(end_entity, intermediates, now);
        let verified =
            verified.inspect_err(|_| self.refusals.log(Refusal::UntrustedCertificate, None))?;
        if !self.has_expected_name(end_entity) {
            self.refusals.log(Refusal::WrongCertificateName, None);
            return Err(CertificateError::ApplicationVerificationFailure.into());
        }
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain_verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain_verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain_verifier.supported_verify_schemes()
    }
}
