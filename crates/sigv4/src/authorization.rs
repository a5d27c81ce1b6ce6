//! Parses and checks the `Authorization` header and the related date and session token headers.

use crate::date::{AmzDate, format_iso_basic};
use crate::rejection::{MAX_SIGNED_HEADERS, truncate_for_error};
use crate::{
    ALGORITHM, ExpectedScope, MAX_SKEW_SECONDS, QuerySignature, Rejection, Request,
    SCOPE_TERMINATOR,
};
use http::HeaderMap;
use keystead_types::UnixMillis;

/// The maximum length of an `Authorization` or date header in bytes, enough for 100 header names.
const MAX_HEADER_BYTES: usize = 8 * 1024;
/// Longest session token, in bytes; AWS's are below 4 KiB.
const MAX_TOKEN_BYTES: usize = 16 * 1024;

/// A parsed `Authorization` header with the request's date and session token. None of it can be
/// trusted until the signature is verified.
#[derive(Clone)]
pub struct Authorization<'a> {
    pub access_key_id: &'a str,
    /// Day of the credential scope, `yyyymmdd`.
    pub scope_date: &'a str,
    /// Region of the credential scope.
    pub region: &'a str,
    /// Service of the credential scope.
    pub service: &'a str,
    /// Names of the signed headers: lower case, strictly ascending.
    pub signed_headers: Vec<&'a str>,
    /// The signature as sent. A valid one has 64 hexadecimal digits.
    pub signature: &'a str,
    /// `X-Amz-Security-Token`, if any.
    pub session_token: Option<&'a str>,
    pub date: AmzDate,
    /// The number of seconds after `date` for which the signature is valid.
    pub ttl_seconds: i64,
}

/// Parses the signature data of a request. This is cheap and needs no secret.
pub fn parse<'a>(request: &Request<'a>) -> Result<Authorization<'a>, Rejection> {
    let header = single_header(request.headers, "authorization", MAX_HEADER_BYTES)?;
    match (request.presigned, header) {
        (Some(presigned), None) => return parse_presigned(presigned),
        (Some(_), Some(_)) => return Err(Rejection::SignedTwice),
        (None, _) if has_presigned_parameters(request.query) => return Err(Rejection::Presigned),
        (None, _) => {}
    }
    let header = header.ok_or(Rejection::MissingAuthentication)?;
    if request.headers.get_all("host").iter().nth(1).is_some() {
        return Err(Rejection::RepeatedHeader("host"));
    }
    let parameters = Parameters::parse(header)?;
    let date = request_date(request.headers)?;
    let (Some(credential), Some(signed_headers), Some(signature), Some(date)) =
        (parameters.credential, parameters.signed_headers, parameters.signature, date.as_ref())
    else {
        return Err(parameters.missing_parts_error(date.is_some()));
    };
    let [access_key_id, scope_date, region, service, terminator] = split_credential(credential)?;
    let authorization = Authorization {
        access_key_id,
        scope_date,
        region,
        service,
        signed_headers: split_signed_headers(signed_headers)?,
        signature,
        session_token: single_header(request.headers, "x-amz-security-token", MAX_TOKEN_BYTES)?,
        date: date.clone(),
        ttl_seconds: MAX_SKEW_SECONDS,
    };
    match terminator {
        SCOPE_TERMINATOR => Ok(authorization),
        _ => Err(Rejection::WrongTerminator),
    }
}

fn parse_presigned(presigned: &QuerySignature) -> Result<Authorization<'_>, Rejection> {
    let [access_key_id, scope_date, region, service, terminator] =
        split_credential(&presigned.credential)?;
    if terminator != SCOPE_TERMINATOR {
        return Err(Rejection::WrongTerminator);
    }
    Ok(Authorization {
        access_key_id,
        scope_date,
        region,
        service,
        signed_headers: split_signed_headers(&presigned.signed_headers)?,
        signature: &presigned.signature,
        session_token: presigned.session_token.as_deref(),
        date: presigned.date.clone(),
        ttl_seconds: presigned.ttl_seconds,
    })
}

