//! Parses `X-Forwarded-For`, to which each proxy appends the address of its client.

use std::net::{IpAddr, SocketAddr};

use http::HeaderMap;

const HEADER: &str = "x-forwarded-for";

/// Walks from `connected` through the header, right to left, and returns the first address that is
/// not a trusted proxy. Entries further left may be forged. If the header ends or an entry is
/// invalid, returns the last proxy that the walk reached.
pub(super) fn client_address(
    connected: IpAddr,
    headers: &HeaderMap,
    trusts: impl Fn(IpAddr) -> bool,
) -> IpAddr {
    let lines = headers.get_all(HEADER).iter().rev();
    let mut entries = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
    let mut source = connected;
    while trusts(source) {
        match entries.next().map(parse_address) {
            Some(Some(address)) => source = address,
            Some(None) | None => break,
        }
    }
    source
}

/// Parses an address as proxies write it: bare, in brackets, or with a port.
fn parse_address(entry: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(entry).ok()?.trim();
    let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let address = bare.parse().or_else(|_| text.parse().map(|address: SocketAddr| address.ip()));
    address.ok().map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the client address for these header lines, if the proxies are in 10.0.0.0/8.
    fn client_address_from(lines: &[&'static str]) -> String {
        let mut headers = HeaderMap::new();
        for line in lines {
            headers.append(HEADER, http::HeaderValue::from_static(line));
        }
        let trusted: keystead_types::IpNetwork = "10.0.0.0/8".parse().unwrap();
        let peer = "10.0.0.1".parse().unwrap();
        client_address(peer, &headers, |address| trusted.contains(address)).to_string()
    }

    #[test]
    fn the_last_untrusted_address_is_the_source() {
        for (lines, expected) in [
            (&[][..], "10.0.0.1"),
            (&["203.0.113.7"], "203.0.113.7"),
            (&["198.51.100.1, 203.0.113.7"], "203.0.113.7"),
            (&["203.0.113.7, 10.0.0.9"], "203.0.113.7"),
            (&["198.51.100.1", "203.0.113.7,10.0.0.9"], "203.0.113.7"),
            (&["203.0.113.7", "10.0.0.9"], "203.0.113.7"),
            (&["10.0.0.8 , 10.0.0.9"], "10.0.0.8"),
            (&["203.0.113.7:4711"], "203.0.113.7"),
            (&["[2001:db8::7]:4711, 10.0.0.9:80"], "2001:db8::7"),
            (&["[2001:db8::7]"], "2001:db8::7"),
            (&["::ffff:203.0.113.7"], "203.0.113.7"),
            (&["203.0.113.7, ::ffff:10.0.0.9"], "203.0.113.7"),
        ] {
            assert_eq!(client_address_from(lines), expected, "{lines:?}");
        }
    }

    #[test]
    fn invalid_entry_yields_the_address_of_the_proxy_that_wrote_it() {
        for lines in [
            &["unknown"][..],
            &[""],
            &["203.0.113.7,"],
            &["203.0.113.7, unknown"],
            &["203.0.113.7", "_hidden"],
            &["203.0.113.7 198.51.100.1"],
        ] {
            assert_eq!(client_address_from(lines), "10.0.0.1", "{lines:?}");
        }
        assert_eq!(client_address_from(&["203.0.113.7, secret, 10.0.0.9"]), "10.0.0.9");
    }
}
