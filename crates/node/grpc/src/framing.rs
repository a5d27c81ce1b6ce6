//! Reads and writes what gRPC adds to HTTP: frames, deadlines and trailers.
//!
//! Every operation is unary: one length-prefixed message (a frame) in, one out, and the status in
//! the trailers. This module parses the frames itself, so that a framing error is reported and
//! audited like any other client error.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, Response, header};
use http_body_util::{BodyExt, Full};
use keystead_api::{Error, ErrorCode, messages};
use keystead_auth::request_body::serialization_error;
use keystead_types::RequestId;
use tonic::Status;
use tonic::body::Body;

const ENCODING_HEADER: HeaderName = HeaderName::from_static("grpc-encoding");
const TIMEOUT_HEADER: HeaderName = HeaderName::from_static("grpc-timeout");

/// The size of the prefix of each message: a compression flag and the length.
const FRAME_HEADER_LEN: usize = 5;

pub fn deadline_exceeded() -> Response<Body> {
    Status::deadline_exceeded("The deadline of the call has passed.").into_http()
}

/// Parses `grpc-timeout`: up to eight digits and a unit.
pub fn parse_timeout(headers: &HeaderMap) -> Option<Duration> {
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
pub fn request_message(headers: &HeaderMap, body: Result<Bytes, Error>) -> Result<Bytes, Error> {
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

pub fn frame(message: &Bytes) -> Result<Bytes, Error> {
    let length = u32::try_from(message.len()).map_err(|_| messages::internal())?;
    let mut framed = BytesMut::with_capacity(FRAME_HEADER_LEN + message.len());
    framed.put_u8(0);
    framed.put_u32(length);
    framed.put_slice(message);
    Ok(framed.freeze())
}

/// Returns the response with a framed message. `headers` is an empty map that is reused.
pub fn ok_response(mut headers: HeaderMap, framed: Bytes, request_id: RequestId) -> Response<Body> {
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
