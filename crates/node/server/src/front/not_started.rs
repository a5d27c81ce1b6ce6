//! The error responses of a node that has not started. SDKs retry them, on this node or on another.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::Request;
use keystead_api::{Error, ErrorCode, messages};
use keystead_crypto::random;
use keystead_net::body::RequestBody;
use keystead_net::draining::DrainSignal;
use keystead_net::listener::{CloseConnection, Listener, ResponseFuture, TlsSession};
use keystead_types::RequestId;

use super::routes::{CBOR_PATH_PREFIX, is_form, is_grpc};
use super::{cbor, json, query, transit};
use crate::front::Service;

/// A step of a node's start that can take long.
#[derive(Debug, Clone, Copy)]
pub enum StartStep {
    Joining,
    Unsealing,
    Loading,
}

impl StartStep {
    /// Runs `work`. If that takes unusually long, answers all requests with an error that names this step.
    pub async fn run<T: Send>(self, listener: &Listener, work: BoxFuture<'_, T>) -> T {
        listener.serve_until(self.usual_duration(), Arc::new(self), work).await
    }

    /// For this long, new connections wait, so that a node rejects no request during a normal start.
    fn usual_duration(self) -> Duration {
        match self {
            Self::Joining | Self::Unsealing => Duration::from_secs(1),
            Self::Loading => Duration::from_secs(10),
        }
    }

    fn error(self) -> Error {
        let text = match self {
            Self::Joining => {
                "This node waits to join a cluster: its log says why. Others may serve you."
            }
            Self::Unsealing => return messages::node_sealed(),
            Self::Loading => "This node is starting. Others may serve you.",
        };
        Error::new(ErrorCode::ServiceUnavailableException, text)
    }
}

impl Service for StartStep {
    type ConnectionInfo = ();

    fn connection_info(&self, _peer: IpAddr, _session: Option<TlsSession<'_>>, _: DrainSignal) {}

    fn answer(self: Arc<Self>, request: Request<RequestBody>, (): ()) -> ResponseFuture {
        Box::pin(async move {
            let (headers, error) = (request.headers(), self.error());
            let id = random::bytes().ok().map(RequestId::from_random);
            let mut response = if is_grpc(headers) {
                keystead_grpc::error_to_status(&error, id).into_http()
            } else if request.uri().path().starts_with(keystead_transit::PATH_PREFIX) {
                let status =
                    keystead_transit::status(request.method(), request.uri(), || None, async {
                        false
                    })
                    .await;
                transit::response(status.unwrap_or_else(|| error.into()), id)
            } else if request.uri().path().starts_with(CBOR_PATH_PREFIX) {
                cbor::error_response(&error, id)
            } else if is_form(headers) {
                query::unavailable_response(headers, error, id)
            } else {
                json::error_response(&error, id)
            };
            // A load balancer can send the retry to another node only if it comes on a new connection.
            response.extensions_mut().insert(CloseConnection);
            response
        })
    }
}
