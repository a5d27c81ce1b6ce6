//! The PROXY protocol: a header before everything else on a connection. Version 1 is a line of
//! text, and version 2 is binary. Source: HAProxy, "The PROXY protocol, versions 1 & 2", section 2.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use tokio::io::{AsyncRead, AsyncReadExt};

/// The first bytes of a header of version 1.
const LINE_START: &[u8] = b"PROXY ";
const MAX_LINE_LEN: usize = 107;

/// The first bytes of a header of version 2.
const SIGNATURE: [u8; 12] = *b"\r\n\r\n\0\r\nQUIT\n";

/// Bytes in the fixed part: signature (12), version/command (1), family/transport (1), length (2).
const FIXED_PART_LEN: usize = 16;
/// The limit for the rest of the header: the addresses, and a few hundred bytes that proxies add.
const MAX_VARIABLE_LEN: usize = 4096;
const VERSION: u8 = 2;
/// The command for a connection that the proxy makes for itself, such as a health check.
const COMMAND_LOCAL: u8 = 0;
/// The command for a connection that the proxy relays for a client.
const COMMAND_PROXY: u8 = 1;
/// Values of the family/transport byte: TCP over IPv4 and over IPv6.
const TCP4: u8 = 0x11;
const TCP6: u8 = 0x21;
/// `AF_UNIX` and `DGRAM`. The specification has receivers reject greater values.
const LAST_FAMILY: u8 = 3;
const LAST_TRANSPORT: u8 = 2;

/// Reads exactly one header and returns the client's IP address. Returns `None` for the proxy's own
/// connections, and for protocols other than TCP over IP.
pub(super) async fn read_header(
    stream: &mut (impl AsyncRead + Unpin),
) -> io::Result<Option<IpAddr>> {
    let mut fixed = [0; FIXED_PART_LEN];
    let (start, rest) = fixed.split_at_mut(LINE_START.len());
    stream.read_exact(start).await?;
    if start == LINE_START {
        return read_rest_of_line(stream).await;
    }
    stream.read_exact(rest).await?;
    let [rest @ .., command, family, high, low] = fixed;
    let len = usize::from(u16::from_be_bytes([high, low]));
    if rest != SIGNATURE
        || command >> 4 != VERSION
        || command & 0xF > COMMAND_PROXY
        || len > MAX_VARIABLE_LEN
    {
        return Err(malformed());
    }
    let mut addresses = vec![0; len];
    stream.read_exact(&mut addresses).await?;
    match (command & 0xF, family) {
        (COMMAND_LOCAL, _) => Ok(None),
        (_, TCP4) => {
            source_address(&addresses, 12).map(|bytes| Some(Ipv4Addr::from_octets(bytes).into()))
        }
        (_, TCP6) => source_address(&addresses, 36)
            .map(|bytes| Some(IpAddr::from(Ipv6Addr::from_octets(bytes)).to_canonical())),
        _ if family >> 4 > LAST_FAMILY || family & 0xF > LAST_TRANSPORT => Err(malformed()),
        _ => Ok(None),
    }
}

