//! A client for the AWS JSON API. It signs requests with Signature Version 4, as the SDKs do.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, Uri};
use http_body_util::Full;
use keystead_net::client::PooledClient;
use keystead_sigv4 as sigv4;
use keystead_types::{ChangeOutcome, UnixMillis};
use serde_json::Value;

use crate::credentials::Credentials;
use crate::failover;
use crate::route::Route;
use crate::signing_region::SigningRegion;
use crate::sts;
use crate::transport::{
    MAX_RESPONSE_BYTES, NoAnswer, ServiceError, TIMEOUT, encode_form, json_string_field,
    outcome_of, plain_reason,
};

/// A node generates RSA keys at a low priority, and the search for primes takes a random time. On a
/// busy node, a key of 4096 bits can take a minute.
const RSA_GENERATION_TIMEOUT: Duration = Duration::from_secs(240);

/// An operation that ended with an error, and yet is not safe to repeat.
#[derive(Debug, thiserror::Error)]
pub enum UnfinishedChange {
    #[error("the outcome of {0} is unknown; check before you repeat it")]
    Unknown(&'static str),
    #[error("{0} has taken effect; do not repeat it")]
    Done(&'static str),
}

/// Adds [`UnfinishedChange`] to the error of a change that may have been made.
pub fn mark_unfinished(operation: &'static str, error: anyhow::Error) -> anyhow::Error {
    match outcome_of(&error) {
        ChangeOutcome::Done => error.context(UnfinishedChange::Done(operation)),
        ChangeOutcome::Unknown => error.context(UnfinishedChange::Unknown(operation)),
        ChangeOutcome::NotDone => error,
    }
}

/// A KMS, IAM and STS client. It finds its endpoint, Region and credentials the way AWS tools do.
#[derive(Clone)]
pub struct Client {
    endpoint: Uri,
    /// Whether the profile has named the endpoint, so that its other machines may stand in.
    pub(crate) is_from_profile: bool,
    region: SigningRegion,
    credentials: Credentials,
    route: Route,
}

impl Client {
    pub fn new(endpoint: Uri, region: &str, credentials: Credentials) -> Self {
        Self::in_region(endpoint, SigningRegion::Fixed(region.to_owned()), credentials)
    }

    pub(crate) fn in_region(
        endpoint: Uri,
        region: SigningRegion,
        credentials: Credentials,
    ) -> Self {
        Self { endpoint, is_from_profile: false, region, credentials, route: Route::default() }
    }

    #[must_use]
    pub fn with_route(self, route: Route) -> Self {
        Self { route, ..self }
    }

    pub(crate) fn with_failover(self, is_from_profile: bool) -> Self {
        Self { is_from_profile, ..self }
    }

    /// Returns a client that calls only `endpoint`.
    pub(crate) fn at(&self, endpoint: Uri) -> Self {
        let route = Route { machines: [].into(), ..self.route.clone() };
        Self::in_region(endpoint, self.region.clone(), self.credentials.clone()).with_route(route)
    }

    /// Makes the next call go to a machine that serves, with a call that needs no permission.
    pub(crate) async fn find_serving_machine(&self) {
        if self.is_from_profile && failover::is_choice_open() {
            // If no machine serves, the next call reports that.
            let _ = self.account().await;
        }
    }

    /// Returns a client that is bound to a machine that serves, for a caller with its own connections.
    pub async fn at_serving_machine(&self) -> Self {
        self.find_serving_machine().await;
        let last = failover::last_answer().filter(|_| self.is_from_profile);
        self.at(last.map_or_else(|| self.endpoint.clone(), |(url, _)| url))
    }

    /// Returns the Region. That of a profile is certain only after the first successful call.
    pub fn region(&self) -> &str {
        self.region.name()
    }

    /// Makes [`Self::region`] certain, if necessary with a call that needs no permission.
    pub async fn settle_region(&self) {
        if matches!(self.region, SigningRegion::Tentative { .. }) {
            // After a failure the Region stays. Calls in the Region of a key's ARN may still work.
            let _ = self.account().await;
        }
    }

    /// Overrides the Region that requests are signed for, unless `region` is `None`.
    #[must_use]
    pub fn with_region(self, region: Option<&str>) -> Self {
        Self {
            region: region.map_or(self.region, |name| SigningRegion::Fixed(name.into())),
            ..self
        }
    }

    /// Calls a KMS operation on a new connection.
    pub async fn call(&self, operation: &str, input: &Value) -> Result<Value> {
        self.call_service("kms", &format!("TrentService.{operation}"), input).await
    }

    /// Like [`Self::call`], for a change. Its error is [`UnfinishedChange`] if it may have been made.
    pub async fn change(&self, operation: &'static str, input: &Value) -> Result<Value> {
        self.call(operation, input).await.map_err(|error| mark_unfinished(operation, error))
    }

    /// Calls a service that speaks AWS JSON. `target` is the whole `x-amz-target`.
    pub async fn call_service(&self, service: &str, target: &str, input: &Value) -> Result<Value> {
        self.call_with_header(service, target, input, None).await
    }

    pub async fn call_with_header(
        &self,
        service: &str,
        target: &str,
        input: &Value,
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        let call_at = |url: Uri| async move {
            let client = self.at(url);
            client.send_json(service, target, input, header).await
        };
        failover::call(&self.endpoint, (self.is_from_profile, &self.route), target, call_at).await
    }

    async fn send_json(
        &self,
        service: &str,
        target: &str,
        input: &Value,
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        let headers = &Vec::from_iter(json_headers(target).into_iter().chain(header));
        let call_in = |region| async move {
            let request =
                self.signed_request(region, service, headers, serde_json::to_vec(input)?)?;
            let response =
                self.route.send_within(timeout_for(input), &self.endpoint, request).await?;
            self.parse_response((response.status().as_u16(), response.into_body()))
        };
        self.region.call(call_in).await
    }

    /// Calls a KMS operation on a pooled connection, without a timeout.
    pub async fn call_pooled(
        &self,
        pool: &PooledClient,
        operation: &str,
        input: &Value,
    ) -> Result<Value> {
        self.call_pooled_with_header(pool, operation, input, None).await
    }

    pub async fn call_pooled_with_header(
        &self,
        pool: &PooledClient,
        operation: &str,
        input: &Value,
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        let target = format!("TrentService.{operation}");
        let headers = Vec::from_iter(json_headers(&target).into_iter().chain(header));
        self.region.call(|region| self.call_pooled_in(region, pool, &headers, input)).await
    }

    async fn call_pooled_in(
        &self,
        region: &str,
        pool: &PooledClient,
        headers: &[(&'static str, &str)],
        input: &Value,
    ) -> Result<Value> {
        let mut request =
            self.signed_request(region, "kms", headers, serde_json::to_vec(input)?)?;
        let mut url = self.endpoint.clone().into_parts();
        url.path_and_query = request.uri().path_and_query().cloned();
        *request.uri_mut() = url.try_into().context("the endpoint needs https:// or http://")?;
        let response = pool.send(request, MAX_RESPONSE_BYTES).await;
        self.parse_response(response.with_context(|| format!("call {}", self.endpoint))?)
    }

    fn parse_response(&self, response: (u16, Bytes)) -> Result<Value> {
        parse_json_response(&self.endpoint, response).map_err(|mut error| {
            if let Some(ServiceError { message, .. }) = error.downcast_mut()
                && message.contains("scoped to a valid region")
            {
                let sources = "--region, AWS_REGION and the profile in ~/.aws/config choose it";
                *message = format!("The Region is {}; {sources}. {message}", self.region());
            }
            error
        })
    }

    pub fn endpoint(&self) -> &Uri {
        &self.endpoint
    }

    pub fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    pub async fn call_sts(&self, action: &str, fields: &[(&str, &str)]) -> Result<Response<Bytes>> {
        self.call_query(("sts", "2011-06-15"), action, fields, None).await
    }

    /// Calls a service that speaks AWS's Query protocol, given by its name and its version.
    pub async fn call_query(
        &self,
        (service, version): (&str, &str),
        action: &str,
        fields: &[(&str, &str)],
        header: Option<(&'static str, &str)>,
    ) -> Result<Response<Bytes>> {
        let common = [("Action", action), ("Version", version)];
        let body = &encode_form(common.into_iter().chain(fields.iter().copied()));
        let call_at = |url: Uri| async move {
            let client = self.at(url);
            client.send_form(service, body, header).await
        };
        failover::call(&self.endpoint, (self.is_from_profile, &self.route), action, call_at).await
    }

    async fn send_form(
        &self,
        service: &str,
        body: &str,
        header: Option<(&'static str, &str)>,
    ) -> Result<Response<Bytes>> {
        let content = ("content-type", "application/x-www-form-urlencoded; charset=utf-8");
        let headers = &Vec::from_iter([content].into_iter().chain(header));
        let call_in = |region| async move {
            let request =
                self.signed_request(region, service, headers, body.as_bytes().to_vec())?;
            sts::call_sts(&self.route, &self.endpoint, request).await
        };
        self.region.call(call_in).await
    }

    /// Returns the id of the caller's account.
    pub async fn account(&self) -> Result<String> {
        let response = self.call_sts("GetCallerIdentity", &[]).await?;
        sts::element_text(&String::from_utf8_lossy(response.body()), "Account")
            .context("STS named no account")
    }

    pub async fn caller_arn(&self) -> Result<String> {
        let response = self.call_sts("GetCallerIdentity", &[]).await?;
        sts::element_text(&String::from_utf8_lossy(response.body()), "Arn")
            .context("STS named no caller")
    }

    pub(crate) fn signed_request(
        &self,
        region: &str,
        service: &str,
        content: &[(&'static str, &str)],
        body: Vec<u8>,
    ) -> Result<Request<Full<Bytes>>> {
        let authority = self.endpoint.authority().context("the endpoint has no host")?.as_str();
        let mut headers = HeaderMap::new();
        headers.insert("host", HeaderValue::from_str(authority)?);
        for (name, value) in content {
            headers.insert(*name, HeaderValue::from_str(value)?);
        }
        let credentials = sigv4::Credentials {
            access_key_id: &self.credentials.access_key_id,
            secret_access_key: &self.credentials.secret_access_key,
            session_token: self.credentials.session_token.as_ref().map(|token| token.as_str()),
        };
        signed_post(&credentials, region, service, headers, body.into())
    }
}

pub(crate) fn parse_json_response(endpoint: &Uri, (status, body): (u16, Bytes)) -> Result<Value> {
    if status == 200 {
        return if body.is_empty() {
            Ok(Value::Null)
        } else {
            serde_json::from_slice(&body).with_context(|| NoAnswer("read the answer".into()))
        };
    }
    let Ok(error) = serde_json::from_slice::<Value>(&body) else {
        if let Some(reason) = plain_reason(status, &body) {
            return Err(anyhow!("{endpoint} answered with status {status}: {reason}"));
        }
        let text = format!(
            "{endpoint} answered with status {status} and not with AWS JSON; check that the endpoint \
            is a KMS, and write https:// if it has TLS"
        );
        // A proxy may have passed the request on before it gave up.
        return Err(if matches!(status, 500 | 502..=504) {
            NoAnswer(text).into()
        } else {
            anyhow!(text)
        });
    };
    // Some services put a namespace before the code, and some write `Message`.
    let code = json_string_field(&error, "__type").rsplit('#').next().unwrap_or_default().into();
    let message: String =
        error["message"].as_str().unwrap_or(json_string_field(&error, "Message")).into();
    let outcome = ChangeOutcome::of_response(status, error[ChangeOutcome::JSON_MEMBER].as_str());
    Err(ServiceError { code, message, outcome }.into())
}

fn timeout_for(input: &Value) -> Duration {
    let is_rsa = |member: &&str| json_string_field(input, member).starts_with("RSA_");
    let generates_rsa = ["KeySpec", "KeyPairSpec", "WrappingKeySpec"].iter().any(is_rsa);
    if generates_rsa { RSA_GENERATION_TIMEOUT } else { TIMEOUT }
}

pub(crate) fn json_headers(target: &str) -> [(&'static str, &str); 2] {
    [("content-type", "application/x-amz-json-1.1"), ("x-amz-target", target)]
}

/// Builds a POST request for the path `/`. The signature covers all `headers`.
pub fn signed_post(
    credentials: &sigv4::Credentials<'_>,
    region: &str,
    service: &str,
    mut headers: HeaderMap,
    body: Bytes,
) -> Result<Request<Full<Bytes>>> {
    let signing = sigv4::Request {
        method: "POST",
        path: "/",
        query: "",
        headers: &headers,
        authority: None,
        presigned: None,
        body: &body,
    };
    headers.extend(sigv4::sign(&signing, credentials, region, service, now())?);
    let mut request = Request::post("/").body(Full::new(body))?;
    *request.headers_mut() = headers;
    Ok(request)
}

pub fn now() -> UnixMillis {
    let elapsed = UNIX_EPOCH.elapsed().unwrap_or_default();
    UnixMillis(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_generation_of_an_rsa_key_may_take_long() {
        assert_eq!(timeout_for(&json!({ "WrappingKeySpec": "RSA_4096" })), RSA_GENERATION_TIMEOUT);
        assert_eq!(timeout_for(&json!({ "KeySpec": "RSA_3072" })), RSA_GENERATION_TIMEOUT);
        assert_eq!(timeout_for(&json!({ "KeySpec": "SYMMETRIC_DEFAULT" })), TIMEOUT);
    }
}
