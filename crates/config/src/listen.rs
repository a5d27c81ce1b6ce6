//! The addresses at which a node listens.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::Result;

use crate::read::SettingsReader;

/// Is 0 if IPv6 sockets also take IPv4. A kernel without IPv6 does not have it.
const ONLY_IPV6_FILE: &str = "/proc/sys/net/ipv6/bindv6only";

/// Reads an address. With `listen.dual_stack`, `0.0.0.0` becomes `::` where that takes both families.
pub fn read_address(
    read: &SettingsReader,
    section: &str,
    name: &str,
) -> Result<Option<SocketAddr>> {
    let (address, is_dual) = (read.address(section, name)?, read.flag("listen", "dual_stack")?);
    let takes_both =
        || std::fs::read_to_string(ONLY_IPV6_FILE).is_ok_and(|text| text.trim() == "0");
    Ok(address.map(|address| {
        if is_dual && address.ip() == Ipv4Addr::UNSPECIFIED && takes_both() {
            (Ipv6Addr::UNSPECIFIED, address.port()).into()
        } else {
            address
        }
    }))
}