/// Reads byte by byte, because what follows the line belongs to the client.
async fn read_rest_of_line(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<IpAddr>> {
    let mut line = Vec::new();
    while !line.ends_with(b"\r\n") {
        if LINE_START.len() + line.len() == MAX_LINE_LEN {
            return Err(malformed());
        }
        line.push(stream.read_u8().await?);
    }
    let line = std::str::from_utf8(&line[..line.len() - 2]).map_err(|_| malformed())?;
    let source = match line.split(' ').collect::<Vec<_>>()[..] {
        ["UNKNOWN", ..] => return Ok(None),
        [family @ ("TCP4" | "TCP6"), source, destination, source_port, destination_port] => {
            let address = |text: &str| {
                text.parse().ok().filter(|ip: &IpAddr| ip.is_ipv4() == (family == "TCP4"))
            };
            let has_ports =
                [source_port, destination_port].iter().all(|it| it.parse::<u16>().is_ok());
            address(destination).and(address(source)).filter(|_| has_ports)
        }
        _ => None,
    };
    source.map(|address| Some(address.to_canonical())).ok_or_else(malformed)
}

/// Returns the first `N` bytes, which are the source address. Fails if there are fewer than `all`.
fn source_address<const N: usize>(addresses: &[u8], all: usize) -> io::Result<[u8; N]> {
    let whole = addresses.get(..all).ok_or_else(malformed)?;
    whole.first_chunk().copied().ok_or_else(malformed)
}

fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "this is no header of the PROXY protocol")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(command: u8, family: u8, addresses: &[u8]) -> Vec<u8> {
        let len = u16::try_from(addresses.len()).unwrap().to_be_bytes();
        [&SIGNATURE[..], &[command, family], &len, addresses].concat()
    }

    async fn read_header_and_count_rest(bytes: &[u8]) -> (io::Result<Option<IpAddr>>, usize) {
        let mut left = bytes;
        let read = read_header(&mut left).await;
        (read, left.len())
    }

    #[tokio::test]
    async fn reads_the_client_address_and_consumes_only_the_header() {
        let v4 = [203, 0, 113, 7, 10, 0, 0, 1, 0x12, 0x67, 0x24, 0xFE];
        let v6: Vec<u8> = [&[0x20, 1, 0x0D, 0xB8][..], &[0; 11], &[7], &[0; 20]].concat();
        let mapped: Vec<u8> = [&[0; 10][..], &[255, 255, 203, 0, 113, 7], &[0; 20]].concat();
        let longer = [&v4[..], &[4, 0, 1, 0]].concat();
        for (header, expected) in [
            (header(0x21, TCP4, &v4), Some("203.0.113.7")),
            (header(0x21, TCP4, &longer), Some("203.0.113.7")),
            (header(0x21, TCP6, &v6), Some("2001:db8::7")),
            (header(0x21, TCP6, &mapped), Some("203.0.113.7")),
            (header(0x20, TCP4, &v4), None),
            (header(0x20, 0, &[]), None),
            (header(0x21, 0, &[]), None),
            (header(0x21, 0x31, &[b'/'; 216]), None),
            (b"PROXY TCP4 203.0.113.7 10.0.0.1 1 2\r\n".to_vec(), Some("203.0.113.7")),
            (b"PROXY TCP6 2001:db8::7 ::1 1 2\r\n".to_vec(), Some("2001:db8::7")),
            (b"PROXY UNKNOWN\r\n".to_vec(), None),
        ] {
            let (read, left) = read_header_and_count_rest(&[&header[..], b"POST"].concat()).await;
            assert_eq!(read.unwrap(), expected.map(|text| text.parse().unwrap()), "{header:?}");
            assert_eq!(left, 4);
        }
    }

    #[tokio::test]
    async fn truncated_and_malformed_headers_are_rejected() {
        let good = header(0x21, TCP4, &[203, 0, 113, 7, 10, 0, 0, 1, 0, 1, 0, 2]);
        for len in 0..good.len() {
            assert!(read_header_and_count_rest(&good[..len]).await.0.is_err(), "cut at {len}");
        }
        for at in 0..SIGNATURE.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            assert!(read_header_and_count_rest(&bad).await.0.is_err(), "{at}");
        }
        for bad in [
            header(0x11, TCP4, &[0; 12]),
            header(0x31, TCP4, &[0; 12]),
            header(0x22, TCP4, &[0; 12]),
            header(0x21, 0x41, &[0; 12]),
            header(0x21, 0x13, &[0; 12]),
            header(0x21, TCP4, &[0; 11]),
            header(0x21, TCP6, &[0; 35]),
            header(0x21, TCP4, &vec![0; MAX_VARIABLE_LEN + 1]),
            b"PROXY TCP4 2001:db8::7 ::1 1 2\r\n".to_vec(),
            b"PROXY TCP4 203.0.113.7 10.0.0.1 1\r\n".to_vec(),
            b"PROXY TCP4 203.0.113.7 10.0.0.1 1 65536\r\n".to_vec(),
            b"PROXY TCP4 203.0.113.7 10.0.0.1 1 2\nPOST / HTTP/1.1\r\n".to_vec(),
            [&b"PROXY UNKNOWN "[..], &[b'x'; MAX_LINE_LEN], b"\r\n"].concat(),
        ] {
            assert!(read_header_and_count_rest(&bad).await.0.is_err(), "{bad:?}");
        }
    }
}
