//! A proxy that drops responses, so that the client must retry a call that has taken effect.

use std::collections::HashSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpListener;

use crate::client;

/// All attempts of one call have the same value in this header. The proxy uses it to spot retries.
const INVOCATION_ID: &str = "amz-sdk-invocation-id";

/// A proxy for one KMS operation. It forwards every attempt, but drops the response to the first.
pub struct ReplyDroppingProxy {
    address: SocketAddr,
    shared: Arc<Shared>,
}

struct Shared {
    upstream: SocketAddr,
    amz_target: String,
    cbor_path: String,
    seen_ids: Mutex<HashSet<Bytes>>,
}

impl ReplyDroppingProxy {
    /// Listens on a free loopback port until the runtime shuts down.
    pub async fn start(upstream: SocketAddr, operation: &str) -> Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
        let address = listener.local_addr()?;
        let amz_target = format!("TrentService.{operation}");
        let cbor_path = format!("/service/TrentService/operation/{operation}");
        let shared =
            Arc::new(Shared { upstream, amz_target, cbor_path, seen_ids: Mutex::default() });
        tokio::spawn(accept_loop(listener, shared.clone()));
        Ok(Self { address, shared })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn dropped_count(&self) -> usize {
        self.shared.seen_ids.lock().len()
    }
}

async fn accept_loop(listener: TcpListener, shared: Arc<Shared>) {
    while let Ok((stream, _)) = listener.accept().await {
        let shared = shared.clone();
        let service = service_fn(move |request| {
            let shared = shared.clone();
            async move { shared.forward(request).await }
        });
        let connection = hyper::server::conn::http1::Builder::new()
            .serve_connection(TokioIo::new(stream), service);
        // The connection ends with an error whenever a response is dropped.
        tokio::spawn(connection);
    }
}

impl Shared {
    /// Forwards a request. Returning an error makes hyper close the connection without a response.
    async fn forward(&self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>> {
        let (parts, body) = request.into_parts();
        let drop_reply = self.is_first_attempt(parts.uri.path(), &parts.headers);
        let body = body.collect().await?.to_bytes();
        let request = Request::from_parts(parts, Full::new(body));
        let mut upstream = client::connect(self.upstream).await?;
        let response = upstream.send_request(request).await.context("the node did not answer")?;
        let (parts, body) = response.into_parts();
        let body = body.collect().await?.to_bytes();
        if drop_reply {
            return Err(io::Error::from(io::ErrorKind::ConnectionAborted).into());
        }
        Ok(Response::from_parts(parts, Full::new(body)))
    }

    fn is_first_attempt(&self, path: &str, headers: &http::HeaderMap) -> bool {
        let Some(id) = headers.get(INVOCATION_ID) else { return false };
        let ours = path == self.cbor_path
            || headers
                .get("x-amz-target")
                .is_some_and(|amz_target| amz_target == self.amz_target.as_str());
        let mut seen_ids = self.seen_ids.lock();
        ours && seen_ids.insert(Bytes::copy_from_slice(id.as_bytes()))
    }
}
