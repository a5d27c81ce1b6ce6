//! Serves the two standard gRPC services, health and reflection, through tonic.

use std::sync::{Arc, OnceLock};

use http::Response;
use keystead_auth::request_body::body_error;
use keystead_net::body::{self, RequestBody};
use keystead_net::listener::CLIENT_WINDOW_BYTES;
use tonic::body::Body;
use tonic::service::Routes;
use tower::ServiceExt;

use crate::health;
use crate::host::ReadinessSource;
use crate::status::error_to_status;

const HEALTH_PREFIX: &str = "/grpc.health.";
const REFLECTION_PREFIX: &str = "/grpc.reflection.";

/// The maximum size of a health or reflection request, which names a service, symbol or file.
const MAX_REQUEST_BYTES: usize = 4096;

/// The memory reserved per reflection call. A stalled call holds its requests and some descriptors.
const REFLECTION_MEMORY_BYTES: usize = 2 * CLIENT_WINDOW_BYTES as usize;

/// The descriptors of all served services.
const DESCRIPTORS: [&[u8]; 6] = [
    keystead_api::KMS_DESCRIPTOR_SET,
    keystead_api::STS_DESCRIPTOR_SET,
    tonic_health::pb::FILE_DESCRIPTOR_SET,
    // For the error details.
    tonic_types::pb::FILE_DESCRIPTOR_SET,
    tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
    tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
];

/// The health and reflection services. They are built on first use, so as not to delay startup.
pub struct StandardServices {
    readiness: Arc<dyn ReadinessSource>,
    routes: OnceLock<Routes>,
}

impl StandardServices {
    pub fn new(readiness: Arc<dyn ReadinessSource>) -> Self {
        Self { readiness, routes: OnceLock::new() }
    }

    /// Handles a call for which [`is_standard_path`] returns `true`.
    pub async fn serve(&self, mut request: http::Request<RequestBody>) -> Response<Body> {
        let is_reflection = request.uri().path().starts_with(REFLECTION_PREFIX);
        let bytes = if is_reflection { REFLECTION_MEMORY_BYTES } else { MAX_REQUEST_BYTES };
        if let Err(error) = body::reserve_stream(&request, bytes) {
            return error_to_status(&body_error(error), None).into_http();
        }
        let version = request.version();
        request.extensions_mut().insert(version);
        let routes = self.routes.get_or_init(|| self.build_routes()).clone();
        routes.oneshot(request.map(Body::new)).await.unwrap_or_else(|never| match never {})
    }

    fn build_routes(&self) -> Routes {
        let health = health::service(self.readiness.clone());
        let routes = Routes::new(health.max_decoding_message_size(MAX_REQUEST_BYTES));
        let reflection = || {
            let builder = tonic_reflection::server::Builder::configure();
            DESCRIPTORS.into_iter().fold(builder, |builder, descriptors| {
                builder.register_encoded_file_descriptor_set(descriptors)
            })
        };
        match (reflection().build_v1(), reflection().build_v1alpha()) {
            (Ok(current), Ok(older)) => routes
                .add_service(current.max_decoding_message_size(MAX_REQUEST_BYTES))
                .add_service(older.max_decoding_message_size(MAX_REQUEST_BYTES))
                .prepare(),
            (Err(error), _) | (_, Err(error)) => {
                tracing::error!(%error, "gRPC reflection is not available");
                routes.prepare()
            }
        }
    }
}

/// Returns whether a call is for health or reflection. These services read the body themselves.
pub fn is_standard_path(path: &str) -> bool {
    path.starts_with(HEALTH_PREFIX) || path.starts_with(REFLECTION_PREFIX)
}
