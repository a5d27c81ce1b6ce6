//! Errors in the form of gRPC.

use keystead_api::Error;
use keystead_types::RequestId;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// `ErrorInfo.domain` of every error.
const ERROR_DOMAIN: &str = "keystead";

const ACCEPT_ENCODING_HEADER: &str = "grpc-accept-encoding";

/// The maximum size of an error message. The response headers carry the message twice (once
/// percent-encoded, once in base64), and clients accept only 16 KiB of headers by default.
const MAX_ERROR_MESSAGE_BYTES: usize = 2400;

/// Converts an error to a status with `google.rpc.ErrorInfo`, whose reason is the AWS error code.
pub fn error_to_status(error: &Error, request_id: Option<RequestId>) -> Status {
    let id = request_id.map(|id| id.to_string()).unwrap_or_default();
    let metadata = std::collections::HashMap::from([("request_id".to_owned(), id.clone())]);
    let details = ErrorDetails::with_error_info(error.code().as_str(), ERROR_DOMAIN, metadata);
    let text = error_message(error);
    let mut status = Status::with_error_details(Code::from(error.grpc_code()), text, details);
    insert_metadata(status.metadata_mut(), "x-amzn-requestid", &id);
    insert_metadata(status.metadata_mut(), ACCEPT_ENCODING_HEADER, "identity");
    status
}

pub(crate) fn error_message(error: &Error) -> String {
    let mut text = with_proto_field_names(error.message_or_fallback());
    text.truncate(text.floor_char_boundary(MAX_ERROR_MESSAGE_BYTES));
    text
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
}
