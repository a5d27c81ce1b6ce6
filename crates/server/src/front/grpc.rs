//! The gRPC front end. It runs the same operations and pipeline as AWS JSON, with protobuf
//! messages.
//!
//! Every operation is unary: one frame in, one frame out, and the status in the trailers. This
//! module parses the frames itself, so that a framing error is reported and audited like any other
//! client error. tonic serves reflection and health.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderValue, Response, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use keystead_access::request::{Authentication, TlsConnection, WireRequest};
use keystead_api::{Error, ErrorCode, Wire, messages};
use keystead_kms::handle::{KmsRequest, Reply};
use keystead_net::body;
use keystead_net::listener::CLIENT_WINDOW;
use keystead_net::proxies::Client;
use keystead_region::throttle::Connection;
use keystead_types::RequestId;
use tonic::body::Body;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::service::Routes;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};
use tower::ServiceExt;

use super::{
    Front, add_state_headers, body_error, grpc_sts, health, is_grpc, refuse, serialization_error,
};
use crate::front::health::SERVICE;
use crate::readiness::Readiness;

/// The path prefixes of the standard gRPC services.
const HEALTH: &str = "/grpc.health.";
const REFLECTION: &str = "/grpc.reflection.";

/// The maximum size of a health or reflection request, which names a service, symbol or file.
const MAX_STANDARD_REQUEST_BYTES: usize = 4096;

/// The memory that a stalled reflection call can hold: its requests and a few descriptors.
const REFLECTION_BYTES: usize = 2 * CLIENT_WINDOW as usize;

/// The descriptors of all served services.
const DESCRIPTORS: [&[u8]; 6] = [
    keystead_api::FILE_DESCRIPTOR_SET,
    keystead_api::STS_FILE_DESCRIPTOR_SET,
    tonic_health::pb::FILE_DESCRIPTOR_SET,
    // For the error details.
    tonic_types::pb::FILE_DESCRIPTOR_SET,
    tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
    tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
];

/// `ErrorInfo.domain` of every error.
const ERROR_DOMAIN: &str = "keystead";

/// The metadata key that selects the Region if the node serves several.
const REGION: &str = "keystead-region";

const ENCODING: &str = "grpc-encoding";
/// The header that lists the accepted encodings.
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";
const TIMEOUT: &str = "grpc-timeout";

/// The maximum size of an error message. It is sent in headers twice, percent-encoded and in
/// base64, and clients accept 16 KiB of headers by default.
const MAX_ERROR_MESSAGE_BYTES: usize = 2400;

/// The size of the prefix of each message: a compression flag and the length.
const FRAME_HEADER: usize = 5;

/// The reflection and health services. Built on first use, because reflection would delay startup.
pub(super) struct StandardServices {
    readiness: Arc<Readiness>,
    routes: OnceLock<Routes>,
}

impl StandardServices {
    pub(super) fn new(readiness: Arc<Readiness>) -> Self {
        Self { readiness, routes: OnceLock::new() }
    }

    /// Handles a call for which [`is_standard_service`] returns `true`.
    pub(super) async fn serve(&self, request: http::Request<Incoming>) -> Response<Body> {
        let is_reflection = request.uri().path().starts_with(REFLECTION);
        let bytes = if is_reflection { REFLECTION_BYTES } else { MAX_STANDARD_REQUEST_BYTES };
        if let Err(error) = body::reserve_stream(&request, bytes) {
            return status(&body_error(error), None).into_http();
        }
        let routes = self.routes.get_or_init(|| self.build()).clone();
        routes.oneshot(request.map(Body::new)).await.unwrap_or_else(|never| match never {})
    }

    fn build(&self) -> Routes {
        let health = health::service(self.readiness.clone());
        let routes = Routes::new(health.max_decoding_message_size(MAX_STANDARD_REQUEST_BYTES));
        let reflection = || {
            let builder = tonic_reflection::server::Builder::configure();
            DESCRIPTORS.into_iter().fold(builder, |builder, descriptors| {
                builder.register_encoded_file_descriptor_set(descriptors)
            })
        };
        match (reflection().build_v1(), reflection().build_v1alpha()) {
            (Ok(current), Ok(older)) => routes
                .add_service(current.max_decoding_message_size(MAX_STANDARD_REQUEST_BYTES))
                .add_service(older.max_decoding_message_size(MAX_STANDARD_REQUEST_BYTES))
                .prepare(),
            (Err(error), _) | (_, Err(error)) => {
                tracing::error!(%error, "gRPC reflection is not available");
                routes.prepare()
            }
        }
    }
}

