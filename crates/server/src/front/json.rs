//! AWS JSON 1.1, for KMS and three small services: `x-amz-target` names the operation, and
//! errors carry `__type`.

use bytes::Bytes;
use http::{Response, StatusCode};
use keystead_access::credentials::Credentials;
use keystead_access::pipeline::Reply;
use keystead_api::{Error, Wire, messages};
use keystead_kms::tagging;
use keystead_sigv4::{ReceivedRequest, scoped_region};
use keystead_types::RequestId;
use tonic::body::Body;

use super::request::{HttpRequest, header_text};
use super::{Frontend, add_common_headers, add_index_and_leader_headers, full_response};

const CONTENT_TYPE: &str = "application/x-amz-json-1.1";

const TARGET_PREFIX: &str = "TrentService.";

/// The services in this protocol besides KMS.
enum SmallService {
    CloudTrail,
    Tagging,
    Review,
}

impl SmallService {
    /// Returns the service and the operation that an `x-amz-target` names.
    fn of_target(target: &str) -> Option<(Self, &str)> {
        let operations = [
            (Self::CloudTrail, keystead_cloudtrail::operation_of_target(target)),
            (Self::Tagging, target.strip_prefix(tagging::TARGET_PREFIX)),
            (Self::Review, target.strip_prefix(keystead_review_api::TARGET_PREFIX)),
        ];
        operations.into_iter().find_map(|(service, operation)| Some((service, operation?)))
    }
}

pub(super) async fn serve(front: &Frontend, request: HttpRequest) -> Response<Body> {
    let HttpRequest { head, body, mut context, .. } = request;
    let request_id = Some(context.request_id);
    let Some(region) = front.regions.signed_or_default(|| scoped_region(&head.headers)).await
    else {
        return error_response(&messages::internal(), request_id);
    };
    let target = header_text(&head.headers, "x-amz-target").unwrap_or_default();
    if let (Some((service, operation)), Ok(body)) = (SmallService::of_target(target), &body) {
        let (operation, body) = (operation.to_owned(), body.clone());
        let signed = ReceivedRequest { head, presigned: None, body: body.clone() };
        context.credentials = Credentials::Signature(Box::new(signed));
        let reply = match service {
            SmallService::CloudTrail => region.cloudtrail.invoke(&context, &operation, body).await,
            SmallService::Tagging => region.kms.invoke_tagging(&context, &operation, body).await,
            SmallService::Review => region.invoke_review(&context, &operation, body).await,
        };
        let (status, body) = match reply.result {
            Ok(body) => (200, body),
            Err(fault) => (fault.http_status, fault.to_aws_json()),
        };
        return json_response(status, body, request_id);
    }
    let operation = target.strip_prefix(TARGET_PREFIX).unwrap_or_default();
    if let ("ReplicateKey", Ok(body)) = (operation, &body) {
        Box::pin(front.regions.start_replica_region(body)).await;
    }
    let found = body.and_then(|body| Ok((front.registry.find(operation)?, body)));
    let Reply { result, log_index: index, leader } = match found {
        Err(error) => Err(Box::pin(region.kms.reject(&context, error)).await).into(),
        Ok((invoke, body)) => {
            let signed = ReceivedRequest { head, presigned: None, body: body.clone() };
            context.credentials = Credentials::Signature(Box::new(signed));
            invoke(&region.kms, &context, Wire::AwsJson, body).await
        }
    };
    let mut response = match result {
        Ok(body) => json_response(200, body, request_id),
        Err(failure) => error_response(&failure, request_id),
    };
    add_index_and_leader_headers(response.headers_mut(), index, leader.as_deref());
    response
}

pub(super) fn error_response(error: &Error, request_id: Option<RequestId>) -> Response<Body> {
    json_response(error.http_status(), error.to_aws_json(), request_id)
}

fn json_response(status: u16, body: Bytes, request_id: Option<RequestId>) -> Response<Body> {
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = full_response(status, CONTENT_TYPE, body);
    add_common_headers(&mut response, request_id);
    response
}
