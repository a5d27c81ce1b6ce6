//! Smithy RPC v2 CBOR, for all services of AWS JSON. The path names the operation, as
//! `/service/SERVICE/operation/OPERATION`.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use keystead_api::cbor::{self, Schema};
use keystead_api::{Error, ErrorCode, Wire, messages};
use keystead_auth::context::RequestContext;
use keystead_auth::credentials::Credentials;
use keystead_auth::pipeline::Reply;
use keystead_auth::request_body::serialization_error;
use keystead_sigv4::header_text;
use keystead_sigv4::scoped_region;
use keystead_types::RequestId;
use serde_json::Value;
use tonic::body::Body;

use super::Frontend;
use super::json::{SmallService, TARGET_PREFIX};
use super::request::HttpRequest;
use super::response::{add_common_headers, add_index_and_leader_headers, with_headers};
use super::routes::CBOR_PATH_PREFIX;

const PROTOCOL_HEADER: &str = "smithy-protocol";
const PROTOCOL: &str = "rpc-v2-cbor";

pub(super) async fn serve(
    front: &Frontend,
    HttpRequest { received, body, .. }: HttpRequest,
    context: &mut RequestContext,
) -> Response<Body> {
    let (request_id, headers) = (Some(context.request_id), &received.head.headers);
    let Some(region) = front.regions.signed_or_default(|| scoped_region(headers)).await else {
        return error_response(&messages::internal(), request_id);
    };
    context.wire = Wire::Cbor;
    let body = check_headers(headers).and(body);
    let target = target_of_path(received.head.uri.path()).unwrap_or_default();
    if let (Some((service, operation)), Ok(body)) = (SmallService::of_target(&target), &body) {
        context.credentials = Credentials::Signature(received);
        let reply = Box::pin(service.invoke((front, &region), context, operation, body.clone()));
        let schema = match service {
            SmallService::CloudTrail => keystead_cloudtrail::output_schema(operation),
            _ => Schema::UNKNOWN,
        };
        return match reply.await.map(|json| cbor::from_json(&json, schema)) {
            Ok(Ok(body)) => response(200, body, request_id),
            Ok(Err(_)) => error_response(&messages::internal(), request_id),
            Err(fault) => {
                let body = error_body(&fault.to_aws_json(), Some(service));
                response(fault.http_status, body.unwrap_or_default(), request_id)
            }
        };
    }
    let operation = target.strip_prefix(TARGET_PREFIX).unwrap_or_default();
    if let ("ReplicateKey", Ok(body)) = (operation, &body) {
        front.regions.start_replica_region(Wire::Cbor, body).await;
    }
    let found = body.and_then(|body| Ok((front.registry.find(operation)?, body)));
    let Reply { result, log_index, leader } = match found {
        Err(error) => Err(Box::pin(region.kms.reject(context, error)).await).into(),
        Ok((invoke, body)) => {
            context.credentials = Credentials::Signature(received);
            invoke(&region.kms, context, Wire::Cbor, body).await
        }
    };
    let mut response = match result {
        Ok(body) => response(200, body, request_id),
        Err(error) => error_response(&error, request_id),
    };
    add_index_and_leader_headers(response.headers_mut(), log_index, leader);
    response
}

fn check_headers(headers: &HeaderMap) -> Result<(), Error> {
    if header_text(headers, PROTOCOL_HEADER) != Some(PROTOCOL) {
        return Err(serialization_error("The header 'smithy-protocol' must be 'rpc-v2-cbor'."));
    }
    // A proxy might have checked the operation in the header, while the path names another.
    if headers.contains_key("x-amz-target") || headers.contains_key("x-amzn-target") {
        return Err(serialization_error(
            "A request in CBOR must have neither 'x-amz-target' nor 'x-amzn-target'.",
        ));
    }
    Ok(())
}

/// Returns the `x-amz-target` of the same call in JSON. The service's namespace may precede its name.
fn target_of_path(path: &str) -> Option<String> {
    let (service, operation) = path.strip_prefix(CBOR_PATH_PREFIX)?.split_once("/operation/")?;
    let name = service.rsplit('.').next()?;
    let is_plain = !service.contains('/') && !operation.contains(['/', '.']);
    is_plain.then(|| format!("{name}.{operation}"))
}

pub(super) fn error_response(error: &Error, request_id: Option<RequestId>) -> Response<Body> {
    let body = error_body(&error.to_aws_json(), None);
    response(error.http_status(), body.unwrap_or_default(), request_id)
}

/// Translates an error of a small service, or else of KMS.
fn error_body(json: &[u8], service: Option<SmallService>) -> Option<Bytes> {
    let mut error: Value = serde_json::from_slice(json).ok()?;
    let namespace = match service {
        None => "com.amazonaws.kms",
        Some(SmallService::CloudTrail) => "com.amazonaws.cloudtrail",
        Some(SmallService::Tagging) => "com.amazonaws.resourcegroupstaggingapi",
        Some(SmallService::Review | SmallService::StoredKeys | SmallService::Credentials) => {
            "keystead"
        }
    };
    // Errors outside the models stay bare, because SDKs decide about retries by their exact names.
    let code = error["__type"].as_str()?.to_owned();
    if !ErrorCode::outside_the_model().any(|common| common.as_str() == code) {
        error["__type"] = format!("{namespace}#{code}").into();
    }
    // The models of CloudTrail and the tagging API spell the member with a capital.
    if service.is_some() {
        error["Message"] = error["message"].clone();
    }
    cbor::from_json(error.to_string().as_bytes(), Schema::UNKNOWN).ok()
}

fn response(status: u16, body: Bytes, request_id: Option<RequestId>) -> Response<Body> {
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut headers = HeaderMap::new();
    headers.insert(PROTOCOL_HEADER, HeaderValue::from_static(PROTOCOL));
    if !body.is_empty() {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/cbor"));
    }
    let mut response = with_headers(status, headers, body);
    add_common_headers(&mut response, request_id);
    response
}
