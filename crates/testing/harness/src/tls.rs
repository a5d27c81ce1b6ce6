//! Test certificates and the TLS configuration of clients.

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Context, Result};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose, SanType,
};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A self-signed certificate authority.
pub struct TestCa(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key.
pub struct Identity {
    certificate: CertificateDer<'static>,
    pub certificate_pem: String,
    key: PrivatePkcs8KeyDer<'static>,
    pub key_pem: String,
}

/// A client's TLS configuration: the trusted authority and an optional client certificate.
#[derive(Debug, Clone)]
pub struct ClientTls(Arc<ClientConfig>);

impl TestCa {
    pub fn new(name: &str) -> Result<Self> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(Self(CertifiedIssuer::self_signed(params, KeyPair::generate()?)?))
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }

    pub fn issue_server(&self, addresses: impl IntoIterator<Item = IpAddr>) -> Result<Identity> {
        let names = addresses.into_iter().map(SanType::IpAddress).collect();
        self.issue(names, &[ExtendedKeyUsagePurpose::ServerAuth])
    }

    /// Issues a certificate for this address that is valid for both a TLS server and a TLS client.
    pub fn issue_server_and_client(&self, address: IpAddr) -> Result<Identity> {
        let usages = [ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(vec![SanType::IpAddress(address)], &usages)
    }

    pub fn issue_client(&self, principal: &str) -> Result<Identity> {
        let name = SanType::URI(principal.try_into()?);
        self.issue(vec![name], &[ExtendedKeyUsagePurpose::ClientAuth])
    }

    fn issue(&self, names: Vec<SanType>, usages: &[ExtendedKeyUsagePurpose]) -> Result<Identity> {
        let mut params = CertificateParams::default();
        params.subject_alt_names = names;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages.to_vec();
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.0)?;
        Ok(Identity {
            certificate_pem: certificate.pem(),
            certificate: certificate.into(),
            key_pem: key.serialize_pem(),
            key: key.serialize_der().into(),
        })
    }
}

impl ClientTls {
    /// Creates a configuration that trusts only `authority`, offers `protocol` by ALPN, and
    /// presents `identity` if there is one.
    pub fn new(authority: &TestCa, protocol: &str, identity: Option<&Identity>) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(authority.0.der().clone())?;
        let provider = Arc::new(aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let mut config = match identity {
            None => config.with_no_client_auth(),
            Some(identity) => config.with_client_auth_cert(
                vec![identity.certificate.clone()],
                identity.key.clone_key().into(),
            )?,
        };
        config.alpn_protocols = vec![protocol.into()];
        Ok(Self(Arc::new(config)))
    }

    pub(crate) async fn connect(
        &self,
        host: IpAddr,
        stream: TcpStream,
    ) -> Result<TlsStream<TcpStream>> {
        let connector = TlsConnector::from(self.0.clone());
        connector.connect(ServerName::from(host), stream).await.context("TLS handshake")
    }
}
