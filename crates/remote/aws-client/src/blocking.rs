//! A connection on which any thread makes a call itself, without a runtime.
//!
//! It is only a shortcut for calls that succeed at once. It neither reconnects nor repeats, and it reads
//! only responses that state their length, as those of a node do.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::FutureExt;
use http_body_util::BodyExt;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};
use serde_json::Value;
use tokio_rustls::TlsConnector;

use crate::client::{Client, json_headers};
use crate::hedging::HEDGE_DELAY;
use crate::transport::{MAX_RESPONSE_BYTES, host_and_port, is_https};

/// Load balancers and firewalls may forget a connection that is idle for much longer.
const MAX_IDLE_TIME: Duration = Duration::from_secs(10);
const MAX_HEADERS: usize = 32;
const READ_BYTES: usize = 2048;

pub struct BlockingConnection {
    client: Client,
    tcp: TcpStream,
    tls: Option<Box<ClientConnection>>,
    expires_at: Instant,
    last_used_at: Instant,
}

impl BlockingConnection {
    pub(crate) async fn open(
        client: Client,
        tls: ClientConfig,
        expires_at: Instant,
    ) -> Result<Self> {
        let (host, port) = host_and_port(client.endpoint());
        let tcp = tokio::net::TcpStream::connect((host.as_str(), port)).await?;
        let (tcp, tls) = if is_https(client.endpoint()) {
            let connector = TlsConnector::from(Arc::new(tls));
            let (tcp, tls) =
                connector.connect(ServerName::try_from(host)?, tcp).await?.into_inner();
            (tcp, Some(Box::new(tls)))
        } else {
            (tcp, None)
        };
        let tcp = tcp.into_std()?;
        tcp.set_nonblocking(false)?;
        tcp.set_nodelay(true)?;
        tcp.set_read_timeout(Some(HEDGE_DELAY))?;
        tcp.set_write_timeout(Some(HEDGE_DELAY))?;
        Ok(Self { client, tcp, tls, expires_at, last_used_at: Instant::now() })
    }

    pub fn is_usable(&self) -> bool {
        let now = Instant::now();
        now < self.expires_at && now < self.last_used_at + MAX_IDLE_TIME
    }

    /// Calls a KMS operation, and gives up after about the time at which a pool would ask the next node.
    /// After an error, drop the connection.
    pub fn call(&mut self, region: &str, operation: &str, input: &Value) -> Result<Value> {
        self.last_used_at = Instant::now();
        self.send(&self.encode_request(region, operation, input)?)?;
        let mut response = Vec::with_capacity(READ_BYTES);
        loop {
            ensure!(self.last_used_at.elapsed() < HEDGE_DELAY, "the node is slow");
            ensure!(response.len() <= MAX_RESPONSE_BYTES, "the response is too long");
            self.receive(&mut response)?;
            if let Some(body) = body_of(&response)? {
                return Ok(serde_json::from_slice(body)?);
            }
        }
    }

    fn encode_request(&self, region: &str, operation: &str, input: &Value) -> Result<Vec<u8>> {
        let target = format!("TrentService.{operation}");
        let body = serde_json::to_vec(input)?;
        let request = self.client.signed_request(region, "kms", &json_headers(&target), body)?;
        let (head, body) = request.into_parts();
        let body = body.collect().now_or_never().context("the body is not ready")??.to_bytes();
        let mut encoded = Vec::with_capacity(READ_BYTES);
        write!(encoded, "POST / HTTP/1.1\r\ncontent-length: {}\r\n", body.len())?;
        for (name, value) in &head.headers {
            for part in [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"] {
                encoded.extend_from_slice(part);
            }
        }
        encoded.extend_from_slice(b"\r\n");
        encoded.extend_from_slice(&body);
        Ok(encoded)
    }

    fn send(&mut self, request: &[u8]) -> Result<()> {
        let Some(tls) = &mut self.tls else { return Ok(self.tcp.write_all(request)?) };
        tls.writer().write_all(request)?;
        // rustls would write to the socket with `writev`, which can raise SIGPIPE.
        let mut records = Vec::with_capacity(READ_BYTES);
        while tls.wants_write() {
            tls.write_tls(&mut records)?;
        }
        Ok(self.tcp.write_all(&records)?)
    }

    /// Reads from the socket once, and appends what that has brought.
    fn receive(&mut self, response: &mut Vec<u8>) -> Result<()> {
        let read_len = match &mut self.tls {
            Some(tls) => tls.read_tls(&mut self.tcp),
            None => {
                let mut buffer = [0; READ_BYTES];
                self.tcp.read(&mut buffer).inspect(|len| response.extend(&buffer[..*len]))
            }
        };
        if read_len.as_ref().is_err_and(|error| error.kind() == ErrorKind::Interrupted) {
            return Ok(());
        }
        ensure!(read_len? > 0, "the node has closed the connection");
        if let Some(tls) = &mut self.tls {
            let start = response.len();
            response.resize(start + tls.process_new_packets()?.plaintext_bytes_to_read(), 0);
            tls.reader().read_exact(&mut response[start..])?;
        }
        Ok(())
    }
}

/// Returns `None` while the response is incomplete. Fails for any status but 200.
fn body_of(response: &[u8]) -> Result<Option<&[u8]>> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head_len) = head.parse(response)? else { return Ok(None) };
    ensure!(head.code == Some(200), "the call has not succeeded");
    let length =
        head.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
    let length: usize =
        str::from_utf8(length.context("the response has no length")?.value)?.parse()?;
    let body = &response[head_len..];
    // Further bytes would be taken for the response to the next call.
    ensure!(body.len() <= length, "the response is longer than it says");
    Ok((body.len() == length).then_some(body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_success_of_a_stated_length_has_a_body() {
        let response = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}";
        for len in 0..response.len() {
            assert_eq!(body_of(&response[..len]).unwrap(), None, "{len} bytes");
        }
        assert_eq!(body_of(response).unwrap(), Some(&b"{}"[..]));
        for other in [
            "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}{}",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
            "HTTP/1.1 400 Bad Request\r\ncontent-length: 2\r\n\r\n{}",
        ] {
            assert!(body_of(other.as_bytes()).is_err(), "{other}");
        }
    }
}
