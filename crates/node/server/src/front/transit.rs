//! Vault's transit API, for the default Region.

use http::request::Parts;
use http::{Response, StatusCode};
use keystead_api::messages;
use keystead_auth::context::RequestContext;
use keystead_auth::request_body::body_error;
use keystead_transit::{NOT_WRITTEN_STATUS, PATH_PREFIX, Reply, Services, is_kv_write};
use keystead_types::RequestId;
use tonic::body::Body;

use super::Frontend;
use super::request::{ConnectionInfo, HttpRequest};
use super::response::{add_common_headers, full_response};

/// Every request may use this much memory without a reservation.
const FREE_BYTES: usize = 4096;

pub(super) async fn serve(
    front: &Frontend,
    HttpRequest { received, body, memory }: HttpRequest,
    context: &mut RequestContext,
    info: &ConnectionInfo,
) -> Response<Body> {
    let (Some(mounts), Some(served)) = (&front.options.transit, front.regions.default()) else {
        return response(messages::internal().into(), None);
    };
    let is_ready = async { Box::pin(front.readiness.check()).await.is_ok() };
    if let Some(reply) = keystead_transit::status(
        &received.head.method,
        &received.head.uri,
        || Some(served.server.view()),
        is_ready,
    )
    .await
    {
        return response(reply, None);
    }
    let reserve = |bytes| match memory.upgrade().filter(|_| bytes > FREE_BYTES) {
        Some(memory) => memory.grow_by(bytes).map_err(body_error),
        None => Ok(()),
    };
    let (kms, region, audit) = (&served.kms, &*served.server, &*served.audit);
    let certificate = info.cert_identity.as_ref();
    let services = Services { kms, region, audit, mounts, certificate, reserve: &reserve };
    let reply = keystead_transit::serve(services, &received.head, body, context).await;
    response(reply, Some(context.request_id))
}

/// Whether a request that does not reach Vault's API may be meant to write to a KV mount.
pub(super) fn may_be_kv_write(front: &Frontend, head: &Parts) -> bool {
    let path = head.uri.path().strip_prefix(PATH_PREFIX);
    path.is_some_and(|path| is_kv_write(&head.method, path))
        && front.regions.default().is_some_and(|served| served.server.view().has_kv_mount())
}

/// Refuses such a request with a status that no client takes for success.
pub(super) fn refuse_kv_write(cause: &str) -> Response<Body> {
    let body = serde_json::json!({ "errors": [cause] }).to_string().into();
    response(Reply { status: NOT_WRITTEN_STATUS, body }, None)
}

pub(super) fn response(Reply { status, body }: Reply, id: Option<RequestId>) -> Response<Body> {
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut response = full_response(status, "application/json", body);
    add_common_headers(&mut response, id);
    response
}
