//! The addresses at which a node listens.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::{Context, Result};

use crate::read::SettingsReader;
use crate::settings::{self, Setting};

/// Is 0 if IPv6 sockets also take IPv4. A kernel without IPv6 does not have it.
const ONLY_IPV6_FILE: &str = "/proc/sys/net/ipv6/bindv6only";

/// Parses `IP:PORT`, `localhost:PORT`, or `:PORT` for all addresses.
pub fn parse_address(text: &str) -> Result<SocketAddr> {
    let parsed = match text.rsplit_once(':') {
        Some(("", port)) => port.parse().ok().map(|port| (all_addresses(), port).into()),
        Some(("localhost", port)) => {
            port.parse().ok().map(|port| (Ipv4Addr::LOCALHOST, port).into())
        }
        _ => text.parse().ok(),
    };
    parsed.context("expected an address such as 127.0.0.1:9470, or :9470 for all addresses")
}

/// Reads an address. With `listen.dual_stack`, `0.0.0.0` stands for all addresses.
pub fn read_address(read: &SettingsReader, setting: Setting) -> Result<Option<SocketAddr>> {
    let address = read.parse_with(setting, parse_address)?;
    let is_dual = read.flag(settings::LISTEN_DUAL_STACK)?;
    Ok(address.map(|address| match is_dual && address.ip() == Ipv4Addr::UNSPECIFIED {
        true => (all_addresses(), address.port()).into(),
        false => address,
    }))
}

pub fn address_or_default(read: &SettingsReader, setting: Setting) -> Result<SocketAddr> {
    read_address(read, setting)?.with_context(|| format!("{setting} is missing"))
}

/// Returns `::` where that takes both families, and otherwise `0.0.0.0`.
fn all_addresses() -> IpAddr {
    match std::fs::read_to_string(ONLY_IPV6_FILE).is_ok_and(|text| text.trim() == "0") {
        true => Ipv6Addr::UNSPECIFIED.into(),
        false => Ipv4Addr::UNSPECIFIED.into(),
    }
}
