//! A request as it was received, in any protocol.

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

/// The authentication method of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authentication {
    /// AWS Signature Version 4.
    Signature,
    /// `authorization: Bearer` with a token, or with an access key and its secret.
    AccessKeyOrToken,
    /// `authorization: Bearer` with a session token or an OIDC token.
    Token,
    /// The client certificate of the connection.
    Certificate,
    /// No credentials that are accepted on this connection.
    Missing {
        /// Whether the connection uses TLS.
        is_secure: bool,
    },
}

/// A request with its complete body.
#[derive(Debug)]
pub struct WireRequest {
    pub request_id: RequestId,
    pub authentication: Authentication,
    pub method: http::Method,
    pub uri: http::Uri,
    /// The signature from the query string, if the protocol accepts presigned URLs.
    pub presigned: Option<sigv4::Presigned>,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// The error that occurred while the body was read, if any.
    pub body_error: Option<Error>,
    pub time: UnixMillis,
    /// The identity in the client certificate, if there is one.
    pub certificate: Option<Certified>,
    pub connection: Arc<Connection>,
    /// The original client, behind any proxies.
    client: Client,
    http2: bool,
    tls: Option<TlsDetails>,
    pub event_id: RequestId,
    pub trace: RequestTrace,
}

/// The header that AWS SDKs set to the same value in all retries of one call.
const INVOCATION_ID: &str = "amz-sdk-invocation-id";

/// The gRPC metadata key with the same purpose as [`INVOCATION_ID`].
const GRPC_REQUEST_ID: &str = "keystead-request-id";

impl WireRequest {
    /// Creates a request from its body, or from the error that prevented reading the body.
    ///
    /// # Errors
    /// The random generator failed.
    pub fn new(
        parts: Parts,
        body: Result<Bytes, Error>,
        client: Client,
        (connection, tls): (Arc<Connection>, Option<TlsConnection>),
    ) -> Result<Self, Error> {
        // Generate both ids at once: the call to the generator costs more than the bytes.
        let drawn = random::bytes::<32>().map_err(|_| messages::internal())?;
        let (request_id, event_id) = drawn.split_at(16);
        let id = |bytes: &[u8]| {
            bytes.try_into().map(RequestId::from_random).map_err(|_| messages::internal())
        };
        let (tls, certificate) = match tls {
            Some(TlsConnection { details, certified }) => (Some(details), certified),
            None => (None, None),
        };
        let (body, body_error) = match body {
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
            body_error,
            time: clock::now(),
            client,
            tls,
            certificate,
            connection,
        })
    }

    /// Sets the authentication method.
    pub fn with_authentication(self, authentication: Authentication) -> Self {
        Self { authentication, ..self }
    }

    /// Returns the IP address of the client.
    pub fn source(&self) -> IpAddr {
        self.client.address
    }

    /// Returns whether the client used TLS, to this node or to a proxy that terminates TLS.
    pub fn is_secure(&self) -> bool {
        self.client.secure.unwrap_or(self.tls.is_some())
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the parts of the request that Signature Version 4 covers.
    pub fn to_sigv4(&self) -> sigv4::Request<'_> {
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

    /// Returns whether the client sent an id by which a retry can be recognised.
    pub fn has_invocation_id(&self) -> bool {
        self.invocation_id().is_some()
    }

    fn invocation_id(&self) -> Option<&str> {
        self.header(INVOCATION_ID).or_else(|| self.header(GRPC_REQUEST_ID))
    }

    /// Returns the idempotency key: a value that is the same only for this request and its retries.
    ///
    /// # Errors
    /// The random generator failed.
    pub fn idempotency_key(
        &self,
        principal: &Principal,
        operation: &str,
    ) -> Result<[u8; 32], Error> {
        let Some(id) = self.invocation_id() else {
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

    /// Starts the audit record of a KMS request.
    pub fn record(&self, operation: &'static str, region: &Region) -> Record {
        self.start_record("kms.amazonaws.com", operation, region)
    }

    /// Starts the audit record of a request to the given service.
    pub fn start_record(
        &self,
        service: &'static str,
        operation: &'static str,
        region: &Region,
    ) -> Record {
        Record::new(record::RequestInfo {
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

    /// Returns the later of the node's clock and the replicated clock, for expiry checks.
    pub fn now(&self, view: &View) -> UnixMillis {
        self.time.max(view.clock())
    }
}

/// The TLS properties of a connection.
#[derive(Debug, Clone)]
pub struct TlsConnection {
    pub details: TlsDetails,
    /// The identity in the client certificate, if there is one.
    pub certified: Option<Certified>,
}

impl TlsConnection {
    pub fn from_session(session: &ServerConnection) -> Self {
        let version = session.protocol_version().map(iana_name).unwrap_or_default();
        let suite = session.negotiated_cipher_suite().map(|suite| iana_name(suite.suite()));
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        Self {
            details: TlsDetails::new(&version, &suite.unwrap_or_default()),
            certified: certificate.and_then(client_certificate::certified),
        }
    }
}

/// Converts rustls's name of a TLS version or cipher suite to the IANA name.
fn iana_name(item: impl std::fmt::Debug) -> String {
    let name = format!("{item:?}");
    match name.as_str() {
        "TLSv1_2" => "TLSv1.2".into(),
        "TLSv1_3" => "TLSv1.3".into(),
        _ => name.replace("TLS13_", "TLS_"),
    }
}
