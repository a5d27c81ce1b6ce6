//! The gRPC front end. It runs the same operations and pipeline as AWS JSON, with protobuf
//! messages.
//!
//! Every operation is unary: one length-prefixed message (a frame) in, one out, and the status in
//! the trailers. This module parses the frames itself, so that a framing error is reported and
//! audited like any other client error.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, Response, header};
use http_body_util::{BodyExt, Full};
use keystead_api::{Error, ErrorCode, Wire, messages};
use keystead_auth::context::RequestContext;
use keystead_auth::credentials::{AuthenticationError, Credentials, ROLE_ARN_METADATA};
use keystead_auth::pipeline::Reply;
use keystead_auth::token_proof;
use keystead_sigv4::Rejection;
use keystead_telemetry::TRACEPARENT_HEADER;
use keystead_types::RequestId;
use tonic::Status;
use tonic::body::Body;

use super::grpc_batch::{self, Batch};
use super::grpc_status::error_to_status;
use super::health::KMS_SERVICE;
use super::request::{ConnectionInfo, HttpRequest, header_text};
use super::response::{add_index_and_leader_headers, reuse};
use super::single_headers::REGION_METADATA;
use super::{Frontend, grpc_sts, serialization_error};

const REGION_HEADER: HeaderName = HeaderName::from_static(REGION_METADATA);
const ENCODING_HEADER: HeaderName = HeaderName::from_static("grpc-encoding");
const TIMEOUT_HEADER: HeaderName = HeaderName::from_static("grpc-timeout");

/// The size of the prefix of each message: a compression flag and the length.
const FRAME_HEADER_LEN: usize = 5;

pub(super) async fn serve(
    front: &Frontend,
    mut request: HttpRequest,
    context: &mut RequestContext,
    info: &ConnectionInfo,
) -> Response<Body> {
    context.credentials = match &info.cert_identity {
        Some(certified) => Credentials::Certificate(certified.clone()),
        None => bearer_credentials(
            &request.received.head.headers,
            context.client.is_secure,
            front.options.accept_access_keys,
        )
        .unwrap_or_else(Credentials::Invalid),
    };
    if let Some(text) = conflict(&context.credentials, &request.received.head.headers) {
        request.body = Err(Error::new(ErrorCode::ValidationException, text));
    }
    let request_id = context.request_id;
    let Reply { result, log_index: index, leader } = invoke(front, &request, context).await;
    let mut response = match result.and_then(|message| frame(&message)) {
        Ok(framed) => ok_response(reuse(&mut request.received.head.headers), framed, request_id),
        Err(error) => {
            // A load balancer routes only a new connection to another node.
            if error.http_status() >= 500 && front.lacks_quorum() {
                info.drain.send();
            }
            error_to_status(&error, Some(request_id)).into_http()
        }
    };
    add_index_and_leader_headers(response.headers_mut(), index, leader);
    response
}

/// Describes metadata that contradicts the call's credentials. To ignore it could give the call more rights
/// than its sender meant it to have.
fn conflict(credentials: &Credentials, headers: &HeaderMap) -> Option<&'static str> {
    const ROLE_HEADER: HeaderName = HeaderName::from_static(ROLE_ARN_METADATA);
    match credentials {
        Credentials::OidcToken { .. } | Credentials::Invalid(_) => None,
        Credentials::Certificate(_) if has_token(headers) => {
            Some("Send either a client certificate or a token in 'authorization', not both.")
        }
        _ if headers.get(ROLE_HEADER).is_some_and(|role| !role.is_empty()) => {
            Some("The metadata 'keystead-role-arn' needs the token of an OIDC provider.")
        }
        _ => None,
    }
}

/// Whether `authorization` has something that a node with client certificates would take as credentials.
fn has_token(headers: &HeaderMap) -> bool {
    let found = bearer_credentials(headers, true, true);
    matches!(found, Ok(Credentials::SessionToken { .. } | Credentials::OidcToken { .. }))
}

/// Reads `authorization: Bearer TOKEN`. The scheme is case-insensitive (RFC 9110, section 11.1).
fn bearer_credentials(
    headers: &HeaderMap,
    is_secure: bool,
    accepts_access_keys: bool,
) -> Result<Credentials, AuthenticationError> {
    // Accept tokens only over TLS: an eavesdropper could reuse them.
    let has_token = is_secure && headers.contains_key(header::AUTHORIZATION);
    if !has_token && !accepts_access_keys {
        return Err(AuthenticationError::unrecognised_client(if is_secure {
            "The call has no credentials. Send the metadata 'authorization: Bearer TOKEN' (`keystead \
            token` prints a token), or use a client certificate."
        } else {
            "gRPC calls need TLS here, with a token or a client certificate."
        }));
    }
    let text = |name| header_text(headers, name);
    let value = text("authorization").ok_or(Rejection::MissingAuthentication)?;
    let bearer = value.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let token = bearer.map(|(_, token)| token.trim()).filter(|token| !token.is_empty());
    let malformed = "The metadata 'authorization' must be 'Bearer TOKEN'.";
    let token = token.ok_or_else(|| AuthenticationError::unrecognised_client(malformed))?;
    Ok(match token.split_once(':').filter(|_| accepts_access_keys) {
        Some((id, secret)) => {
            Credentials::AccessKey { id: id.into(), secret: secret.to_owned().into() }
        }
        None => Credentials::from_token(
            token,
            text(token_proof::GRPC_METADATA_KEY),
            text(ROLE_ARN_METADATA),
        ),
    })
}