/// Returns whether a request is for health or reflection, which read their own bodies.
pub(super) fn is_standard_service(request: &http::Request<Incoming>) -> bool {
    let path = request.uri().path();
    is_grpc(request.headers()) && (path.starts_with(HEALTH) || path.starts_with(REFLECTION))
}

pub(super) async fn serve(
    front: &Front,
    request: http::Request<Incoming>,
    body: Result<Bytes, Error>,
    source: Client,
    (connection, tls): (Arc<Connection>, Option<TlsConnection>),
) -> Response<Body> {
    // Accept tokens only over TLS: an eavesdropper could reuse them.
    let is_secure = source.secure.unwrap_or(tls.is_some());
    let has_token = is_secure && request.headers().contains_key(header::AUTHORIZATION);
    let method = method_of(grpc_sts::SERVICE, request.uri().path());
    let authentication = match &tls {
        Some(TlsConnection { certified: Some(_), .. }) => Authentication::Certificate,
        _ if front.options.bearer_tokens => Authentication::AccessKeyOrToken,
        _ if has_token || method.is_some_and(grpc_sts::allows_anonymous) => Authentication::Token,
        _ => Authentication::Missing { is_secure },
    };
    let (parts, _) = request.into_parts();
    let message = refuse_compression(&parts.headers).and(body).and_then(unframe);
    let request = match WireRequest::new(parts, message, source, (connection, tls)) {
        Ok(request) => request.with_authentication(authentication),
        Err(error) => return status(&error, None).into_http(),
    };
    respond(answer(front, request).await)
}

/// Returns the response for a call whose deadline has passed.
pub(super) fn deadline_exceeded() -> Response<Body> {
    Status::deadline_exceeded("The deadline of the call has passed.").into_http()
}

async fn answer(front: &Front, mut request: WireRequest) -> Reply {
    if let Some(method) = method_of(grpc_sts::SERVICE, request.uri.path()).map(str::to_owned) {
        let request_id = request.request_id;
        let result = grpc_sts::serve(front, request, &method).await;
        return Reply { result, index: None, leader: None, request_id };
    }
    let Some(default) = front.default_region() else {
        return Reply::early_error(messages::internal(), request.request_id);
    };
    let body_error = request.body_error.take();
    let found = || {
        let method = method_of(SERVICE, request.uri.path()).unwrap_or_default();
        let (operation, handler) = front.registry.find(method)?;
        let region = match request.header(REGION) {
            None => default,
            Some(name) => front.region(name).ok_or_else(|| messages::other_region(name))?,
        };
        body_error.map_or_else(|| Ok((operation, handler, region.clone())), Err)
    };
    match found() {
        Err(error) => refuse(front, &request, default.name(), error).await,
        Ok((operation, handler, region)) => {
            let audit = front.audit.clone();
            let kms_request = KmsRequest { region, audit, request, wire: Wire::Proto, operation };
            handler(kms_request).await
        }
    }
}

/// Returns the method name if `path` belongs to `service`.
fn method_of<'a>(service: &str, path: &'a str) -> Option<&'a str> {
    path.strip_prefix('/')?.strip_prefix(service)?.strip_prefix('/')
}

/// Parses `grpc-timeout`: up to eight digits and a unit.
pub(super) fn deadline(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(TIMEOUT)?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let amount: u64 = digits.parse().ok().filter(|_| digits.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(amount * 3600),
        "M" => Duration::from_secs(amount * 60),
        "S" => Duration::from_secs(amount),
        "m" => Duration::from_millis(amount),
        "u" => Duration::from_micros(amount),
        "n" => Duration::from_nanos(amount),
        _ => return None,
    })
}

/// Rejects compressed requests, because a small one could expand to a large one.
fn refuse_compression(headers: &HeaderMap) -> Result<(), Error> {
    match headers.get(ENCODING) {
        Some(encoding) if encoding != "identity" => {
            let text = "Compressed messages are not supported; send them uncompressed.";
            Err(Error::new(ErrorCode::UnsupportedOperationException, text))
        }
        _ => Ok(()),
    }
}

/// Extracts the only message of a body, which is a gRPC Length-Prefixed-Message.
fn unframe(mut body: Bytes) -> Result<Bytes, Error> {
    if body.len() < FRAME_HEADER {
        return Err(serialization_error("The request holds no message."));
    }
    if body.get_u8() != 0 {
        return Err(serialization_error("Compressed messages are not supported."));
    }
    match usize::try_from(body.get_u32()) {
        Ok(length) if length == body.len() => Ok(body),
        _ => Err(serialization_error("The request is not one whole message.")),
    }
}

