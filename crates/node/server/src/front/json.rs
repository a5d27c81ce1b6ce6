//! AWS JSON 1.1, for KMS and the small services: `x-amz-target` names the operation, and
//! errors carry `__type`.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use keystead_api::{Error, Wire, messages};
use keystead_auth::context::RequestContext;
use keystead_auth::credentials::Credentials;
use keystead_auth::json_service::Fault;
use keystead_auth::pipeline::Reply;
use keystead_kms::tagging;
use keystead_review_api::stored_keys::CHANGE_SERVICE;
use keystead_review_api::{RehearseKey, credentials};
use keystead_sigv4::header_text;
use keystead_sigv4::scoped_region;
use keystead_types::{JsonOperation, RequestId};
use tonic::body::Body;

use super::Frontend;
use super::request::HttpRequest;
use super::response::{add_common_headers, add_index_and_leader_headers, reuse, with_headers};
use crate::review::SharedHealth;
use crate::served_region::ServedRegion;
use crate::stored_keys_api::StoredKeysApi;

const CONTENT_TYPE: HeaderValue = HeaderValue::from_static("application/x-amz-json-1.1");

const TARGET_HEADER: HeaderName = HeaderName::from_static("x-amz-target");

pub(super) const TARGET_PREFIX: &str = "TrentService.";

/// The services in this protocol besides KMS.
#[derive(Clone, Copy)]
pub(super) enum SmallService {
    CloudTrail,
    Tagging,
    Review,
    StoredKeys,
    Credentials,
}

impl SmallService {
    /// Returns the service and the operation that an `x-amz-target` names.
    pub(super) fn of_target(target: &str) -> Option<(Self, &str)> {
        let operations = [
            (Self::CloudTrail, keystead_cloudtrail::operation_of_target(target)),
            (Self::Tagging, target.strip_prefix(tagging::SERVICE.target_prefix)),
            (Self::Review, target.strip_prefix(keystead_review_api::SERVICE.target_prefix)),
            (Self::StoredKeys, target.strip_prefix(CHANGE_SERVICE.target_prefix)),
            (Self::Credentials, target.strip_prefix(credentials::SERVICE.target_prefix)),
        ];
        operations.into_iter().find_map(|(service, operation)| Some((service, operation?)))
    }

    /// Returns the output as JSON.
    pub(super) async fn invoke(
        self,
        (front, region): (&Frontend, &ServedRegion),
        context: &RequestContext,
        operation: &str,
        body: Bytes,
    ) -> Result<Bytes, Fault> {
        let reply = match self {
            Self::CloudTrail => region.cloudtrail.invoke(context, operation, body).await,
            Self::Tagging => region.kms.invoke_tagging(context, operation, body).await,
            Self::Review if operation == RehearseKey::NAME => {
                region.invoke_rehearsal(context, body).await
            }
            Self::Review => {
                let (readiness, account) = (&front.readiness, front.options.health_account);
                let health = SharedHealth { readiness, account };
                region.invoke_review(context, operation, body, health).await
            }
            Self::Credentials => {
                Box::pin(region.invoke_credentials(context, operation, &body)).await.into()
            }
            Self::StoredKeys => {
                let (kmip_account, mounts) =
                    (front.options.kmip_account, front.options.transit.as_ref());
                let api = StoredKeysApi { served: region, context, kmip_account, mounts };
                Box::pin(api.invoke(operation, &body)).await.into()
            }
        };
        reply.result
    }

    async fn serve(
        self,
        served_by: (&Frontend, &ServedRegion),
        context: &RequestContext,
        operation: String,
        body: Bytes,
    ) -> Response<Body> {
        let (status, body) = match self.invoke(served_by, context, &operation, body).await {
            Ok(body) => (200, body),
            Err(fault) => (fault.http_status, fault.to_aws_json()),
        };
        json_response(status, HeaderMap::new(), body, Some(context.request_id))
    }
}

pub(super) async fn serve(
    front: &Frontend,
    HttpRequest { received, body, .. }: HttpRequest,
    context: &mut RequestContext,
) -> Response<Body> {
    let (request_id, headers) = (Some(context.request_id), &received.head.headers);
    let Some(region) = front.regions.signed_or_default(|| scoped_region(headers)).await else {
        return error_response(&messages::internal(), request_id);
    };
    let target = header_text(headers, TARGET_HEADER).unwrap_or_default();
    let operation = target.strip_prefix(TARGET_PREFIX).unwrap_or_default();
    if let ("", Ok(body)) = (operation, &body)
        && let Some((service, operation)) = SmallService::of_target(target)
    {
        let operation = operation.to_owned();
        context.credentials = Credentials::Signature(received);
        return Box::pin(service.serve((front, &region), context, operation, body.clone())).await;
    }
    if let ("ReplicateKey", Ok(body)) = (operation, &body) {
        Box::pin(front.regions.start_replica_region(Wire::AwsJson, body)).await;
    }
    let found = body.and_then(|body| Ok((front.registry.find(operation)?, body)));
    let Reply { result, log_index: index, leader } = match found {
        Err(error) => Err(Box::pin(region.kms.reject(context, error)).await).into(),
        Ok((invoke, body)) => {
            context.credentials = Credentials::Signature(received);
            invoke(&region.kms, context, Wire::AwsJson, body).await
        }
    };
    let headers = match &mut context.credentials {
        Credentials::Signature(received) => reuse(&mut received.head.headers),
        _ => HeaderMap::new(),
    };
    let mut response = match result {
        Ok(body) => json_response(200, headers, body, request_id),
        Err(failure) => error_response(&failure, request_id),
    };
    add_index_and_leader_headers(response.headers_mut(), index, leader);
    response
}

pub(super) fn error_response(error: &Error, request_id: Option<RequestId>) -> Response<Body> {
    json_response(error.http_status(), HeaderMap::new(), error.to_aws_json(), request_id)
}

fn json_response(
    status: u16,
    mut headers: HeaderMap,
    body: Bytes,
    request_id: Option<RequestId>,
) -> Response<Body> {
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    headers.insert(header::CONTENT_TYPE, CONTENT_TYPE);
    let mut response = with_headers(status, headers, body);
    add_common_headers(&mut response, request_id);
    response
}
