//! Checks which key exchange a running node negotiates with a default rustls client.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use clap::Args;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, NamedGroup, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::CheckReport;

/// The hybrid key exchange, which is secure as long as either of its two parts is.
const EXPECTED_GROUP: NamedGroup = NamedGroup::X25519MLKEM768;

/// Arguments of `tls-group`.
#[derive(Debug, Args)]
pub struct Options {
    /// Address of the node's client listener.
    #[arg(long, value_name = "ADDR")]
    target: SocketAddr,
    /// Server name that the node's certificate must have.
    #[arg(long, default_value = "localhost", value_name = "NAME")]
    name: String,
    /// PEM file of the CA that signed the node's certificate.
    #[arg(long, value_name = "FILE")]
    authority: PathBuf,
}

/// Offers rustls's default key exchange groups, and checks that the node picks `EXPECTED_GROUP`.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let connector = TlsConnector::from(Arc::new(client_config(options)?));
    let name = ServerName::try_from(options.name.clone())?;
    let stream = TcpStream::connect(options.target).await?;
    let stream = connector.connect(name, stream).await.context("TLS handshake")?;
    let (_, session) = stream.get_ref();
    let version = session.protocol_version().context("no version")?;
    let group = session.negotiated_key_exchange_group().context("no key exchange")?.name();
    let mut outcome =
        CheckReport { summary: format!("{version:?}, {group:?}"), violations: vec![] };
    outcome.require(group == EXPECTED_GROUP, || {
        format!("{group:?} was chosen where {EXPECTED_GROUP:?} could be")
    });
    Ok(outcome)
}

fn client_config(options: &Options) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_file_iter(&options.authority)? {
        roots.add(certificate?)?;
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    Ok(config.with_root_certificates(roots).with_no_client_auth())
}
