//! `[proxies]`: the proxies in front of a node.

use anyhow::{Context, Result, ensure};
use keystead_net::proxies::ProxyOptions;

use super::read::SettingsReader;
use super::settings;

/// Reads the trusted proxies. By default there are none.
pub fn read_proxies(read: &SettingsReader) -> Result<ProxyOptions> {
    let trusted = read.string_list(settings::PROXIES_TRUSTED)?;
    let trusted = trusted.iter().map(|text| {
        text.parse().with_context(|| {
            format!("proxies.trusted: {text:?} is not an IP address or CIDR range")
        })
    });
    let options = ProxyOptions {
        trusted_networks: trusted.collect::<Result<_>>()?,
        proxy_protocol: read.flag(settings::PROXIES_PROTOCOL)?,
        forwarded_headers: read.flag(settings::PROXIES_FORWARDED)?,
    };
    let forwards_address = options.proxy_protocol || options.forwarded_headers;
    ensure!(
        forwards_address || options.trusted_networks.is_empty(),
        "proxies.trusted requires proxies.protocol = true or proxies.forwarded = true"
    );
    ensure!(
        !forwards_address || !options.trusted_networks.is_empty(),
        "[proxies] requires proxies.trusted, such as [\"10.0.0.0/8\"]: other clients are not \
        believed"
    );
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::super::Config;
    use super::*;

    fn parse(more: &str) -> Result<ProxyOptions> {
        let minimal = "region = \"eu-central-1\"\ndata_dir = \"d\"\n[seal]\npath = \"s\"\n\
                       [audit]\npath = \"a\"\n";
        Ok(Config::parse(&format!("{minimal}{more}"), |_| None)?.proxies)
    }

    #[test]
    fn trusted_proxies_need_addresses_and_a_forwarding_method() {
        assert_eq!(parse("").unwrap(), ProxyOptions::default());
        let some = "[proxies]\ntrusted = [\"10.0.0.0/8\", \"2001:db8::1\"]";
        let proxies = parse(&format!("{some}\nprotocol = true")).unwrap();
        assert_eq!(
            (proxies.trusted_networks.len(), proxies.proxy_protocol, proxies.forwarded_headers),
            (2, true, false)
        );
        for (bad, told) in [
            (some, "proxies.forwarded = true"),
            ("[proxies]\nforwarded = true", "requires proxies.trusted"),
            ("[proxies]\ntrusted = [\"10.0.0.0/33\"]\nforwarded = true", "10.0.0.0/33"),
            ("[proxies]\nprotocoll = true", "\"proxies.protocol\""),
        ] {
            let error = format!("{:#}", parse(bad).unwrap_err());
            assert!(error.contains(told), "{error}");
        }
    }
}