pub(super) fn deadline_exceeded() -> Response<Body> {
    Status::deadline_exceeded("The deadline of the call has passed.").into_http()
}

async fn invoke(
    front: &Frontend,
    request: &HttpRequest,
    context: &mut RequestContext,
) -> Reply<Bytes> {
    let (head, body) = (&request.received.head, request.body.clone());
    let Some(default) = front.regions.default() else { return Err(messages::internal()).into() };
    if let Some(method) = method_of(grpc_sts::SERVICE, head.uri.path()) {
        return Box::pin(grpc_sts::invoke(default, context, method, body)).await.into();
    }
    let of_batch =
        method_of(grpc_batch::SERVICE, head.uri.path()).and_then(grpc_batch::operation_of);
    let region = match header_text(&head.headers, REGION_HEADER) {
        None => Ok(default.clone()),
        Some(name) => front.regions.named(name).await.ok_or_else(|| messages::wrong_region(name)),
    };
    let found = || {
        let operation = of_batch.or_else(|| method_of(KMS_SERVICE, head.uri.path()));
        let invoke = front.registry.find(operation.unwrap_or_default())?;
        Ok((invoke, region?, body?))
    };
    match found() {
        Err(error) => Err(Box::pin(default.kms.reject(context, error)).await).into(),
        Ok((invoke, region, body)) if of_batch.is_some() => {
            let traceparent = header_text(&head.headers, TRACEPARENT_HEADER);
            let memory = request.memory.upgrade();
            let batch = Batch { kms: &region.kms, invoke, traceparent, memory: memory.as_deref() };
            Box::pin(batch.run(context, body)).await
        }
        Ok((invoke, region, body)) => invoke(&region.kms, context, Wire::Proto, body).await,
    }
}

/// Returns the method name if `path` belongs to `service`.
fn method_of<'a>(service: &str, path: &'a str) -> Option<&'a str> {
    path.strip_prefix('/')?.strip_prefix(service)?.strip_prefix('/')
}

/// Parses `grpc-timeout`: up to eight digits and a unit.
pub(super) fn parse_timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(TIMEOUT_HEADER)?.to_str().ok()?;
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

/// Returns the message of a request. Rejects compression, because a small request could expand to a
/// large one.
pub(super) fn request_message(
    headers: &HeaderMap,
    body: Result<Bytes, Error>,
) -> Result<Bytes, Error> {
    if headers.get(ENCODING_HEADER).is_some_and(|encoding| encoding != "identity") {
        let text = "Compressed messages are not supported; send them uncompressed.";
        return Err(Error::new(ErrorCode::UnsupportedOperationException, text));
    }
    unframe(body?)
}

/// Extracts the only message of a body, which is a gRPC Length-Prefixed-Message.
fn unframe(mut body: Bytes) -> Result<Bytes, Error> {
    if body.len() < FRAME_HEADER_LEN {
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
    let mut framed = BytesMut::with_capacity(FRAME_HEADER_LEN + message.len());
    framed.put_u8(0);
    framed.put_u32(length);
    framed.put_slice(message);
    Ok(framed.freeze())
}

fn ok_response(mut headers: HeaderMap, framed: Bytes, request_id: RequestId) -> Response<Body> {
    let ok = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
    let body = Full::new(framed).with_trailers(std::future::ready(Some(Ok(ok))));
    let mut response = Response::new(Body::new(body));
    headers.insert(header::CONTENT_TYPE, const { HeaderValue::from_static("application/grpc") });
    if let Ok(mut id) = HeaderValue::from_bytes(request_id.text().as_bytes()) {
        // This keeps a value that never recurs out of the table of HPACK.
        id.set_sensitive(true);
        headers.insert(const { HeaderName::from_static("x-amzn-requestid") }, id);
    }
    *response.headers_mut() = headers;
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_grpc_timeout_header() {
        let read = |text: &str| {
            parse_timeout(&HeaderMap::from_iter([(TIMEOUT_HEADER, text.parse().unwrap())]))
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