/// Returns the Region of the credential scope without validating the header. That is enough to
/// route the request; the handler then parses and verifies the signature.
pub fn scoped_region(headers: &HeaderMap) -> Option<&str> {
    credential_field(headers, 2)
}

/// Returns the service of the credential scope without validating the header.
pub fn scoped_service(headers: &HeaderMap) -> Option<&str> {
    credential_field(headers, 3)
}

fn credential_field(headers: &HeaderMap, index: usize) -> Option<&str> {
    let header = headers.get("authorization")?.to_str().ok()?;
    let (_, credential) = header.split_once("Credential=")?;
    credential.split('/').nth(index)
}

impl Authorization<'_> {
    /// The credential scope without the access key.
    pub fn scope(&self) -> String {
        [self.scope_date, self.region, self.service, SCOPE_TERMINATOR].join("/")
    }

    /// Whether the header (lower case) is among the signed ones.
    pub fn is_header_signed(&self, header: &str) -> bool {
        self.signed_headers.binary_search(&header).is_ok()
    }

    /// Runs the checks that need no secret: Region, service, scope date and clock. Also requires a
    /// session token with a temporary key (`ASIA…`), and forbids it with a long-term key (`AKIA…`).
    pub fn check(&self, now: UnixMillis, expect: &ExpectedScope<'_>) -> Result<(), Rejection> {
        if !expect.regions.contains(&self.region) {
            return Err(Rejection::WrongRegion);
        }
        if !expect.services.contains(&self.service) {
            let services = expect.services.iter().map(|&name| name.to_owned()).collect();
            return Err(Rejection::WrongService(services));
        }
        if self.scope_date != self.date.day() {
            return Err(Rejection::WrongScopeDate {
                scope_day: truncate_for_error(self.scope_date),
                request_day: self.date.day().to_owned(),
                request_time: self.date.text.clone(),
            });
        }
        self.check_clock(i64::try_from(now.seconds()).unwrap_or(i64::MAX))?;
        let has_token = self.session_token.is_some();
        let (long_term, temporary) =
            (self.access_key_id.starts_with("AKIA"), self.access_key_id.starts_with("ASIA"));
        match (long_term && has_token) || (temporary && !has_token) {
            true => Err(Rejection::InvalidToken),
            false => Ok(()),
        }
    }

    fn check_clock(&self, now: i64) -> Result<(), Rejection> {
        let (earliest, latest) =
            (now.saturating_sub(self.ttl_seconds), now.saturating_add(MAX_SKEW_SECONDS));
        let signed = || self.date.text.clone();
        if self.date.unix_secs < earliest {
            let signed_at = signed();
            let (limit, now) = (format_iso_basic(earliest), format_iso_basic(now));
            return Err(Rejection::Expired {
                signed_at,
                limit,
                now,
                ttl_seconds: self.ttl_seconds,
            });
        }
        if self.date.unix_secs > latest {
            let signed_at = signed();
            return Err(Rejection::NotYetCurrent {
                signed_at,
                limit: format_iso_basic(latest),
                now: format_iso_basic(now),
            });
        }
        Ok(())
    }
}

/// The three parameters of the `Authorization` header, each of which may be missing.
#[derive(Default)]
struct Parameters<'a> {
    credential: Option<&'a str>,
    signed_headers: Option<&'a str>,
    signature: Option<&'a str>,
}

