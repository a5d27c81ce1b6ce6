//! Calls to STS, such as the exchange of an OIDC token for a role's temporary credentials.

use std::path::Path;

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::{Request, Response, Uri};
use http_body_util::Full;
use keystead_types::ChangeOutcome;
use serde_json::{Value, json};
use xmlparser::{ElementEnd, Reference, Stream, Token, Tokenizer};
use zeroize::Zeroizing;

use crate::failover;
use crate::route::Route;
use crate::transport::{NoAnswer, ServiceError, encode_form, plain_reason};
use crate::warning::warn;

pub const DEFAULT_SESSION_NAME: &str = "keystead";

/// A role to assume, and the STS endpoint to ask.
#[derive(Clone)]
pub struct RoleToAssume {
    pub role_arn: String,
    pub endpoint: Uri,
    /// Whether this is the profile's endpoint of KMS, so that its other machines may stand in.
    pub is_from_profile: bool,
    pub session_name: Option<String>,
    pub duration_seconds: Option<u32>,
    pub route: Route,
}

impl RoleToAssume {
    pub async fn assume_with_token_file(&self, path: &Path) -> Result<Value> {
        let token = keystead_files::text::read(path).map(Zeroizing::new);
        let token = token.with_context(|| match path.to_string_lossy() {
            name if name.starts_with("eyJ") => {
                "read the token file, whose name is a token (redacted)".to_owned()
            }
            name => format!("read the token {name}"),
        })?;
        self.assume(token.trim()).await
    }

    /// Calls AssumeRoleWithWebIdentity. Returns credentials in the format of `credential_process`.
    pub async fn assume(&self, token: &str) -> Result<Value> {
        let endpoint = &self.endpoint;
        let call_at = |url: Uri| async move {
            let request = Request::post("/")
                .header("content-type", "application/x-www-form-urlencoded; charset=utf-8")
                .body(Full::new(Bytes::from(self.encode_form(token))))?;
            call_sts(&self.route, &url, request).await
        };
        let action = "AssumeRoleWithWebIdentity";
        let response =
            failover::call(endpoint, (self.is_from_profile, &self.route), action, call_at).await?;
        let session = element_text(&String::from_utf8_lossy(response.body()), "Arn");
        if let Some((asked, session)) = self.session_name.as_deref().zip(session)
            && session.rsplit('/').next() != Some(asked)
        {
            warn(&format!(
                "the token's claim role_session_name replaces the name {asked}: the session is {session}"
            ));
        }
        parse_credentials(endpoint, &response)
    }

    fn encode_form(&self, token: &str) -> String {
        let seconds = self.duration_seconds.map(|seconds| seconds.to_string());
        let name = self.session_name.clone().or_else(|| claimed_session_name(token));
        let parameters = [
            ("Action", "AssumeRoleWithWebIdentity"),
            ("Version", "2011-06-15"),
            ("RoleArn", &self.role_arn),
            ("RoleSessionName", name.as_deref().unwrap_or(DEFAULT_SESSION_NAME)),
            ("WebIdentityToken", token),
        ];
        let duration = seconds.as_deref().map(|seconds| ("DurationSeconds", seconds));
        encode_form(parameters.into_iter().chain(duration))
    }
}

/// Returns the session name that the token claims, if it is valid in a request. A node of 0.4.0
/// accepts no other name.
pub fn claimed_session_name(token: &str) -> Option<String> {
    let names = ["https://aws.amazon.com/role_session_name", "role_session_name"];
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_+=,.@-".contains(c);
    let claimed = names.iter().find_map(|name| unverified_claim(token, name));
    claimed.filter(|name| (2..=64).contains(&name.len()) && name.chars().all(is_allowed))
}

pub fn unverified_claim(token: &str, name: &str) -> Option<String> {
    Some(unverified_claims(token)?.get(name)?.as_str()?.to_owned())
}

pub fn unverified_claims(token: &str) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

/// Sends a request to STS. An error response becomes a [`ServiceError`].
pub async fn call_sts(
    route: &Route,
    endpoint: &Uri,
    request: Request<Full<Bytes>>,
) -> Result<Response<Bytes>> {
    let response = route.send(endpoint, request).await?;
    let status = response.status().as_u16();
    if status == 200 {
        return Ok(response);
    }
    let answer = String::from_utf8_lossy(response.body());
    let Some(code) = element_text(&answer, "Code") else {
        if let Some(reason) = plain_reason(status, response.body()) {
            bail!("{endpoint} answered with status {status}: {reason}");
        }
        let text = format!(
            "{endpoint} answered with status {status} and not with an STS error; check that the \
            endpoint is a KMS"
        );
        // A proxy may have passed the request on before it gave up.
        if matches!(status, 500 | 502..=504) {
            return Err(NoAnswer(text).into());
        }
        bail!(text);
    };
    let message = element_text(&answer, "Message").unwrap_or_default();
    Err(ServiceError { code, message, outcome: ChangeOutcome::of_response(status, None) }.into())
}

/// Converts the credentials in an STS response to the format of `credential_process`.
pub fn parse_credentials(endpoint: &Uri, response: &Response<Bytes>) -> Result<Value> {
    let answer = std::str::from_utf8(response.body()).context("the answer is not UTF-8 text")?;
    let member = |name: &str| {
        element_text(answer, name)
            .with_context(|| format!("the answer of {endpoint} has no {name}"))
    };
    Ok(json!({
        "Version": 1,
        "AccessKeyId": member("AccessKeyId")?,
        "SecretAccessKey": member("SecretAccessKey")?,
        "SessionToken": member("SessionToken")?,
        "Expiration": member("Expiration")?,
    }))
}

/// Returns the text of the first element named `name`.
pub fn element_text(xml: &str, name: &str) -> Option<String> {
    let mut tokens = Tokenizer::from(xml).map_while(Result::ok);
    tokens.find(|token| matches!(token, Token::ElementStart { local, .. } if *local == name))?;
    let mut content = String::new();
    loop {
        match tokens.next()? {
            Token::Text { text } => content.extend(unescape(text.as_str())),
            Token::ElementEnd { end: ElementEnd::Close(..), .. } => return Some(content),
            Token::ElementEnd { end: ElementEnd::Empty, .. } => return None,
            _ => {}
        }
    }
}

/// Replaces XML escapes such as `&lt;` by their characters.
pub(crate) fn unescape(mut text: &str) -> impl Iterator<Item = char> {
    std::iter::from_fn(move || {
        let mut stream = Stream::from(text);
        let (character, length) = match stream.try_consume_reference() {
            Some(Reference::Char(character)) => (character, stream.pos()),
            _ => text.chars().next().map(|character| (character, character.len_utf8()))?,
        };
        text = &text[length..];
        Some(character)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xml_element_text_is_extracted_and_unescaped() {
        let xml = "<A><Code>Denied</Code><Message>a &lt;b&gt; &amp;lt; &apos;</Message></A>";
        assert_eq!(element_text(xml, "Code").as_deref(), Some("Denied"));
        assert_eq!(element_text(xml, "Message").as_deref(), Some("a <b> &lt; '"));
        assert_eq!(element_text(xml, "None"), None);
        assert_eq!(element_text("<Code>x", "Code"), None);
    }
}
