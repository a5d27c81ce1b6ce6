//! AWS JSON 1.1: `x-amz-target` names the operation, and errors carry `__type`.

use http::{Response, StatusCode};
use keystead_access::request::WireRequest;
use keystead_api::{Error, Wire, messages};
use keystead_kms::handle::{KmsRequest, Reply};
use keystead_types::RequestId;
use tonic::body::Body;

use super::{Front, add_common_headers, add_state_headers, full_response, refuse, scoped_region};

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";

const TARGET_PREFIX: &str = "TrentService.";

pub(super) async fn serve(front: &Front, mut request: WireRequest) -> Response<Body> {
    let request_id = request.request_id;
    let region = scoped_region(front, &request).or_else(|| front.default_region()).cloned();
    let Some(region) = region else { return error(&messages::internal(), Some(request_id)) };
    let found = match request.body_error.take() {
        Some(body_error) => Err(body_error),
        None => {
            let target = request.header("x-amz-target").unwrap_or_default();
            front.registry.find(target.strip_prefix(TARGET_PREFIX).unwrap_or_default())
        }
    };
    let audit = front.audit.clone();
    let reply = match found {
        Err(error) => refuse(front, &request, region.name(), error).await,
        Ok((operation, handler)) => {
            let kms_request = KmsRequest { region, audit, request, wire: Wire::AwsJson, operation };
            handler(kms_request).await
        }
    };
    respond(reply)
}

fn respond(reply: Reply) -> Response<Body> {
    let mut response = match reply.result {
        Ok(body) => {
            let mut response = full_response(StatusCode::OK, CONTENT_TYPE, body);
            add_common_headers(&mut response, Some(reply.request_id));
            response
        }
        Err(failure) => error(&failure, Some(reply.request_id)),
    };
    add_state_headers(response.headers_mut(), reply.index, reply.leader.as_deref());
    response
}

/// Builds an AWS JSON error response.
pub(super) fn error(error: &Error, request_id: Option<RequestId>) -> Response<Body> {
    let status = StatusCode::from_u16(error.http_status());
    let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = full_response(status, CONTENT_TYPE, error.to_aws_json());
    add_common_headers(&mut response, request_id);
    response
}