fn frame(message: &Bytes) -> Result<Bytes, Error> {
    let length = u32::try_from(message.len()).map_err(|_| messages::internal())?;
    let mut framed = BytesMut::with_capacity(FRAME_HEADER + message.len());
    framed.put_u8(0);
    framed.put_u32(length);
    framed.put_slice(message);
    Ok(framed.freeze())
}

fn respond(reply: Reply) -> Response<Body> {
    let Reply { result, index, leader, request_id } = reply;
    let mut response = match result.and_then(|message| frame(&message)) {
        Ok(framed) => message(framed, request_id),
        Err(error) => status(&error, Some(request_id)).into_http(),
    };
    add_state_headers(response.headers_mut(), index, leader.as_deref());
    response
}

fn message(framed: Bytes, request_id: RequestId) -> Response<Body> {
    let ok = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
    let body = Full::new(framed).with_trailers(std::future::ready(Some(Ok(ok))));
    let mut response = Response::new(Body::new(body));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    if let Ok(id) = HeaderValue::from_str(&request_id.to_string()) {
        headers.insert("x-amzn-requestid", id);
    }
    response
}

/// Converts an error to a status with `google.rpc.ErrorInfo`, whose reason is the AWS error code.
pub(super) fn status(error: &Error, request_id: Option<RequestId>) -> Status {
    let id = request_id.map(|id| id.to_string()).unwrap_or_default();
    let metadata = std::collections::HashMap::from([("request_id".to_owned(), id.clone())]);
    let details = ErrorDetails::with_error_info(error.code().as_str(), ERROR_DOMAIN, metadata);
    let text = &*with_proto_field_names(error.cause());
    let text = &text[..text.floor_char_boundary(MAX_ERROR_MESSAGE_BYTES)];
    let mut status = Status::with_error_details(Code::from(error.grpc_code()), text, details);
    insert_metadata(status.metadata_mut(), "x-amzn-requestid", &id);
    insert_metadata(status.metadata_mut(), ACCEPT_ENCODING, "identity");
    status
}

/// Rewrites the field names in a validation message to protobuf style: `keyId` becomes `key_id`.
fn with_proto_field_names(text: &str) -> String {
    let mut parts = text.split(" at '");
    let mut named = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        named.push_str(" at '");
        let (path, rest) = part.split_at(part.find("' failed").unwrap_or_default());
        for character in path.chars() {
            if character.is_ascii_uppercase() {
                named.push('_');
            }
            named.push(character.to_ascii_lowercase());
        }
        named.push_str(rest);
    }
    named
}

fn insert_metadata(metadata: &mut MetadataMap, name: &'static str, value: &str) {
    if let Ok(value) = MetadataValue::try_from(value) {
        metadata.insert(name, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validation_errors_use_protobuf_field_names() {
        let text = "2 errors: Value null at 'keyId' failed; Value 'A at 'B' at 'tags.1.member.tagKey' failed";
        let named = "2 errors: Value null at 'key_id' failed; Value 'A at 'B' at 'tags.1.member.tag_key' failed";
        assert_eq!(with_proto_field_names(text), named);
        assert_eq!(with_proto_field_names("Arrived at 'B'."), "Arrived at 'B'.");
    }

    #[test]
    fn parses_the_grpc_timeout_header() {
        let read = |text: &str| {
            deadline(&HeaderMap::from_iter([(TIMEOUT.parse().unwrap(), text.parse().unwrap())]))
        };
        for (text, seconds) in [("1S", 1.0), ("2M", 120.0), ("1H", 3600.0), ("250m", 0.25)] {
            assert_eq!(read(text), Some(Duration::from_secs_f64(seconds)), "{text}");
        }
        for text in ["", "S", "1", "-1S", "123456789S", "1s"] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn body_must_be_exactly_one_uncompressed_frame() {
        let message = Bytes::from_static(b"message");
        assert_eq!(unframe(frame(&message).unwrap()).unwrap(), message);
        assert_eq!(unframe(frame(&Bytes::new()).unwrap()).unwrap(), "");
        for body in [
            &b""[..],
            b"\0\0\0\0",
            b"\x01\0\0\0\x01x",
            b"\0\0\0\0\x02x",
            b"\0\0\0\0\x01xy",
            b"\0\xff\xff\xff\xffx",
        ] {
            assert!(unframe(Bytes::copy_from_slice(body)).is_err(), "{body:?}");
        }
    }
}
