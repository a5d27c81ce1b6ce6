//! Reads the context of a request from its connection and its HTTP headers.

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use http::header;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request};
use keystead_api::Error;
use keystead_audit::{AsText, TlsDetails};
use keystead_auth::context::{ClientInfo, Invocation, RequestContext};
use keystead_net::bearer_secrets;
use keystead_net::body::RequestBody;
use keystead_net::budget::Reservation;
use keystead_net::certificate_expiry::CertificateExpiry;
use keystead_net::client_certificate::{self, CertIdentity};
use keystead_net::draining::DrainSignal;
use keystead_net::listener::TlsSession;
use keystead_net::proxies::Proxies;
use keystead_region::throttle::Connection;
use keystead_sigv4::{ReceivedRequest, header_text, header_value_text};
use keystead_telemetry::{RequestTrace, TRACEPARENT_HEADER};
use keystead_types::{ClientCertificate, UnixMillis, tang};
use tokio::sync::Semaphore;

use super::single_headers::{self, GRPC_REQUEST_ID_HEADER, INVOCATION_ID_HEADER};
use crate::presented_certificate;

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
    certificate: Option<Arc<ClientCertificate>>,
    certificate_expires_at: Option<UnixMillis>,
    pub(super) throttle_connection: Arc<Connection>,
    pub(super) request_permits: Arc<Semaphore>,
    pub(super) drain: DrainSignal,
}

impl ConnectionInfo {
    pub(super) fn new(peer: IpAddr, session: Option<TlsSession<'_>>, drain: DrainSignal) -> Self {
        let expiry = session.and_then(|session| session.certificate_expiry);
        let session = session.map(|session| session.connection);
        let tls = session.map(tls_details);
        let certificate = session.and_then(|session| session.peer_certificates()?.first());
        let certified = certificate.and_then(client_certificate::parse_identity);
        let permits = Arc::new(Semaphore::new(MAX_REQUESTS_PER_CONNECTION));
        Self {
            remote_ip: peer,
            tls,
            cert_identity: certified,
            certificate: certificate.and_then(|der| presented_certificate::describe(der)),
            certificate_expires_at: expiry.map(CertificateExpiry::unix_millis),
            throttle_connection: Connection::new(peer),
            request_permits: permits,
            drain,
        }
    }
}

/// A fully read request.
pub(super) struct HttpRequest {
    /// What a signature covers.
    pub received: Box<ReceivedRequest>,
    /// The body, or the error that prevented reading it.
    pub body: Result<Bytes, Error>,
    /// The memory that the listener has reserved. A batch needs more.
    pub memory: Weak<Reservation>,
}

impl HttpRequest {
    pub fn new(request: Request<RequestBody>, body: Result<Bytes, Error>) -> Self {
        // A cancelled request keeps running, and must not keep the reservation.
        let memory = Arc::downgrade(&request.body().reservation);
        let (head, signed) = (request.into_parts().0, body.clone().unwrap_or_default());
        Self { received: Box::new(ReceivedRequest::new(head, signed)), body, memory }
    }

    /// The protocol adapter later adds the credentials. Fails only if the random number generator fails.
    /// If a header cannot be read, its error replaces the body.
    pub fn context(
        &mut self,
        info: &ConnectionInfo,
        proxies: &Proxies,
    ) -> Result<RequestContext, Error> {
        let head = &self.received.head;
        let (found, origin) =
            (ContextHeaders::find(&head.headers), proxies.client(info.remote_ip, &head.headers));
        if let Some(name) = found.not_ascii {
            self.body = Err(single_headers::not_ascii(name));
        }
        let text = |value| Option::and_then(value, header_value_text);
        let tang_client = found.tang_client.map(single_headers::parse_tang_client).transpose();
        let tang_client = tang_client.unwrap_or_else(|error| {
            self.body = Err(error);
            None
        });
        let client = ClientInfo {
            address: origin.address,
            is_secure: origin.used_tls.unwrap_or(info.tls.is_some()),
            tls: info
                .tls
                .clone()
                .map(|tls| TlsDetails { client_provided_host_header: host_of(head), ..tls }),
            user_agent: found.user_agent.map(|agent| lossy_text(agent.as_bytes())),
            referer: found
                .referer
                .map(|referer| String::from_utf8_lossy(referer.as_bytes()).into()),
            source_arn: text(found.source_arn).map(str::to_owned),
            source_account: text(found.source_account).map(str::to_owned),
            expected_policy: text(found.expected_policy).map(str::to_owned),
            tang_client,
        };
        let trace = RequestTrace::start(text(found.traceparent));
        let mut context = RequestContext::new(client, info.throttle_connection.clone(), trace)?;
        context.certificate = info.certificate.clone();
        context.certificate_expires_at = info.certificate_expires_at;
        context.came_in_clear =
            bearer_secrets::came_in_clear(origin, info.remote_ip, info.tls.is_some());
        if let (Some(id), Ok(body)) = (found.invocation_id.or(found.grpc_request_id), &self.body) {
            let query = head.uri.query().unwrap_or_default().to_owned();
            context.invocation = Some(Invocation { id: id.clone(), body: body.clone(), query });
        }
        Ok(context)
    }
}

