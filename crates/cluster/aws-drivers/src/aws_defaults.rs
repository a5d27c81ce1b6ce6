//! The configuration with which all clients of the AWS SDK start.

use std::error::Error;
use std::path::Path;
use std::sync::Once;

use aws_config::{BehaviorVersion, ConfigLoader};
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{Provider, TlsContext, TrustStore};
use aws_smithy_http_client::{Builder, Connector};
use keystead_net::outbound::OutboundProxy;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

#[cfg(feature = "fips")]
const CRYPTO: CryptoMode = CryptoMode::AwsLcFips;
#[cfg(not(feature = "fips"))]
const CRYPTO: CryptoMode = CryptoMode::AwsLc;

/// Returns the SDK's defaults. `outbound.proxy` replaces the proxy that the SDK finds in variables.
pub fn aws_defaults() -> ConfigLoader {
    let defaults = aws_config::defaults(BehaviorVersion::latest());
    let tls = tls_with_ca_bundle();
    let proxy = match OutboundProxy::current() {
        Some(own) => ProxyConfig::https(own.url.clone())
            .expect("invariant: the proxy has an http URL with a host")
            .no_proxy(&own.exceptions),
        None if cfg!(feature = "fips") || tls.is_some() => ProxyConfig::from_env(),
        None => return defaults,
    };
    defaults.http_client(Builder::new().build_with_connector_fn(move |timeouts, components| {
        let mut connector = Connector::builder().proxy_config(proxy.clone());
        connector.set_connector_settings(timeouts.cloned());
        connector.set_sleep_impl(components.and_then(|components| components.sleep_impl()));
        let connector = connector.tls_provider(Provider::Rustls(CRYPTO));
        connector.tls_context(tls.clone().unwrap_or_default()).build()
    }))
}

/// Trusts the CAs in `AWS_CA_BUNDLE` beside those of the system. The variable is often meant for
/// Keystead's own clients, so it neither replaces the system's CAs nor fails a request.
fn tls_with_ca_bundle() -> Option<TlsContext> {
    static WARNING: Once = Once::new();
    let path = std::env::var_os("AWS_CA_BUNDLE").filter(|path| !path.is_empty())?;
    match read_ca_bundle(Path::new(&path)) {
        Ok(tls) => Some(tls),
        Err(error) => {
            WARNING.call_once(|| tracing::warn!(?path, %error, "cannot use AWS_CA_BUNDLE"));
            None
        }
    }
}

fn read_ca_bundle(path: &Path) -> Result<TlsContext, Box<dyn Error>> {
    let pem = keystead_net::pem::normalise(&keystead_files::text::read_bytes(path)?);
    // The SDK panics on a certificate that it cannot parse.
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(&pem) {
        roots.add(certificate?)?;
    }
    if roots.is_empty() {
        return Err("it has no certificate in PEM format".into());
    }
    let trusted = TrustStore::default().with_pem_certificate(pem);
    Ok(TlsContext::builder().with_trust_store(trusted).build()?)
}
