//! Calls in AWS JSON that need no credentials.

use anyhow::Result;
use bytes::Bytes;
use http::{Request, Uri};
use http_body_util::Full;
use serde_json::Value;

use crate::client::{json_headers, parse_json_response};
use crate::failover;
use crate::route::Route;

/// `target` is the whole `x-amz-target`.
pub async fn call_unsigned(
    route: &Route,
    endpoint: &Uri,
    target: &str,
    input: &Value,
) -> Result<Value> {
    let call_at = |url: Uri| async move {
        let mut request = Request::post("/");
        for (name, value) in json_headers(target) {
            request = request.header(name, value);
        }
        let request = request.body(Full::new(Bytes::from(serde_json::to_vec(input)?)))?;
        let response = route.send(&url, request).await?;
        parse_json_response(&url, (response.status().as_u16(), response.into_body()))
    };
    failover::call(endpoint, (false, route), target, call_at).await
}
