//! Decodes request parameters and encodes responses of the query protocol.

use serde_json::json;

use super::form::FormNode;
use super::{Fault, FaultCode, Params};
use crate::Message;
use crate::value::{read_object, validate, write_xml_elements};
use crate::violations::Violations;
use crate::wire::Wire;
use crate::xml::{Xml, success_response};

/// Decodes and validates a message. Ignores parameters that are not members of the message, such as
/// `Action` and `Version`.
///
/// # Errors
/// `MalformedInput` if a value has the wrong type or a list's items are not numbered from 1.
/// `ValidationError` with every violated constraint.
pub fn decode<M: Message>(params: &Params) -> Result<M, Fault> {
    // Use the rules of AWS JSON, because forms also carry enum values as strings.
    let mut violations = Violations::new(Wire::AwsJson);
    let message: M = match read_object(FormNode::root(params), &mut violations) {
        Ok(message) => message,
        Err(malformed) => {
            let text = violations.into_decode_message_or(malformed.0);
            return Err(Fault::new(FaultCode::MalformedInput, text));
        }
    };
    check_constraints(&message, violations).map(|()| message)
}

/// Validates a message that did not come from [`decode`], which validates by itself.
///
/// # Errors
/// `ValidationError` with every violated constraint.
pub fn validate_message<M: Message>(message: &M) -> Result<(), Fault> {
    check_constraints(message, Violations::new(Wire::AwsJson))
}

fn check_constraints<M: Message>(message: &M, mut violations: Violations) -> Result<(), Fault> {
    validate(message, &mut violations);
    match violations.into_text() {
        Some(text) => Err(Fault::new(FaultCode::ValidationError, text)),
        None => Ok(()),
    }
}

/// Responses without members that still need an `<{Action}Result>` element: AWS clients expect it.
pub const EMPTY_RESULT_RESPONSES: [&str; 1] = ["UpdateRoleResponse"];

/// Encodes a response as XML: `<{action}Response>` with the request id and `<{action}Result>`.
/// Omits unset members. Omits the result if `M` has no members, except [`EMPTY_RESULT_RESPONSES`].
pub fn encode<M: Message>(action: &str, namespace: &str, request_id: &str, message: &M) -> String {
    let write = |xml: &mut Xml| write_xml_elements(message, xml);
    success_response(action, namespace, request_id, has_result_element::<M>().then_some(write))
}

fn has_result_element<M: Message>() -> bool {
    let shape = M::shape();
    !shape.members.is_empty() || EMPTY_RESULT_RESPONSES.contains(&shape.name)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseFormat {
    /// XML, which AWS's SDKs read.
    Xml,
    /// JSON with the elements of the XML format, for `Accept: application/json`.
    Json,
}

impl ResponseFormat {
    /// Encodes the response to `action`, with the structure that [`encode`] describes.
    pub fn encode_reply<M: Message>(
        self,
        action: &str,
        namespace: &str,
        request_id: &str,
        message: &M,
    ) -> String {
        if self == Self::Xml {
            return encode(action, namespace, request_id, message);
        }
        let mut reply = serde_json::Map::new();
        if has_result_element::<M>() {
            let result = serde_json::to_value(message).unwrap_or_default();
            reply.insert(format!("{action}Result"), result);
        }
        reply.insert("ResponseMetadata".into(), json!({ "RequestId": request_id }));
        json!({ format!("{action}Response"): reply }).to_string()
    }

    /// Encodes the response of a list action whose list, named `member`, is empty.
    pub fn encode_empty_list(
        self,
        action: &str,
        namespace: &str,
        request_id: &str,
        member: &'static str,
    ) -> String {
        match self {
            Self::Xml => {
                let result = |xml: &mut Xml| {
                    xml.text_element(member, "");
                    xml.text_element("IsTruncated", "false");
                };
                success_response(action, namespace, request_id, Some(result))
            }
            Self::Json => {
                let result = json!({ member: [], "IsTruncated": false });
                let metadata = json!({ "RequestId": request_id });
                let reply =
                    json!({ format!("{action}Result"): result, "ResponseMetadata": metadata });
                json!({ format!("{action}Response"): reply }).to_string()
            }
        }
    }

    pub fn encode_fault(self, fault: &Fault, namespace: &str, request_id: &str) -> String {
        match self {
            Self::Xml => fault.to_xml(namespace, request_id),
            Self::Json => {
                let sender = if fault.is_client_error() { "Sender" } else { "Receiver" };
                let (code, message) = (fault.code().as_str(), fault.message());
                let error = json!({ "Type": sender, "Code": code, "Message": message });
                json!({ "Error": error, "RequestId": request_id }).to_string()
            }
        }
    }

    pub fn content_type(self) -> &'static str {
        match self {
            Self::Xml => "text/xml",
            Self::Json => "application/json",
        }
    }
}
