//! Reports readiness through `grpc.health.v1`.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::{BoxStream, unfold};
use http::Version;
use tokio::time::timeout;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use crate::dispatch::KMS_SERVICE;
use crate::host::ReadinessSource;
use crate::{batch, sts};

const REPEAT_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the health service. It reports the node's readiness for every service that is served.
pub(crate) fn service(readiness: Arc<dyn ReadinessSource>) -> HealthServer<impl Health> {
    HealthServer::new(ReadinessHealth(readiness))
}

struct ReadinessHealth(Arc<dyn ReadinessSource>);

#[tonic::async_trait]
impl Health for ReadinessHealth {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        if !is_served(&request) {
            return Err(Status::not_found("There is no such service here."));
        }
        Ok(Response::new(health_response(self.0.is_ready().await)))
    }

    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (readiness, is_served) = (self.0.clone(), is_served(&request));
        let unknown = HealthCheckResponse { status: ServingStatus::ServiceUnknown.into() };
        let answer = move |ready| if is_served { health_response(ready) } else { unknown };
        let mut statuses = readiness.changes();
        // Over HTTP/1, the listener notices only by a write that a client has left.
        if request.extensions().get() != Some(&Version::HTTP_2) {
            statuses = with_repetitions(statuses);
        }
        Ok(Response::new(statuses.map(move |ready| Ok(answer(ready))).boxed()))
    }
}

fn with_repetitions(changes: BoxStream<'static, bool>) -> BoxStream<'static, bool> {
    let repeated = unfold((changes, false), |(mut changes, last)| async move {
        let ready = timeout(REPEAT_INTERVAL, changes.next()).await.unwrap_or(Some(last))?;
        Some((ready, (changes, ready)))
    });
    repeated.boxed()
}

/// Returns whether this process serves the named service. An empty name means the whole process.
fn is_served(request: &Request<HealthCheckRequest>) -> bool {
    matches!(request.get_ref().service.as_str(), "" | KMS_SERVICE | batch::SERVICE | sts::SERVICE)
}

fn health_response(ready: bool) -> HealthCheckResponse {
    let status = if ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    HealthCheckResponse { status: status.into() }
}
