//! A typed KMS client for one node, over AWS JSON or gRPC.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use keystead_api::{ErrorCode, Message, Wire};

use crate::client::{self, AccessKey, Target};
use crate::grpc;

/// The header that all attempts of one SDK call share. `REQUEST_ID_HEADER` is its gRPC equivalent.
pub(crate) const INVOCATION_ID_HEADER: HeaderName =
    HeaderName::from_static("amz-sdk-invocation-id");
const REQUEST_ID_HEADER: HeaderName = HeaderName::from_static("keystead-request-id");
const LOG_INDEX_HEADER: &str = "x-keystead-index";

pub struct KmsClient(WireClient);

enum WireClient {
    Json(client::Client),
    Grpc(grpc::Client),
}

#[derive(Debug)]
pub struct ApiResponse<O> {
    pub result: Result<O, ServiceError>,
    /// The log index at which the request was evaluated, if the response reports it.
    pub log_index: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceError {
    /// The AWS error code or, for other failures such as an undecodable body, a description.
    pub code: String,
    /// Whether the service failed or throttled the request. If so, a retry may succeed, and a
    /// mutation may have taken effect.
    pub transient: bool,
}

impl KmsClient {
    /// Creates a client that connects on its first call.
    pub fn new(target: Target, wire: Wire, request_timeout: Duration) -> Self {
        Self(match wire {
            Wire::AwsJson => {
                WireClient::Json(client::Client::new(target).with_timeout(request_timeout))
            }
            Wire::Cbor => unreachable!("only the Python tests call over CBOR"),
            Wire::Proto => {
                WireClient::Grpc(grpc::Client::new(target).with_timeout(request_timeout))
            }
        })
    }

    /// Signs later requests with `access_key`. Has no effect over gRPC, where the certificate
    /// identifies the caller.
    pub(crate) fn set_access_key(&mut self, access_key: &AccessKey) {
        if let WireClient::Json(client) = &mut self.0 {
            client.set_access_key(access_key);
        }
    }

    /// Sends `input` once, without retries. Its type selects the operation. Calls with the same
    /// `invocation` id take effect only once.
    ///
    /// # Errors
    /// No complete response arrived; the operation may or may not have taken effect.
    pub async fn call<I: Message, O: Message>(
        &mut self,
        input: &I,
        invocation: &str,
    ) -> Result<ApiResponse<O>> {
        let operation = I::NAME.strip_suffix("Request").context("no input of an operation")?;
        let invocation = HeaderValue::from_str(invocation)?;
        match &mut self.0 {
            WireClient::Json(client) => call_json(client, operation, input, invocation).await,
            WireClient::Grpc(client) => call_grpc(client, operation, input, invocation).await,
        }
    }
}

async fn call_json<I: Message, O: Message>(
    client: &mut client::Client,
    operation: &str,
    input: &I,
    invocation: HeaderValue,
) -> Result<ApiResponse<O>> {
    let body = keystead_api::encode(Wire::AwsJson, input);
    let request = client.target().signed_kms_request(
        operation,
        body,
        &[(INVOCATION_ID_HEADER, invocation)],
    )?;
    let reply = client.send(request).await?;
    let result = match reply.status {
        200 => decode(Wire::AwsJson, &reply.body),
        status => Err(ServiceError::new(reply.code(), status >= 500)),
    };
    Ok(ApiResponse { result, log_index: parse_log_index(&reply.headers) })
}

async fn call_grpc<I: Message, O: Message>(
    client: &mut grpc::Client,
    operation: &str,
    input: &I,
    invocation: HeaderValue,
) -> Result<ApiResponse<O>> {
    let message = keystead_api::encode(Wire::Proto, input);
    let answer = client.call(operation, &message, &[(REQUEST_ID_HEADER, invocation)]).await?;
    let result = match answer.code() {
        code if code == "OK" => decode(Wire::Proto, &answer.payload()),
        code => Err(ServiceError::new(code, answer.is_server_error())),
    };
    Ok(ApiResponse { result, log_index: parse_log_index(&answer.headers) })
}

fn decode<O: Message>(wire: Wire, body: &Bytes) -> Result<O, ServiceError> {
    let unreadable = |error| ServiceError::new(format!("no {}: {error:?}", O::NAME), false);
    keystead_api::decode(wire, body).map_err(unreadable)
}

fn parse_log_index(headers: &HeaderMap) -> Option<u64> {
    headers.get(LOG_INDEX_HEADER)?.to_str().ok()?.parse().ok()
}

impl ServiceError {
    fn new(code: String, failure: bool) -> Self {
        let transient = failure || code == ErrorCode::ThrottlingException.as_str();
        Self { code, transient }
    }

    pub fn has_code(&self, code: ErrorCode) -> bool {
        self.code == code.as_str()
    }
}
