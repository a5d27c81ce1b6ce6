//! Signs outgoing requests, with the same canonicalisation that verification uses.

use http::HeaderMap;
use http::header::{self, AUTHORIZATION, HeaderName, HeaderValue};
use keystead_crypto::digest::sha256;
use keystead_types::{UnixMillis, lower_hex};
use thiserror::Error;

use crate::{
    ALGORITHM, AbsentHeader, AmzDate, PathRule, Request, SCOPE_TERMINATOR, SigningKey,
    canonical_request, string_to_sign,
};

#[derive(Clone, Copy)]
pub struct Credentials<'a> {
    pub access_key_id: &'a str,
    pub secret_access_key: &'a str,
    pub session_token: Option<&'a str>,
}

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SignError {
    /// The request has neither a `host` header nor an authority.
    #[error(transparent)]
    MissingHost(#[from] AbsentHeader),
    /// The access key, Region, service or session token is not a valid header value.
    #[error("the {0} holds characters that cannot be sent in a header")]
    InvalidHeaderValue(&'static str),
}

/// Headers that are not signed, because proxies and clients change them in transit.
const UNSIGNED_HEADERS: [HeaderName; 6] = [
    AUTHORIZATION,
    header::CONNECTION,
    header::EXPECT,
    header::TE,
    header::TRANSFER_ENCODING,
    header::USER_AGENT,
];

/// Signs a request for a Region and service, and returns the headers to set on it:
/// `x-amz-date`, `x-amz-security-token` when there is a token, and `authorization`.
pub fn sign(
    request: &Request<'_>,
    credentials: &Credentials<'_>,
    region: &str,
    service: &str,
    now: UnixMillis,
) -> Result<HeaderMap, SignError> {
    let date = AmzDate::at(now);
    let mut added = HeaderMap::new();
    added.insert(AmzDate::HEADER, header_value(&date.text, "date")?);
    if let Some(token) = credentials.session_token {
        let mut token = header_value(token, "session token")?;
        token.set_sensitive(true);
        added.insert("x-amz-security-token", token);
    }
    let mut headers = request.headers.clone();
    for (name, value) in &added {
        headers.insert(name, value.clone());
    }

    let mut names: Vec<&str> = headers
        .keys()
        .filter(|name| !UNSIGNED_HEADERS.contains(name))
        .map(HeaderName::as_str)
        .collect();
    names.push("host");
    names.sort_unstable();
    names.dedup();

    let body_hash = lower_hex(&sha256(request.body));
    let signed = Request { headers: &headers, ..*request };
    let canonical = canonical_request(&signed, &names, &body_hash, PathRule::Normalized)?;
    let scope = format!("{}/{region}/{service}/{SCOPE_TERMINATOR}", date.day());
    let key = SigningKey::derive(credentials.secret_access_key, date.day(), region, service);
    let signature = key.sign(string_to_sign(&date, &scope, &canonical).as_bytes());
    let authorization = format!(
        "{ALGORITHM} Credential={}/{scope}, SignedHeaders={}, Signature={signature}",
        credentials.access_key_id,
        names.join(";"),
    );
    added.insert(AUTHORIZATION, header_value(&authorization, "access key, region or service")?);
    Ok(added)
}

fn header_value(text: &str, what: &'static str) -> Result<HeaderValue, SignError> {
    HeaderValue::from_str(text).map_err(|_| SignError::InvalidHeaderValue(what))
}
