//! The `[outbound]` section: the HTTP proxy through which this process reaches other services.

use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use http::Uri;
use keystead_net::outbound::OutboundProxy;

use super::read::{SettingsReader, env_var};
use super::settings;

/// Reads the proxy from the environment variables, for commands that have no configuration file.
pub fn outbound_proxy_from_env() -> Result<Option<OutboundProxy>> {
    let own = settings::in_sections(settings::SETTINGS, &["outbound"]);
    read_proxy(&SettingsReader::new("", &own, &[], env_var)?)
}

/// Reads `[outbound]`. Returns `None` if it has no proxy.
pub fn read_proxy(read: &SettingsReader) -> Result<Option<OutboundProxy>> {
    let entries = read.string_list(settings::OUTBOUND_NO_PROXY)?;
    let exceptions: Vec<_> =
        entries.iter().map(|entry| parse_exception(entry)).collect::<Result<_>>()?;
    let Some(text) = read.text(settings::OUTBOUND_PROXY)? else { return Ok(None) };
    // This error does not quote the URL, which may contain a password.
    let url = parse_url(text.trim()).context(
        "outbound.proxy must be http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with \
        percent-encoding for special characters",
    )?;
    Ok(Some(OutboundProxy { url, exceptions: exceptions.join(",") }))
}

fn parse_url(text: &str) -> Option<Uri> {
    let url: Uri = text.parse().ok()?;
    let (host, address) = (url.host()?, url.authority()?.as_str().rsplit('@').next()?);
    // With an unencoded `/`, `?`, `#` or `@`, a part of the password would count as the host.
    let is_clear = url.path() == "/" && !text.contains(['?', '#']) && text.matches('@').count() < 2;
    let has_address = !host.is_empty() && (address == host || url.port().is_some());
    (url.scheme_str() == Some("http") && is_clear && has_address).then_some(url)
}

/// Checks an entry of `no_proxy`. An entry that can match no host would go unnoticed otherwise.
fn parse_exception(entry: &str) -> Result<&str> {
    let entry = entry.trim();
    let name = entry.strip_prefix("*.").unwrap_or(entry);
    let is_name =
        name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-._".contains(letter));
    let (address, bits) = entry.split_once('/').unwrap_or((entry, "0"));
    let is_range = address.parse::<IpAddr>().is_ok_and(|address| {
        bits.parse::<u8>().is_ok_and(|bits| bits <= if address.is_ipv4() { 32 } else { 128 })
    });
    ensure!(
        is_name || is_range,
        "outbound.no_proxy: {entry:?} must be a domain, an IP address or a CIDR range, without a port"
    );
    Ok(name)
}
