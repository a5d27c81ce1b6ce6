//! Reports readiness through `grpc.health.v1`.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use super::{grpc_batch, grpc_sts};
use crate::readiness::Readiness;

pub(super) const KMS_SERVICE: &str = "keystead.kms.v1.KeyManagementService";

/// Returns the health service. It reports the node's readiness for every service that is served.
pub(super) fn service(readiness: Arc<Readiness>) -> HealthServer<impl Health> {
    HealthServer::new(ReadinessHealth(readiness))
}

struct ReadinessHealth(Arc<Readiness>);

#[tonic::async_trait]
impl Health for ReadinessHealth {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !is_served(&request) {
            return Err(Status::not_found("There is no such service here."));
        }
        Ok(Response::new(health_response(self.0.check().await.is_ok())))
    }

    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (readiness, is_served) = (self.0.clone(), is_served(&request));
        let unknown = HealthCheckResponse { status: ServingStatus::ServiceUnknown.into() };
        let answer = move |ready| if is_served { health_response(ready) } else { unknown };
        Ok(Response::new(readiness.watch().map(move |ready| Ok(answer(ready))).boxed()))
    }
}

/// Returns whether this process serves the named service. An empty name means the whole process.
fn is_served(request: &Request<HealthCheckRequest>) -> bool {
    matches!(
        request.get_ref().service.as_str(),
        "" | KMS_SERVICE | grpc_batch::SERVICE | grpc_sts::SERVICE
    )
}

fn health_response(ready: bool) -> HealthCheckResponse {
    let status = if ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    HealthCheckResponse { status: status.into() }
}
