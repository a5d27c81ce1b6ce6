//! Finds the endpoints of KMS and STS in the variables and the profile.
//!
//! A profile that was written for other tools can name any service, such as an S3 store. So its
//! endpoint gets no data and no credentials until it has answered as a KMS does. This check guards
//! against mistakes. It does not authenticate the server; TLS does that.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use http::{Request, Uri};
use http_body_util::Full;
use serde_json::Value;

use crate::client::{Client, json_headers};
use crate::credentials::Credentials;
use crate::settings::{self, parse_endpoint};
use crate::shared_files::variable;
use crate::transport::{json_string_field, send};
use crate::warning::warn;

pub(crate) const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:9470";
/// A cluster that is electing a leader needs some seconds to answer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// The answers of a KMS to an unsigned ListKeys, also while it is sealed, busy or without a leader.
const KMS_ERRORS: [&str; 5] = [
    "MissingAuthenticationTokenException",
    "DependencyTimeoutException",
    "KMSInternalException",
    "ServiceUnavailableException",
    "ThrottlingException",
];

/// The endpoints that have passed the check. A gateway keeps its endpoint during a later outage.
static CONFIRMED: Mutex<Vec<Uri>> = Mutex::new(Vec::new());

/// Returns the endpoint that a variable or the profile gives to a service, such as `kms`.
pub async fn of_service(service: &str) -> Result<Option<Uri>> {
    let own = variable(&format!("AWS_ENDPOINT_URL_{}", service.to_uppercase()));
    match own.or_else(|| variable("AWS_ENDPOINT_URL")) {
        Some(url) => parse_endpoint(&url).map(Some),
        None => accept_from_profile(settings::endpoint_of_profile(service)?).await,
    }
}

/// Returns the endpoint of STS if it has one of its own. Otherwise STS is where KMS is.
pub async fn of_separate_sts() -> Result<Option<Uri>> {
    if let Some(url) = variable("AWS_ENDPOINT_URL_STS") {
        return parse_endpoint(&url).map(Some).context("read AWS_ENDPOINT_URL_STS");
    }
    if variable("AWS_ENDPOINT_URL").or_else(|| variable("AWS_ENDPOINT_URL_KMS")).is_some() {
        return Ok(None);
    }
    let (sts, kms) = (settings::endpoint_of_profile("sts")?, settings::endpoint_of_profile("kms")?);
    accept_from_profile(sts.filter(|sts| Some(sts) != kms.as_ref())).await
}

async fn accept_from_profile(url: Option<String>) -> Result<Option<Uri>> {
    let Some(url) = url else { return Ok(None) };
    if settings::is_profile_chosen() {
        return parse_endpoint(&url).map(Some);
    }
    let confirmed = Box::pin(confirm(&url)).await.inspect_err(|error| {
        let profile = settings::profile_name();
        warn(&format!("the endpoint of profile {profile} is not used: {error:#}"));
    });
    Ok(confirmed.ok())
}

async fn confirm(url: &str) -> Result<Uri> {
    let confirmed = || CONFIRMED.lock().unwrap_or_else(PoisonError::into_inner);
    let endpoint = parse_endpoint(url)?;
    if confirmed().contains(&endpoint) {
        return Ok(endpoint);
    }
    let Ok(is_kms) = tokio::time::timeout(CHECK_TIMEOUT, answers_as_kms(&endpoint)).await else {
        bail!("no answer from {endpoint} within {CHECK_TIMEOUT:?}");
    };
    ensure!(is_kms?, "{endpoint} does not answer as a KMS");
    confirmed().push(endpoint.clone());
    Ok(endpoint)
}

async fn answers_as_kms(endpoint: &Uri) -> Result<bool> {
    let input = serde_json::json!({ "Limit": 1 });
    let mut request = Request::post("/");
    for (name, value) in json_headers("TrentService.ListKeys") {
        request = request.header(name, value);
    }
    let response = send(endpoint, request.body(Full::new(Bytes::from(input.to_string())))?).await?;
    let answer: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    if answer["Keys"].is_array() || KMS_ERRORS.contains(&json_string_field(&answer, "__type")) {
        return Ok(true);
    }
    // An emulator of many services may choose the service by the signature, without verifying it.
    let made_up = Credentials {
        access_key_id: "keystead-endpoint-check".into(),
        secret_access_key: "none".to_owned().into(),
        session_token: None,
    };
    let answer = Client::new(endpoint.clone(), "us-east-1", made_up).call("ListKeys", &input).await;
    Ok(answer.is_ok_and(|answer| answer["Keys"].is_array()))
}
