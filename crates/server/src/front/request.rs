//! Reads the context of a request from its connection and its HTTP headers.

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use http::HeaderMap;
use http::header::{self, AsHeaderName, HeaderName};
use http::request::Parts;
use keystead_access::context::{ClientInfo, Invocation, RequestContext};
use keystead_api::Error;
use keystead_audit::{AsText, TlsDetails};
use keystead_net::budget::Reservation;
use keystead_net::client_certificate::{self, CertIdentity};
use keystead_net::proxies::Proxies;
use keystead_region::throttle::Connection;
use keystead_telemetry::{RequestTrace, TRACEPARENT_HEADER};
use rustls::ServerConnection;
use tokio::sync::Semaphore;

/// The header that AWS SDKs set to the same value in all retries of one call.
const INVOCATION_ID_HEADER: &str = "amz-sdk-invocation-id";

/// The gRPC metadata key with the same purpose as [`INVOCATION_ID_HEADER`].
const GRPC_REQUEST_ID_HEADER: &str = "keystead-request-id";

/// Limits concurrent requests. A cancelled request counts until it has finished running.
const MAX_REQUESTS_PER_CONNECTION: usize = 128;

/// The longest name in DNS, with a port.
const MAX_HOST_BYTES: usize = 259;

/// The state of one client connection.
pub struct ConnectionInfo {
    remote_ip: IpAddr,
    tls: Option<TlsDetails>,
    /// The identity in the client certificate, if there is one.
    pub(super) cert_identity: Option<CertIdentity>,
    pub(super) throttle_connection: Arc<Connection>,
    pub(super) request_permits: Arc<Semaphore>,
}

impl ConnectionInfo {
    pub(super) fn new(peer: IpAddr, session: Option<&ServerConnection>) -> Self {
        let tls = session.map(|session| TlsDetails {
            tls_version: iana_name(session.protocol_version()),
            cipher_suite: iana_name(session.negotiated_cipher_suite().map(|suite| suite.suite())),
            client_provided_host_header: None,
        });
        let certificate = session.and_then(|session| session.peer_certificates()?.first());
        let certified = certificate.and_then(client_certificate::parse_identity);
        let permits = Arc::new(Semaphore::new(MAX_REQUESTS_PER_CONNECTION));
        Self {
            remote_ip: peer,
            tls,
            cert_identity: certified,
            throttle_connection: Connection::new(peer),
            request_permits: permits,
        }
    }
}

/// A fully read request. The protocol adapter later adds the credentials to `context`.
pub(super) struct HttpRequest {
    pub head: Parts,
    /// The body, or the error that prevented reading it.
    pub body: Result<Bytes, Error>,
    pub context: RequestContext,
    /// The memory that the listener has reserved. A batch needs more.
    pub memory: Weak<Reservation>,
}

impl HttpRequest {
    /// Fails only if the random number generator fails.
    pub fn new(
        mut head: Parts,
        body: Result<Bytes, Error>,
        info: &ConnectionInfo,
        proxies: &Proxies,
    ) -> Result<Self, Error> {
        // A cancelled request keeps running, and must not keep the reservation.
        let memory = head.extensions.get().map_or_else(Weak::new, Arc::downgrade);
        head.extensions.clear();
        let headers = &head.headers;
        let text = |name: HeaderName| header_text(headers, name).map(str::to_owned);
        let origin = proxies.client(info.remote_ip, headers);
        let client = ClientInfo {
            address: origin.address,
            is_secure: origin.used_tls.unwrap_or(info.tls.is_some()),
            tls: info
                .tls
                .clone()
                .map(|tls| TlsDetails { client_provided_host_header: host_of(&head), ..tls }),
            user_agent: header_text(headers, header::USER_AGENT).map(Arc::from),
            referer: text(header::REFERER),
            source_arn: text(const { HeaderName::from_static("x-amz-source-arn") }),
            source_account: text(const { HeaderName::from_static("x-amz-source-account") }),
            expected_policy: text(
                const { HeaderName::from_static(keystead_review_api::IF_POLICY_HEADER) },
            ),
        };
        let trace = RequestTrace::start(header_text(
            headers,
            const { HeaderName::from_static(TRACEPARENT_HEADER) },
        ));
        let mut context = RequestContext::new(client, info.throttle_connection.clone(), trace)?;
        if let (Some(id), Ok(body)) = (
            text(const { HeaderName::from_static(INVOCATION_ID_HEADER) })
                .or_else(|| text(const { HeaderName::from_static(GRPC_REQUEST_ID_HEADER) })),
            &body,
        ) {
            let query = head.uri.query().unwrap_or_default().to_owned();
            context.invocation = Some(Invocation { id, body: body.clone(), query });
        }
        Ok(Self { head, body, context, memory })
    }
}

pub(super) fn header_text(headers: &HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

/// HTTP/2 has the host in the URI.
fn host_of(head: &Parts) -> Option<AsText<Arc<str>>> {
    let host = header_text(&head.headers, header::HOST)
        .or_else(|| Some(head.uri.authority()?.as_str()))?;
    // The URI may have a user and a password before the host.
    let host = host.rsplit_once('@').map_or(host, |(_, host)| host);
    Some(AsText(host[..host.floor_char_boundary(MAX_HOST_BYTES)].into()))
}

/// Converts rustls's name of a TLS version or cipher suite to the IANA name.
fn iana_name(item: Option<impl std::fmt::Debug>) -> AsText<Arc<str>> {
    let name = item.map(|item| format!("{item:?}")).unwrap_or_default();
    AsText(name.replace("TLSv1_", "TLSv1.").replace("TLS13_", "TLS_").into())
}
