//! Connects the listener with the services of the crate `grpc`.

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use http::Response;
use keystead_api::{Error, ErrorCode, Wire};
use keystead_audit::AuditTrail;
use keystead_auth::context::RequestContext;
use keystead_auth::credentials::Credentials;
use keystead_auth::pipeline::Reply;
use keystead_grpc::credentials::{bearer_credentials, conflict};
use keystead_grpc::{Host, ReadinessSource, Services, error_to_status, framing};
use keystead_kms::Kms;
use keystead_kms::registry::Registry;
use keystead_region::region::RegionServer;
use tonic::body::Body;

use super::Frontend;
use super::request::{ConnectionInfo, HttpRequest};
use super::response::{add_index_and_leader_headers, reuse};
use crate::readiness::Readiness;
use crate::served_region::ServedRegion;

pub(super) async fn serve(
    front: &Frontend,
    mut request: HttpRequest,
    context: &mut RequestContext,
    info: &ConnectionInfo,
) -> Response<Body> {
    let head = &request.received.head;
    context.wire = Wire::Proto;
    context.credentials = match &info.cert_identity {
        Some(certified) => Credentials::Certificate(certified.clone()),
        None => bearer_credentials(
            &head.headers,
            context.client.is_secure,
            front.options.accept_access_keys,
        )
        .unwrap_or_else(Credentials::Invalid),
    };
    let message = match conflict(&context.credentials, &head.headers) {
        Some(text) => Err(Error::new(ErrorCode::ValidationException, text)),
        None => request.body,
    };
    let request_id = context.request_id;
    let Reply { result, log_index, leader } =
        keystead_grpc::invoke(front, head, message, &request.memory, context).await;
    let mut response = match result.and_then(|message| framing::frame(&message)) {
        Ok(framed) => {
            framing::ok_response(reuse(&mut request.received.head.headers), framed, request_id)
        }
        Err(error) => {
            // A load balancer routes only a new connection to another node.
            if error.http_status() >= 500 && front.lacks_quorum() {
                info.drain.send();
            }
            error_to_status(&error, Some(request_id)).into_http()
        }
    };
    add_index_and_leader_headers(response.headers_mut(), log_index, leader);
    response
}

impl Host for Frontend {
    type Region = ServedRegion;

    fn default_region(&self) -> Option<&Arc<ServedRegion>> {
        self.regions.default()
    }

    fn region_named(&self, name: &str) -> impl Future<Output = Option<Arc<ServedRegion>>> + Send {
        self.regions.named(name)
    }

    fn registry(&self) -> &Registry {
        &self.registry
    }
}

impl Services for ServedRegion {
    fn server(&self) -> &RegionServer {
        &self.server
    }

    fn audit(&self) -> &AuditTrail {
        &self.audit
    }

    fn kms(&self) -> &Kms {
        &self.kms
    }
}

impl ReadinessSource for Readiness {
    fn is_ready(&self) -> BoxFuture<'_, bool> {
        self.check().map(|result| result.is_ok()).boxed()
    }

    fn changes(self: Arc<Self>) -> BoxStream<'static, bool> {
        self.watch().boxed()
    }
}
