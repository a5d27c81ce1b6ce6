//! The configuration with which all clients of the AWS SDK start.

use aws_config::{BehaviorVersion, ConfigLoader};
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls::Provider;
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::{Builder, Connector};
use keystead_net::outbound::OutboundProxy;

#[cfg(feature = "fips")]
const CRYPTO: CryptoMode = CryptoMode::AwsLcFips;
#[cfg(not(feature = "fips"))]
const CRYPTO: CryptoMode = CryptoMode::AwsLc;

/// Returns the SDK's defaults. `outbound.proxy` replaces the proxy that the SDK finds in variables.
pub fn aws_defaults() -> ConfigLoader {
    let defaults = aws_config::defaults(BehaviorVersion::latest());
    let proxy = match OutboundProxy::current() {
        Some(own) => ProxyConfig::https(own.url.clone())
            .expect("invariant: the proxy has an http URL with a host")
            .no_proxy(&own.exceptions),
        None if cfg!(feature = "fips") => ProxyConfig::from_env(),
        None => return defaults,
    };
    defaults.http_client(Builder::new().build_with_connector_fn(move |timeouts, components| {
        let mut connector = Connector::builder().proxy_config(proxy.clone());
        connector.set_connector_settings(timeouts.cloned());
        connector.set_sleep_impl(components.and_then(|components| components.sleep_impl()));
        connector.tls_provider(Provider::Rustls(CRYPTO)).build()
    }))
}
