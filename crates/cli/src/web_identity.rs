//! Exchanges an OIDC token for a role's temporary credentials.

use std::path::Path;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use clap::Args;
use http::{Request, Response, Uri};
use http_body_util::Full;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::exchange::{ServiceError, form, send};

const SESSION_NAME: &str = "keystead";

/// A role to assume.
#[derive(Args)]
pub struct RoleArguments {
    /// ARN of the role to assume.
    #[arg(long, env = "AWS_ROLE_ARN", value_name = "ARN")]
    pub role_arn: String,
    /// Endpoint of the service.
    #[arg(long, env = "AWS_ENDPOINT_URL_STS", value_name = "URL")]
    pub endpoint: Uri,
    /// Role session name.
    #[arg(long, env = "AWS_ROLE_SESSION_NAME", default_value = SESSION_NAME, value_name = "NAME")]
    pub session_name: String,
    /// Duration of the credentials in seconds.
    #[arg(long, value_name = "SECONDS")]
    pub duration: Option<u32>,
}

impl RoleArguments {
    /// Builds the arguments from the environment. `AWS_ENDPOINT_URL_STS` overrides `endpoint`.
    pub fn from_environment(role_arn: String, endpoint: Uri) -> Result<Self> {
        let named = std::env::var("AWS_ENDPOINT_URL_STS").ok();
        let endpoint = named.map_or(Ok(endpoint), |url| url.parse());
        let session_name = std::env::var("AWS_ROLE_SESSION_NAME");
        Ok(Self {
            role_arn,
            endpoint: endpoint.context("read AWS_ENDPOINT_URL_STS")?,
            session_name: session_name.unwrap_or_else(|_| SESSION_NAME.to_owned()),
            duration: None,
        })
    }

    /// Assumes the role with the token in a file.
    pub async fn assume_with_file(&self, path: &Path) -> Result<Value> {
        let token = std::fs::read_to_string(path).map(Zeroizing::new);
        let token = token.with_context(|| format!("read the token {}", path.display()))?;
        self.assume(token.trim()).await
    }

    /// Assumes the role with a token. Returns credentials in the format of `credential_process`.
    pub async fn assume(&self, token: &str) -> Result<Value> {
        let endpoint = &self.endpoint;
        let request = Request::post("/")
            .header("content-type", "application/x-www-form-urlencoded; charset=utf-8")
            .body(Full::new(Bytes::from(self.form(token))))?;
        credentials(endpoint, &call_sts(endpoint, request).await?)
    }

    fn form(&self, token: &str) -> String {
        let seconds = self.duration.map(|seconds| seconds.to_string());
        let parameters = [
            ("Action", "AssumeRoleWithWebIdentity"),
            ("Version", "2011-06-15"),
            ("RoleArn", &self.role_arn),
            ("RoleSessionName", &self.session_name),
            ("WebIdentityToken", token),
        ];
        let duration = seconds.as_deref().map(|seconds| ("DurationSeconds", seconds));
        form(parameters.into_iter().chain(duration))
    }
}

/// Sends a request to STS. An error response becomes a [`ServiceError`].
pub async fn call_sts(endpoint: &Uri, request: Request<Full<Bytes>>) -> Result<Response<Bytes>> {
    let response = send(endpoint, request).await?;
    let status = response.status().as_u16();
    if status == 200 {
        return Ok(response);
    }
    let answer = String::from_utf8_lossy(response.body());
    let Some(code) = element(&answer, "Code") else {
        bail!(
            "{endpoint} answered with status {status} and not with an STS error; check that the \
            endpoint is a KMS"
        );
    };
    let message = element(&answer, "Message").unwrap_or_default();
    Err(ServiceError { code, message }.into())
}

/// Converts the credentials in an STS response to the format of `credential_process`.
pub fn credentials(endpoint: &Uri, response: &Response<Bytes>) -> Result<Value> {
    let answer = std::str::from_utf8(response.body()).context("the answer is not UTF-8 text")?;
    let member = |name: &str| {
        element(answer, name).with_context(|| format!("the answer of {endpoint} has no {name}"))
    };
    Ok(json!({
        "Version": 1,
        "AccessKeyId": member("AccessKeyId")?,
        "SecretAccessKey": member("SecretAccessKey")?,
        "SessionToken": member("SessionToken")?,
        "Expiration": member("Expiration")?,
    }))
}

/// Returns the text of the first element named `name`. These STS elements have no attributes.
fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    let entities =
        [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"), ("&amp;", "&")];
    let plain = entities.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
    Some(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xml_element_text_is_extracted_and_unescaped() {
        let xml = "<A><Code>Denied</Code><Message>a &lt;b&gt; &amp;lt; &apos;</Message></A>";
        assert_eq!(element(xml, "Code").as_deref(), Some("Denied"));
        assert_eq!(element(xml, "Message").as_deref(), Some("a <b> &lt; '"));
        assert_eq!(element(xml, "None"), None);
        assert_eq!(element("<Code>x", "Code"), None);
    }
}