/// Replaces what is not UTF-8, so that one odd byte does not hide the rest from the audit trail.
fn lossy_text(bytes: &[u8]) -> Arc<str> {
    // `from_utf8` is much faster.
    str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes).into(), Arc::from)
}

/// The first value of each header that the context needs.
#[derive(Default)]
struct ContextHeaders<'a> {
    user_agent: Option<&'a HeaderValue>,
    referer: Option<&'a HeaderValue>,
    source_arn: Option<&'a HeaderValue>,
    source_account: Option<&'a HeaderValue>,
    expected_policy: Option<&'a HeaderValue>,
    tang_client: Option<&'a HeaderValue>,
    traceparent: Option<&'a HeaderValue>,
    invocation_id: Option<&'a HeaderValue>,
    grpc_request_id: Option<&'a HeaderValue>,
    /// The name of a header that must be ASCII, and is not.
    not_ascii: Option<&'a str>,
}

impl<'a> ContextHeaders<'a> {
    /// One pass costs less than hashing each name.
    fn find(headers: &'a HeaderMap) -> Self {
        let mut found = Self::default();
        for (name, value) in headers {
            if single_headers::must_be_ascii(name.as_str()) && !value.as_bytes().is_ascii() {
                found.not_ascii = Some(name.as_str());
            }
            let first = match name.as_str() {
                "user-agent" => &mut found.user_agent,
                "referer" => &mut found.referer,
                "x-amz-source-arn" => &mut found.source_arn,
                "x-amz-source-account" => &mut found.source_account,
                keystead_review_api::IF_POLICY_HEADER => &mut found.expected_policy,
                tang::CLIENT_HEADER => &mut found.tang_client,
                TRACEPARENT_HEADER => &mut found.traceparent,
                INVOCATION_ID_HEADER => &mut found.invocation_id,
                GRPC_REQUEST_ID_HEADER => &mut found.grpc_request_id,
                _ => continue,
            };
            first.get_or_insert(value);
        }
        found
    }
}

/// HTTP/2 has the host in the URI.
fn host_of(head: &Parts) -> Option<AsText<Arc<str>>> {
    let host = header_text(&head.headers, header::HOST)
        .or_else(|| Some(head.uri.authority()?.as_str()))?;
    // The URI may have a user and a password before the host.
    let host = host.rsplit_once('@').map_or(host, |(_, host)| host);
    Some(AsText(host[..host.floor_char_boundary(MAX_HOST_BYTES)].into()))
}

pub(super) fn tls_details(session: &rustls::ServerConnection) -> TlsDetails {
    TlsDetails {
        tls_version: iana_name(session.protocol_version()),
        cipher_suite: iana_name(session.negotiated_cipher_suite().map(|suite| suite.suite())),
        client_provided_host_header: None,
    }
}

/// Converts rustls's name of a TLS version or cipher suite to the IANA name.
fn iana_name(item: Option<impl std::fmt::Debug>) -> AsText<Arc<str>> {
    let name = item.map(|item| format!("{item:?}")).unwrap_or_default();
    AsText(name.replace("TLSv1_", "TLSv1.").replace("TLS13_", "TLS_").into())
}
