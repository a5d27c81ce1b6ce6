//! What proxies say of their clients. The PROXY header is read as its specification says, in pieces
//! of any size, and no byte after it is consumed. The lines after it are read as `X-Forwarded-For`
//! and `X-Forwarded-Proto`.
#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is what the fuzzer looks for")]

#[path = "../../crates/base/net/src/proxies/mod.rs"]
mod proxies;

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use http::{HeaderMap, HeaderValue};
use libfuzzer_sys::fuzz_target;
use proxies::{Proxies, ProxyOptions};
use tokio::io::{AsyncRead, ReadBuf};

const PROXY: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
const STRANGER: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 9));

fuzz_target!(|data: &[u8]| {
    let trusted = vec!["10.0.0.0/8".parse().unwrap(), "fd00::/8".parse().unwrap()];
    let proxies = Proxies::new(ProxyOptions {
        trusted_networks: trusted,
        proxy_protocol: true,
        forwarded_headers: true,
    });
    let read = |peer, piece| {
        let mut stream = Pieces { rest: data, piece };
        let polled = pin!(proxies.read_client_address(&mut stream, peer))
            .poll(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(address) = polled else { panic!("it waits after the end") };
        address.ok().map(|address| (address, stream.rest))
    };
    let expected = specified(data);
    assert_eq!(read(PROXY, usize::MAX), expected);
    assert_eq!(read(PROXY, 1 + data.len() % 17), expected);
    assert_eq!(read(STRANGER, usize::MAX), Some((STRANGER, data)));

    let mut headers = HeaderMap::new();
    let lines = expected.map_or(data, |(_, rest)| rest).split(|byte| *byte == b'\n');
    for value in lines.filter_map(|line| HeaderValue::from_bytes(line).ok()) {
        headers.append("x-forwarded-for", value.clone());
        headers.append("x-forwarded-proto", value);
    }
    let address = proxies.client(PROXY, &headers).address;
    assert_eq!(address, address.to_canonical());
    let direct = proxies.client(STRANGER, &headers);
    assert_eq!((direct.address, direct.used_tls), (STRANGER, None));
    // Nothing that a client sends outweighs what the proxy appends.
    headers.append("x-forwarded-for", HeaderValue::try_from(STRANGER.to_string()).unwrap());
    headers.append("x-forwarded-proto", HeaderValue::from_static("http"));
    let forwarded = proxies.client(PROXY, &headers);
    assert_eq!((forwarded.address, forwarded.used_tls), (STRANGER, Some(false)));
});

/// The client of a header of version 2, and the bytes after the header.
fn specified(data: &[u8]) -> Option<(IpAddr, &[u8])> {
    let (&[command, family, high, low], rest) =
        data.strip_prefix(b"\r\n\r\n\0\r\nQUIT\n")?.split_first_chunk()?;
    let (block, rest) = rest.split_at_checked(u16::from_be_bytes([high, low]).into())?;
    let address = match (command, family, block.len()) {
        (_, _, 4097..) | (0x21, 0x11, ..12) | (0x21, 0x21, ..36) => return None,
        (0x21, 0x11, _) => IpAddr::from(*block.first_chunk::<4>()?),
        (0x21, 0x21, _) => IpAddr::from(*block.first_chunk::<16>()?).to_canonical(),
        (0x20 | 0x21, _, _) => PROXY,
        _ => return None,
    };
    Some((address, rest))
}

/// A connection that delivers at most `piece` bytes at a time.
struct Pieces<'a> {
    rest: &'a [u8],
    piece: usize,
}

impl AsyncRead for Pieces<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (now, rest) =
            self.rest.split_at(self.piece.min(self.rest.len()).min(buffer.remaining()));
        buffer.put_slice(now);
        self.rest = rest;
        Poll::Ready(Ok(()))
    }
}
