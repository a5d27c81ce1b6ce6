//! A hyper server that sends one fixed response: the least that any server costs.

use std::convert::Infallible;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use bytes::Bytes;
use clap::Args;
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use keystead_api::kms;
use prost::Message;
use tokio::net::{TcpListener, TcpStream};
use tonic::Status;

use crate::client::Reply;
use crate::mutate::proto;

/// The response begins with this, so that `keystead bench` accepts it for each of its calls.
const KEY_DESCRIPTION: &[u8] = br#"{"KeyMetadata":{"EncryptionAlgorithms":["SYMMETRIC_DEFAULT"]}}"#;

/// Arguments of `bare-server`, which the benchmark starts as a child process.
#[derive(Debug, Args)]
pub struct Options {
    /// Size of the response body, in bytes.
    #[arg(long)]
    body: usize,
    /// Size of a filler header that replaces the headers of a real response, in bytes.
    #[arg(long)]
    header: usize,
    /// Speak gRPC instead of HTTP/1.1.
    #[arg(long)]
    grpc: bool,
}

/// Prints the listening address, then serves for ever.
pub async fn serve(options: &Options) -> Result<()> {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
    writeln!(std::io::stdout(), "{}", listener.local_addr()?)?;
    let mut body = KEY_DESCRIPTION.to_vec();
    body.resize(options.body.max(body.len()), b' ');
    let mut response = Response::new(Full::new(Bytes::from(body.clone())));
    response.headers_mut().insert("x", HeaderValue::from_str(&"x".repeat(options.header))?);
    let message = kms::EncryptResponse { ciphertext_blob: Some(body.into()), ..Default::default() };
    let framed = Bytes::from(proto::frame(&message.encode_to_vec()));
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        if options.grpc {
            serve_grpc(stream, framed.clone());
        } else {
            serve_http1(stream, response.clone());
        }
    }
}

async fn after_body<T>(request: Request<Incoming>, response: T) -> Result<T, Infallible> {
    // A read error means that the client has gone and needs no response.
    let _ = request.into_body().collect().await;
    Ok(response)
}

fn serve_http1(stream: TcpStream, response: Response<Full<Bytes>>) {
    let service = service_fn(move |request| after_body(request, response.clone()));
    tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
}

fn serve_grpc(stream: TcpStream, framed: Bytes) {
    let service = service_fn(move |request| {
        let ok = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
        let body = Full::new(framed.clone()).with_trailers(std::future::ready(Some(Ok(ok))));
        let mut response = Response::new(body);
        let grpc = HeaderValue::from_static("application/grpc");
        response.headers_mut().insert(header::CONTENT_TYPE, grpc);
        after_body(request, response)
    });
    let builder = http2::Builder::new(TokioExecutor::new());
    tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
}

/// A running bare server. Like a node, it has a process of its own.
pub(super) struct BareServer {
    child: Child,
    pub(super) address: SocketAddr,
}

impl BareServer {
    /// Starts a server whose responses are as long as `like`.
    pub(super) fn start(like: &Reply, grpc: bool) -> Result<Self> {
        let header: usize =
            like.headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 4).sum();
        let child = Command::new(std::env::current_exe()?)
            .arg("bare-server")
            .args(["--body", &like.body.len().to_string(), "--header", &header.to_string()])
            .args(grpc.then_some("--grpc"))
            .stdout(Stdio::piped())
            .spawn()?;
        let mut server = Self { child, address: SocketAddr::from(([127, 0, 0, 1], 0)) };
        let mut line = String::new();
        BufReader::new(server.child.stdout.take().context("no output")?).read_line(&mut line)?;
        server.address = line.trim().parse().context("the bare server told no address")?;
        Ok(server)
    }
}

impl Drop for BareServer {
    fn drop(&mut self) {
        // If the process cannot be killed, nothing more can be done.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
