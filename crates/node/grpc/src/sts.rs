//! STS over gRPC. Converts each protobuf request to the form parameters of AWS's query protocol,
//! runs the ordinary STS handler, and converts the handler's JSON response to protobuf.

use bytes::Bytes;
use keystead_api::query::{Fault, FaultCode, Params, ResponseFormat};
use keystead_api::{Error, ErrorCode, Message, Wire, messages, sts};
use keystead_auth::context::RequestContext;
use keystead_iam::service::STS;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use serde_json::Value;

use crate::host::Services;

pub(crate) const SERVICE: &str = "keystead.sts.v1.SecurityTokenService";

/// The maximum number of fields in a request, the same as for form parameters. The limit is needed
/// because conversion precedes authentication and turns a few bytes per field into hundreds.
const MAX_FIELDS: usize = 1000;

/// An operation's name, and the conversions of its request and its response.
type Operation = (&'static str, fn(&[u8]) -> Result<Params, Error>, fn(&Value) -> Option<Bytes>);

const OPERATIONS: &[Operation] = &[
    operation::<sts::AssumeRoleRequest, sts::AssumeRoleResponse>("AssumeRole"),
    operation::<sts::AssumeRoleWithWebIdentityRequest, sts::AssumeRoleWithWebIdentityResponse>(
        "AssumeRoleWithWebIdentity",
    ),
    operation::<sts::DecodeAuthorizationMessageRequest, sts::DecodeAuthorizationMessageResponse>(
        "DecodeAuthorizationMessage",
    ),
    operation::<sts::GetAccessKeyInfoRequest, sts::GetAccessKeyInfoResponse>("GetAccessKeyInfo"),
    operation::<sts::GetCallerIdentityRequest, sts::GetCallerIdentityResponse>("GetCallerIdentity"),
    operation::<sts::GetFederationTokenRequest, sts::GetFederationTokenResponse>(
        "GetFederationToken",
    ),
    operation::<sts::GetForwardAccessTokenRequest, sts::GetForwardAccessTokenResponse>(
        "GetForwardAccessToken",
    ),
    operation::<sts::GetSessionTokenRequest, sts::GetSessionTokenResponse>("GetSessionToken"),
];

const fn operation<I: Message, O: Message>(name: &'static str) -> Operation {
    (name, request_to_params::<I>, result_to_protobuf::<O>)
}

/// Executes one call, whose protobuf message is `body`.
pub(crate) async fn invoke(
    region: &impl Services,
    context: &RequestContext,
    method: &str,
    body: Result<Bytes, Error>,
) -> Result<Bytes, Error> {
    let found = OPERATIONS.iter().find(|(name, ..)| *name == method);
    let (name, form, reply) = *found.ok_or_else(messages::unknown_operation)?;
    let form = body.and_then(|body| form(&body)).map_err(Fault::from).map(|mut form| {
        form.set("Action", name);
        form
    });
    let result =
        STS.invoke(region.server(), region.audit(), context, form, ResponseFormat::Json).await;
    let text = result.map_err(|fault| fault_to_api_error(&fault))?;
    let result = serde_json::from_str::<Value>(&text).ok();
    let result = result
        .and_then(|answer| reply(&answer[format!("{name}Response")][format!("{name}Result")]));
    result.ok_or_else(messages::internal)
}

/// Converts a protobuf request to the equivalent form parameters.
fn request_to_params<M: Message>(body: &[u8]) -> Result<Params, Error> {
    if has_too_many_fields(body) {
        let text = format!("The request has more than {MAX_FIELDS} fields and list items.");
        return Err(Error::new(ErrorCode::ValidationException, text));
    }
    let message = M::decode(body).map_err(|_| {
        Error::new(ErrorCode::SerializationException, "The request body is not a valid message.")
    })?;
    let mut form = Params::default();
    flatten_into_params(&mut form, "", &serde_json::to_value(&message).unwrap_or_default());
    Ok(form)
}

/// Whether `body` has more than `MAX_FIELDS` top-level fields, where each list item is a field.
/// Counting the top level suffices, because nested STS structures have no lists.
fn has_too_many_fields(mut body: &[u8]) -> bool {
    let mut fields = std::iter::from_fn(|| {
        let (tag, kind) = decode_key(&mut body).ok()?;
        skip_field(kind, tag, &mut body, DecodeContext::default()).ok()
    });
    fields.nth(MAX_FIELDS).is_some()
}

/// Adds `value` to `form`, with one parameter per leaf, named like `Tags.member.1.Key`.
fn flatten_into_params(form: &mut Params, name: &str, value: &Value) {
    let below =
        |part: &str| if name.is_empty() { part.to_owned() } else { format!("{name}.{part}") };
    match value {
        Value::Object(members) => {
            members.iter().for_each(|(part, value)| flatten_into_params(form, &below(part), value));
        }
        Value::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                flatten_into_params(form, &below(&format!("member.{}", at + 1)), item);
            }
        }
        Value::Null => {}
        Value::String(text) => form.set(name, text),
        other => form.set(name, &other.to_string()),
    }
}

fn result_to_protobuf<M: Message>(result: &Value) -> Option<Bytes> {
    let text = if result.is_null() { "{}".to_owned() } else { result.to_string() };
    let message: M = keystead_api::decode(Wire::AwsJson, text.as_bytes()).ok()?;
    Some(keystead_api::encode(Wire::Proto, &message))
}

fn fault_to_api_error(fault: &Fault) -> Error {
    let code = match fault.code() {
        FaultCode::AccessDenied => ErrorCode::AccessDeniedException,
        FaultCode::ExpiredToken | FaultCode::ExpiredTokenException => {
            ErrorCode::ExpiredTokenException
        }
        FaultCode::InvalidClientTokenId | FaultCode::InvalidIdentityToken => {
            ErrorCode::UnrecognizedClientException
        }
        FaultCode::MissingAuthenticationToken => ErrorCode::MissingAuthenticationTokenException,
        FaultCode::IDPCommunicationError => ErrorCode::DependencyTimeoutException,
        FaultCode::MalformedPolicyDocument => ErrorCode::MalformedPolicyDocumentException,
        FaultCode::ServiceUnavailable => ErrorCode::ServiceUnavailableException,
        FaultCode::Throttling => ErrorCode::ThrottlingException,
        FaultCode::UnsupportedOperation => ErrorCode::UnsupportedOperationException,
        _ if fault.is_client_error() => ErrorCode::ValidationException,
        _ => ErrorCode::KMSInternalException,
    };
    Error::new(code, fault.message().to_owned())
}
