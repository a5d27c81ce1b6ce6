//! Decodes request bodies and encodes response bodies.

use crate::{Message, Wire};
use bytes::Bytes;

use crate::cbor::{self, Schema};
use crate::error::{Error, ErrorCode};
use crate::shape::Kind;
use crate::value::{self, normalise, read_object};
use crate::violations::Violations;

/// The limit for a request body. The largest valid requests are smaller: a policy of 128 KiB with
/// tags, or an attestation document of 256 KiB in base64.
pub const MAX_REQUEST_KIB: usize = 1024;

/// Enough for the response of a symmetric operation on a data key.
const USUAL_JSON_BYTES: usize = 512;

/// Decodes and validates a message. In JSON, an empty body means `{}`, a `null` field counts as
/// absent, and unknown fields are ignored.
///
/// # Errors
/// `SerializationException` if the body is malformed, has a value of the wrong type, or repeats a
/// field or map key. Otherwise `ValidationException`, which lists the violated constraints.
pub fn decode<M: Message>(wire: Wire, body: &[u8]) -> Result<M, Error> {
    decode_adjusted(wire, body, &mut |_| {})
}

/// Like [`decode`], but `adjust` may change the message before it is validated.
pub fn decode_adjusted<M: Message>(
    wire: Wire,
    body: &[u8],
    adjust: &mut dyn FnMut(&mut M),
) -> Result<M, Error> {
    let mut violations = Violations::new(wire);
    let mut message = match wire {
        Wire::AwsJson if body.is_empty() => M::default(),
        Wire::AwsJson => {
            let mut json = serde_json::Deserializer::from_slice(body);
            let read = read_object(&mut json, &mut violations)
                .and_then(|message| json.end().map(|()| message));
            match read {
                Ok(message) => message,
                Err(error) => return Err(decode_error(&error, violations)),
            }
        }
        Wire::Cbor => {
            let json = cbor::to_json(body, Schema::Of(Kind::Structure(M::shape)), MAX_REQUEST_KIB)?;
            return decode_adjusted(Wire::AwsJson, &json, adjust);
        }
        Wire::Proto => {
            let text = "The request body is not a valid message.";
            let malformed = |_| Error::new(ErrorCode::SerializationException, text);
            let mut message = M::decode(body).map_err(malformed)?;
            adjust(&mut message);
            return validate(message);
        }
    };
    adjust(&mut message);
    value::validate(&message, &mut violations);
    violations.finish().map(|()| message)
}

/// Reads a response for a client. It checks only the types, because AWS or a later release may
/// answer with more than this release's constraints allow. An unknown value of an enumeration reads
/// as `Unspecified`.
pub fn decode_response<M: Message>(json: &serde_json::Value) -> Result<M, Error> {
    if json.is_null() {
        return Ok(M::default());
    }
    let mut violations = Violations::new(Wire::AwsJson);
    read_object(json, &mut violations).map_err(|_| {
        Error::new(ErrorCode::SerializationException, violations.into_decode_message())
    })
}

/// Validates a message that was built in memory, as if it had arrived as protobuf.
pub fn validate<M: Message>(mut message: M) -> Result<M, Error> {
    let mut violations = Violations::new(Wire::Proto);
    normalise(&mut message);
    value::validate(&message, &mut violations);
    violations.finish().map(|()| message)
}

/// Encodes a message. In JSON, fields that are not set are left out.
pub fn encode<M: Message>(wire: Wire, message: &M) -> Bytes {
    match wire {
        Wire::AwsJson => {
            let mut json = Vec::with_capacity(USUAL_JSON_BYTES);
            value::push_object(message, &mut json);
            debug_assert!(serde_json::to_vec(message).is_ok_and(|reference| reference == json));
            json.into()
        }
        Wire::Cbor => {
            cbor::from_json(&encode(Wire::AwsJson, message), Schema::Of(Kind::Structure(M::shape)))
                .expect("invariant: the JSON of a message fits its shape")
        }
        Wire::Proto => message.encode_to_vec().into(),
    }
}

/// Returns the error for a body that cannot be decoded, without quoting the body.
fn decode_error(error: &serde_json::Error, violations: Violations) -> Error {
    if let Some(too_many) = violations.item_limit_error() {
        return too_many;
    }
    let text = if error.is_data() {
        violations.into_decode_message()
    } else {
        let (line, column) = (error.line(), error.column());
        format!("The request body is not valid JSON: line {line}, column {column}.")
    };
    Error::new(ErrorCode::SerializationException, text)
}
