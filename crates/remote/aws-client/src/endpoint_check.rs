//! Asks an endpoint whether it is a KMS, without sending data or credentials.
//!
//! This check guards against mistakes. It does not authenticate the server; TLS does that.

use std::time::Duration;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use http::{Request, StatusCode, Uri};
use http_body_util::Full;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::client::{Client, json_headers};
use crate::credentials::Credentials;
use crate::transport::{NoConnection, ServiceError, json_string_field, send};

/// A cluster that is electing a leader needs some seconds to answer.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The endpoints that have passed the check. A gateway keeps its endpoint during a later outage.
static CONFIRMED: Mutex<Vec<Uri>> = Mutex::new(Vec::new());

/// The context of every error of [`confirm`]. The endpoint may pass the check later.
#[derive(Debug, thiserror::Error)]
#[error("check the endpoint")]
pub struct Unconfirmed;

/// The endpoint works, and is another service.
#[derive(Debug, thiserror::Error)]
#[error("{0} does not answer as a KMS")]
pub(crate) struct OtherService(Uri);

pub(crate) async fn confirm(endpoint: &Uri) -> Result<()> {
    let confirmed = || CONFIRMED.lock();
    if confirmed().contains(endpoint) {
        return Ok(());
    }
    let error = match tokio::time::timeout(TIMEOUT, Box::pin(is_kms(endpoint))).await {
        Ok(Ok(true)) => {
            confirmed().push(endpoint.clone());
            return Ok(());
        }
        Ok(Ok(false)) => OtherService(endpoint.clone()).into(),
        Ok(Err(error)) => error,
        Err(_) => NoConnection(format!("no answer from {endpoint} within {TIMEOUT:?}")).into(),
    };
    Err(error.context(Unconfirmed))
}

async fn is_kms(endpoint: &Uri) -> Result<bool> {
    match call_unsigned(endpoint, "TrentService.ListKeys").await {
        Ok(answer) if answer["Keys"].is_array() => Ok(true),
        // Other services ask for a signature too, but cannot tell which operations KMS has.
        Ok(answer) if code_of(&answer) == "MissingAuthenticationTokenException" => {
            let answer = call_unsigned(endpoint, "TrentService.KeysteadEndpointCheck").await?;
            Ok(code_of(&answer) == "UnknownOperationException")
        }
        _ if is_emulator(endpoint).await => Ok(true),
        other => other.map(|_| false),
    }
}

/// Returns the JSON of the answer, or null. An answer that tells only of an outage is an error.
async fn call_unsigned(endpoint: &Uri, target: &str) -> Result<Value> {
    let mut request = Request::post("/");
    for (name, value) in json_headers(target) {
        request = request.header(name, value);
    }
    let body = Full::new(Bytes::from_static(br#"{"Limit":1}"#));
    let response = send(endpoint, request.body(body)?).await?;
    let answer: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let (status, code) = (response.status(), code_of(&answer));
    let is_outage = (status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED)
        || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status)
        || code == "ThrottlingException";
    if !is_outage {
        return Ok(answer);
    }
    let summary = format!("{endpoint} answered with status {}", status.as_u16());
    if code.is_empty() {
        return Err(anyhow!(summary));
    }
    let message = json_string_field(&answer, "message").into();
    Err(anyhow!(ServiceError::refusal(code.into(), message)).context(summary))
}

fn code_of(answer: &Value) -> &str {
    json_string_field(answer, "__type").rsplit('#').next().unwrap_or_default()
}

/// An emulator of many services may choose the service by the signature, without verifying it.
async fn is_emulator(endpoint: &Uri) -> bool {
    let made_up = Credentials {
        access_key_id: "keystead-endpoint-check".into(),
        secret_access_key: "none".to_owned().into(),
        session_token: None,
    };
    let client = Client::new(endpoint.clone(), "us-east-1", made_up);
    let answer = client.call("ListKeys", &json!({ "Limit": 1 })).await;
    answer.is_ok_and(|answer| answer["Keys"].is_array())
}