impl<'a> Parameters<'a> {
    fn parse(header: &'a str) -> Result<Self, Rejection> {
        let header = header.trim();
        let (algorithm, rest) = header.split_once([' ', '\t']).unwrap_or((header, ""));
        if algorithm != ALGORITHM && rest.is_empty() {
            return Err(Rejection::NoAlgorithm);
        }
        if algorithm != ALGORITHM {
            // Do not quote the rest of the header: with another scheme it may be a password.
            return Err(Rejection::UnsupportedAlgorithm(truncate_for_error(algorithm)));
        }
        let mut parameters = Self::default();
        for part in rest.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let (name, value) = part.split_once('=').ok_or(Rejection::NotKeyValue)?;
            let slot = match name {
                "Credential" => &mut parameters.credential,
                "SignedHeaders" => &mut parameters.signed_headers,
                "Signature" => &mut parameters.signature,
                _ => return Err(Rejection::UnexpectedParameter(truncate_for_error(name))),
            };
            if slot.is_some() {
                return Err(Rejection::UnexpectedParameter(truncate_for_error(name)));
            }
            // Store even an empty value, to detect a repetition. Empty values are dropped below.
            *slot = Some(value);
        }
        Ok(parameters.without_empty_values())
    }

    fn without_empty_values(self) -> Self {
        let full = |value: Option<&'a str>| value.filter(|text| !text.is_empty());
        Self {
            credential: full(self.credential),
            signed_headers: full(self.signed_headers),
            signature: full(self.signature),
        }
    }

    fn missing_parts_error(&self, has_date: bool) -> Rejection {
        let sentences = [
            (self.credential.is_some(), "Authorization header requires 'Credential' parameter."),
            (self.signature.is_some(), "Authorization header requires 'Signature' parameter."),
            (
                self.signed_headers.is_some(),
                "Authorization header requires 'SignedHeaders' parameter.",
            ),
            (
                has_date,
                "Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' \
                 header.",
            ),
        ];
        Rejection::MissingParts(
            sentences.into_iter().filter(|(present, _)| !present).map(|(_, text)| text).collect(),
        )
    }
}

fn has_presigned_parameters(query: &str) -> bool {
    query
        .split('&')
        .filter_map(|pair| pair.split('=').next())
        .any(|name| name == "X-Amz-Signature" || name == "X-Amz-Algorithm")
}

/// Returns the text of a header that may occur at most once.
fn single_header<'a>(
    headers: &'a HeaderMap,
    name: &'static str,
    max_bytes: usize,
) -> Result<Option<&'a str>, Rejection> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(Rejection::RepeatedHeader(name));
    }
    match value.to_str() {
        Ok(text) if text.len() <= max_bytes => Ok(Some(text)),
        _ => Err(Rejection::UnreadableHeader(name)),
    }
}

fn request_date(headers: &HeaderMap) -> Result<Option<AmzDate>, Rejection> {
    let malformed = |text: &str| Rejection::MalformedDate(truncate_for_error(text));
    if let Some(text) = single_header(headers, AmzDate::HEADER, MAX_HEADER_BYTES)? {
        return AmzDate::from_amz_date(text).map(Some).ok_or_else(|| malformed(text));
    }
    match single_header(headers, "date", MAX_HEADER_BYTES)? {
        Some(text) => AmzDate::from_http_date(text).map(Some).ok_or_else(|| malformed(text)),
        None => Ok(None),
    }
}

fn split_credential(credential: &str) -> Result<[&str; 5], Rejection> {
    let parts: Vec<&str> = credential.splitn(6, '/').collect();
    <[&str; 5]>::try_from(parts)
        .ok()
        .filter(|parts| parts.iter().all(|part| !part.is_empty()))
        .ok_or(Rejection::MalformedCredential)
}

/// Splits `SignedHeaders`. Names must ascend strictly, so that each header is read only once.
fn split_signed_headers(list: &str) -> Result<Vec<&str>, Rejection> {
    let mut names = Vec::with_capacity(8);
    names.extend(list.split(';').take(MAX_SIGNED_HEADERS + 1));
    let lower_case =
        |name: &&str| !name.is_empty() && !name.bytes().any(|byte| byte.is_ascii_uppercase());
    let ascending = names.windows(2).all(|pair| pair[0] < pair[1]);
    match names.len() <= MAX_SIGNED_HEADERS && ascending && names.iter().all(lower_case) {
        true => Ok(names),
        false => Err(Rejection::MalformedSignedHeaders),
    }
}
