//! Passes a call to the service that its path names.

use std::sync::Weak;

use bytes::Bytes;
use http::HeaderName;
use http::request::Parts;
use keystead_api::{Error, Wire, messages};
use keystead_auth::context::RequestContext;
use keystead_auth::pipeline::Reply;
use keystead_net::budget::Reservation;
use keystead_sigv4::header_text;
use keystead_telemetry::TRACEPARENT_HEADER;

use crate::batch::{self, Batch};
use crate::host::{Host, Services};
use crate::sts;

pub(crate) const KMS_SERVICE: &str = "keystead.kms.v1.KeyManagementService";

/// The metadata that selects a Region.
pub const REGION_METADATA: &str = "keystead-region";
const REGION_HEADER: HeaderName = HeaderName::from_static(REGION_METADATA);

/// Runs a call of KMS, of the batch service or of STS, and returns its encoded response.
///
/// `body` is the call's message, or the error that prevented reading it. `memory` is what the
/// listener has reserved for the call; a batch needs more.
pub async fn invoke(
    host: &impl Host,
    head: &Parts,
    body: Result<Bytes, Error>,
    memory: &Weak<Reservation>,
    context: &mut RequestContext,
) -> Reply<Bytes> {
    let Some(default) = host.default_region() else { return Err(messages::internal()).into() };
    if let Some(method) = method_of(sts::SERVICE, head.uri.path()) {
        return Box::pin(sts::invoke(&**default, context, method, body)).await.into();
    }
    let of_batch = method_of(batch::SERVICE, head.uri.path()).and_then(batch::operation_of);
    let region = match header_text(&head.headers, REGION_HEADER) {
        None => Ok(default.clone()),
        Some(name) => host.region_named(name).await.ok_or_else(|| messages::wrong_region(name)),
    };
    let found = || {
        let operation = of_batch.or_else(|| method_of(KMS_SERVICE, head.uri.path()));
        let invoke = host.registry().find(operation.unwrap_or_default())?;
        Ok((invoke, region?, body?))
    };
    match found() {
        Err(error) => Err(Box::pin(default.kms().reject(context, error)).await).into(),
        Ok((invoke, region, body)) if of_batch.is_some() => {
            let traceparent = header_text(&head.headers, TRACEPARENT_HEADER);
            let memory = memory.upgrade();
            let batch = Batch { kms: region.kms(), invoke, traceparent, memory: memory.as_deref() };
            Box::pin(batch.run(context, body)).await
        }
        Ok((invoke, region, body)) => invoke(region.kms(), context, Wire::Proto, body).await,
    }
}

/// Returns the method name if `path` belongs to `service`.
fn method_of<'a>(service: &str, path: &'a str) -> Option<&'a str> {
    path.strip_prefix('/')?.strip_prefix(service)?.strip_prefix('/')
}
