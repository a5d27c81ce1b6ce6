//! A typed KMS client for one node, over AWS JSON or gRPC.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use keystead_api::{ErrorCode, Message, Wire};

use crate::client::{self, AccessKey, Target};
use crate::grpc;

/// The header that all attempts of one SDK call share. `REQUEST_ID` is its gRPC equivalent.
pub(crate) const INVOCATION_ID: HeaderName = HeaderName::from_static("amz-sdk-invocation-id");
const REQUEST_ID: HeaderName = HeaderName::from_static("keystead-request-id");
const INDEX: &str = "x-keystead-index";

/// A KMS client that uses AWS JSON or gRPC.
pub struct Kms(Over);

enum Over {
    Json(client::Client),
    Grpc(grpc::Client),
}

/// A decoded response.
#[derive(Debug)]
pub struct Answer<O> {
    /// The output, or the error that the service returned.
    pub result: Result<O, Refusal>,
    /// The log index at which the request was evaluated, if the response reports it.
    pub index: Option<u64>,
}

/// An error that the service returned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The AWS error code or, for other failures such as an undecodable body, a description.
    pub code: String,
    /// Whether the error concerns the service rather than the request. If so, a retry may succeed,
    /// and a mutation may have taken effect.
    pub passing: bool,
}

impl Kms {
    /// Creates a client that connects on its first call.
    pub fn new(target: Target, wire: Wire, patience: Duration) -> Self {
        Self(match wire {
            Wire::AwsJson => Over::Json(client::Client::new(target).with_patience(patience)),
            Wire::Proto => Over::Grpc(grpc::Client::new(target).with_patience(patience)),
        })
    }

    /// Signs later requests with `access_key`. Has no effect over gRPC, where the certificate
    /// identifies the caller.
    pub(crate) fn act_as(&mut self, access_key: &AccessKey) {
        if let Over::Json(client) = &mut self.0 {
            client.act_as(access_key);
        }
    }

    /// Makes one attempt of the operation that takes `I` as input. Attempts with the same
    /// `invocation` id take effect only once.
    ///
    /// # Errors
    /// No complete response arrived; the operation may or may not have taken effect.
    pub async fn call<I: Message, O: Message>(
        &mut self,
        input: &I,
        invocation: &str,
    ) -> Result<Answer<O>> {
        let operation = I::NAME.strip_suffix("Request").context("no input of an operation")?;
        let invocation = HeaderValue::from_str(invocation)?;
        match &mut self.0 {
            Over::Json(client) => call_json(client, operation, input, invocation).await,
            Over::Grpc(client) => call_grpc(client, operation, input, invocation).await,
        }
    }
}

async fn call_json<I: Message, O: Message>(
    client: &mut client::Client,
    operation: &str,
    input: &I,
    invocation: HeaderValue,
) -> Result<Answer<O>> {
    let body = keystead_api::encode(Wire::AwsJson, input);
    let request = client.target().signed(operation, body, &[(INVOCATION_ID, invocation)])?;
    let reply = client.send(request).await?;
    let result = match reply.status {
        200 => decode(Wire::AwsJson, &reply.body),
        status => Err(Refusal::new(reply.code(), status >= 500)),
    };
    Ok(Answer { result, index: index(&reply.headers) })
}

async fn call_grpc<I: Message, O: Message>(
    client: &mut grpc::Client,
    operation: &str,
    input: &I,
    invocation: HeaderValue,
) -> Result<Answer<O>> {
    let message = keystead_api::encode(Wire::Proto, input);
    let answer = client.call(operation, &message, &[(REQUEST_ID, invocation)]).await?;
    let result = match answer.code() {
        code if code == "OK" => decode(Wire::Proto, &answer.payload()),
        code => Err(Refusal::new(code, answer.is_failure())),
    };
    Ok(Answer { result, index: index(&answer.headers) })
}

fn decode<O: Message>(wire: Wire, body: &Bytes) -> Result<O, Refusal> {
    let unreadable = |error| Refusal::new(format!("no {}: {error:?}", O::NAME), false);
    keystead_api::decode(wire, body).map_err(unreadable)
}

fn index(headers: &HeaderMap) -> Option<u64> {
    headers.get(INDEX)?.to_str().ok()?.parse().ok()
}

impl Refusal {
    fn new(code: String, failure: bool) -> Self {
        let passing = failure || code == ErrorCode::ThrottlingException.as_str();
        Self { code, passing }
    }

    /// Returns whether the error has this code.
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code == code.as_str()
    }
}
