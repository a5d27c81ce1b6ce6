//! The options that name the load balancers in front of a gateway or of the console.

use clap::Args;
use keystead_net::proxies::ProxyOptions;
use keystead_types::IpNetwork;

#[derive(Args)]
pub struct ProxyArguments {
    /// Address or range of a load balancer that names its client in X-Forwarded-For. Repeatable.
    #[arg(long = "trusted-proxy", value_delimiter = ',', value_name = "RANGE")]
    trusted_proxies: Vec<IpNetwork>,
    /// The trusted proxies send the PROXY protocol, version 2, instead of that header.
    #[arg(long, requires = "trusted_proxies")]
    proxy_protocol: bool,
}

impl ProxyArguments {
    pub fn into_options(self) -> ProxyOptions {
        ProxyOptions {
            trusted_networks: self.trusted_proxies,
            proxy_protocol: self.proxy_protocol,
            forwarded_headers: !self.proxy_protocol,
        }
    }
}
