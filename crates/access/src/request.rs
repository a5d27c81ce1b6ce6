//! A request as it came from the wire, whichever wire it was.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::HeaderMap;
use http::request::Parts;
use keystead_api::{Error, messages};
use keystead_crypto::{digest, random};
use keystead_net::client_certificate::{self, Certified};
use keystead_net::proxies::Client;
use keystead_region::throttle::Connection;
use keystead_region::{clock, sigv4};
use keystead_state::View;
use keystead_telemetry::RequestTrace;
use keystead_types::{Principal, Region, RequestId, UnixMillis};
use rustls::ServerConnection;

use crate::record::{self, Record, TlsDetails};

/// How a request says who makes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    /// AWS Signature Version 4.
    Signature,
    /// `authorization: Bearer`, an access key with its secret, or a token.
    AccessKeyOrToken,
    /// `authorization: Bearer`, a session token, or that of an issuer.
    Token,
    /// The certificate of the connection.
    Certificate,
    /// Nothing that counts on this connection, whether it has TLS or not.
    Missing {
        /// Whether it has.
        is_secure: bool,
    },
}

/// A whole request, its body read.
#[derive(Debug)]
pub struct WireRequest {
    pub request_id: RequestId,
    pub authentication: Authentication,
    pub method: http::Method,
    pub uri: http::Uri,
    /// The signature that the query string has, where such are taken.
    pub presigned: Option<sigv4::Presigned>,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// What went wrong while the body was read.
    pub broken: Option<Error>,
    pub time: UnixMillis,
    /// Whom the caller's certificate names, if it showed one.
    pub certificate: Option<Certified>,
    /// By which it came.
    pub connection: Arc<Connection>,
    /// Where it comes from, proxies left aside.
    client: Client,
    http2: bool,
    tls: Option<TlsDetails>,
    pub event_id: RequestId,
    pub trace: RequestTrace,
}

/// The header by which AWS's SDKs mark the attempts of one call.
const INVOCATION_ID: &str = "amz-sdk-invocation-id";

/// The gRPC metadata that does the same.
const GRPC_REQUEST_ID: &str = "keystead-request-id";

impl WireRequest {
    /// A request with its body, or with what kept the body from being read.
    ///
    /// # Errors
    /// The random generator failed.
    pub fn new(
        parts: Parts,
        body: Result<Bytes, Error>,
        client: Client,
        (connection, tls): (Arc<Connection>, Option<Secured>),
    ) -> Result<Self, Error> {
        // One draw for both: a call of the generator costs more than the bytes.
        let drawn = random::bytes::<32>().map_err(|_| messages::internal())?;
        let (request_id, event_id) = drawn.split_at(16);
        let id = |bytes: &[u8]| {
            bytes.try_into().map(RequestId::from_random).map_err(|_| messages::internal())
        };
        let (tls, certificate) = match tls {
            Some(Secured { details, certified }) => (Some(details), certified),
            None => (None, None),
        };
        let (body, broken) = match body {
            Ok(body) => (body, None),
            Err(error) => (Bytes::new(), Some(error)),
        };
        Ok(Self {
            request_id: id(request_id)?,
            event_id: id(event_id)?,
            authentication: Authentication::Signature,
            http2: parts.version == http::Version::HTTP_2,
            method: parts.method,
            uri: parts.uri,
            presigned: None,
            trace: RequestTrace::start(&parts.headers),
            headers: parts.headers,
            body,
            broken,
            time: clock::now(),
            client,
            tls,
            certificate,
            connection,
        })
    }

    /// The same request, authenticated in this way.
    pub fn with(self, authentication: Authentication) -> Self {
        Self { authentication, ..self }
    }

    /// Where it comes from.
    pub fn source(&self) -> IpAddr {
        self.client.address
    }

    /// Whether it came over TLS, to this node or to the proxy that ends it.
    pub fn is_secure(&self) -> bool {
        self.client.secure.unwrap_or(self.tls.is_some())
    }

    /// A header's text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// The request as Signature Version 4 sees it.
    pub fn signed(&self) -> sigv4::Request<'_> {
        sigv4::Request {
            method: self.method.as_str(),
            path: self.uri.path(),
            query: self.uri.query().unwrap_or_default(),
            headers: &self.headers,
            authority: self
                .uri
                .authority()
                .map(http::uri::Authority::as_str)
                .filter(|_| self.http2),
            presigned: self.presigned.as_ref(),
            body: &self.body,
        }
    }

    /// Whether the client marks it, so that it is known when it comes again.
    pub fn may_be_repeated(&self) -> bool {
        self.invocation().is_some()
    }

    fn invocation(&self) -> Option<&str> {
        self.header(INVOCATION_ID).or_else(|| self.header(GRPC_REQUEST_ID))
    }

    /// What is the same for the same request sent again, and for no other.
    ///
    /// # Errors
    /// The random generator failed.
    pub fn idempotency(&self, principal: &Principal, operation: &str) -> Result<[u8; 32], Error> {
        let Some(id) = self.invocation() else {
            return random::bytes().map_err(|_| messages::internal());
        };
        let mut identity = Vec::with_capacity(160);
        for part in [principal.to_string().as_bytes(), operation.as_bytes(), id.as_bytes()] {
            identity.extend_from_slice(part);
            identity.push(0);
        }
        identity.extend_from_slice(&digest::sha256(&self.body));
        identity.extend_from_slice(self.uri.query().unwrap_or_default().as_bytes());
        Ok(digest::sha256(&identity))
    }

    /// The audit record of this request, with what is known so far.
    pub fn record(&self, operation: &'static str, region: &Region) -> Record {
        self.record_of("kms.amazonaws.com", operation, region)
    }

    /// The same, of another service.
    pub fn record_of(
        &self,
        service: &'static str,
        operation: &'static str,
        region: &Region,
    ) -> Record {
        Record::new(record::Origin {
            service,
            operation,
            region,
            request_id: self.request_id,
            event_id: self.event_id,
            time: self.time,
            source: self.client.address,
            user_agent: self.header("user-agent").unwrap_or_default(),
            tls: self.tls.clone(),
        })
    }

    /// What time it is for the request: what ends at some time has ended when either clock says so.
    pub fn now(&self, view: &View) -> UnixMillis {
        self.time.max(view.clock())
    }
}

/// The TLS properties of a connection.
#[derive(Debug, Clone)]
pub struct Secured {
    pub details: TlsDetails,
    /// Whom the caller's certificate names, if it showed one.
    pub certified: Option<Certified>,
}

impl Secured {
    pub fn by(session: &ServerConnection) -> Self {
        let version = session.protocol_version().map(name_of).unwrap_or_default();
        let suite = session.negotiated_cipher_suite().map(|suite| name_of(suite.suite()));
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        Self {
            details: TlsDetails::new(&version, &suite.unwrap_or_default()),
            certified: certificate.and_then(client_certificate::certified),
        }
    }
}

/// A protocol version or cipher suite, in the names of the TLS registry.
fn name_of(item: impl std::fmt::Debug) -> String {
    let name = format!("{item:?}");
    match name.as_str() {
        "TLSv1_2" => "TLSv1.2".into(),
        "TLSv1_3" => "TLSv1.3".into(),
        _ => name.replace("TLS13_", "TLS_"),
    }
}
