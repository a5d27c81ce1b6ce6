//! The CAs that a node trusts when it calls other services.

use std::path::Path;
use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore};

use crate::client_certificate::read_ca_certificates;
use crate::tls::{checked, provider};

pub fn from_system() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// Returns the CAs in a PEM file, or `None` if the file is unreadable or contains none.
pub fn from_file(path: &Path) -> Option<RootCertStore> {
    read_ca_certificates(path).ok()
}

/// Returns a TLS client configuration that trusts `roots` and has no client certificate.
pub fn client_config(roots: RootCertStore) -> Result<ClientConfig, rustls::Error> {
    let config = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(checked(config, ClientConfig::fips))
}
