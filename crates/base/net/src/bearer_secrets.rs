//! The rule for bearer secrets, such as tokens, which an eavesdropper could use: they need TLS, unless
//! they stay on one machine.

use std::net::IpAddr;

use http::Uri;
use http::uri::Scheme;

use crate::proxies::Client;

/// Whether a client may send a bearer secret to this URL.
pub fn may_send_to(url: &Uri) -> bool {
    if url.scheme() == Some(&Scheme::HTTPS) {
        return true;
    }
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback(),
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    }
}

/// Parses a URL that is safe from eavesdropping and tampering: it has a host, and uses `https`, or
/// `http` on the loopback address.
pub fn parse_secure_url(text: &str) -> Option<Uri> {
    let uri: Uri = text.parse().ok()?;
    let authority = uri.authority()?;
    let loopback = || {
        let host = authority.host().trim_matches(['[', ']']);
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    let secure = match uri.scheme_str() {
        Some("https") => true,
        Some("http") => loopback(),
        _ => false,
    };
    (secure && !authority.as_str().contains('@')).then_some(uri)
}

/// Whether a request has crossed a network without TLS. `connected` and `has_tls` describe the
/// connection to this node, which may be that of a proxy.
pub fn came_in_clear(client: Client, connected: IpAddr, has_tls: bool) -> bool {
    if let Some(used_tls) = client.used_tls {
        return !used_tls;
    }
    let is_local = connected.is_loopback() && client.address.is_loopback();
    !has_tls && !is_local
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_go_only_over_tls_or_to_this_machine() {
        for url in
            ["https://kms.example", "http://localhost:1", "http://127.0.0.2", "http://[::1]:1"]
        {
            assert!(may_send_to(&url.parse().unwrap()), "{url}");
        }
        for url in ["http://192.0.2.1", "http://localhost.example", "http://localhost@kms.example"]
        {
            assert!(!may_send_to(&url.parse().unwrap()), "{url}");
        }
    }

    #[test]
    fn the_report_of_a_proxy_outweighs_the_connection() {
        let local = IpAddr::from([127, 0, 0, 1]);
        let remote = IpAddr::from([192, 0, 2, 1]);
        for (address, used_tls, connected, has_tls, expected) in [
            (local, None, local, false, false),
            (remote, None, remote, true, false),
            (remote, Some(true), remote, false, false),
            (remote, None, local, false, true),
            (local, None, remote, false, true),
            (local, Some(false), local, true, true),
        ] {
            let client = Client { address, used_tls };
            assert_eq!(came_in_clear(client, connected, has_tls), expected, "{client:?}");
        }
    }
}
