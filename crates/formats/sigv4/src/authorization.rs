//! Parses and checks the `Authorization` header and the related date and session token headers.

use crate::date::{AmzDate, format_iso_basic};
use crate::rejection::{MAX_SIGNED_HEADERS, truncate_for_error};
use crate::request::header_value_text;
use crate::{
    ALGORITHM, ExpectedScope, MAX_SKEW_SECONDS, QuerySignature, Rejection, Request,
    SCOPE_TERMINATOR,
};
use http::header::{AUTHORIZATION, DATE, HOST};
use http::{HeaderMap, HeaderName};
use keystead_types::UnixMillis;
use smallvec::SmallVec;

/// The maximum length of an `Authorization` or date header in bytes, enough for 100 header names.
const MAX_HEADER_BYTES: usize = 8 * 1024;
/// Longest session token, in bytes; AWS's are below 4 KiB.
const MAX_TOKEN_BYTES: usize = 16 * 1024;

static AUTHORIZATION_HEADER: HeaderName = AUTHORIZATION;
static DATE_HEADER: HeaderName = DATE;
static AMZ_DATE_HEADER: HeaderName = HeaderName::from_static(AmzDate::HEADER);
static TOKEN_HEADER: HeaderName = HeaderName::from_static("x-amz-security-token");

type HeaderNames<'a> = SmallVec<&'a str, 10>;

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
    pub signed_headers: HeaderNames<'a>,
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
    let header = single_header(request.headers, &AUTHORIZATION_HEADER, MAX_HEADER_BYTES)?;
    match (request.presigned, header) {
        (Some(presigned), None) => return parse_presigned(presigned),
        (Some(_), Some(_)) => return Err(Rejection::SignedTwice),
        (None, _) if has_presigned_parameters(request.query) => return Err(Rejection::Presigned),
        (None, _) => {}
    }
    let header = header.ok_or(Rejection::MissingAuthentication)?;
    if request.headers.get_all(HOST).iter().nth(1).is_some() {
        return Err(Rejection::RepeatedHeader("host"));
    }
    let parameters = Parameters::parse(header)?;
    let date = request_date(request.headers)?;
    let has_date = date.is_some();
    let (Some(credential), Some(signed_headers), Some(signature), Some(date)) =
        (parameters.credential, parameters.signed_headers, parameters.signature, date)
    else {
        return Err(parameters.missing_parts_error(has_date));
    };
    let [access_key_id, scope_date, region, service, terminator] = split_credential(credential)?;
    let authorization = Authorization {
        access_key_id,
        scope_date,
        region,
        service,
        signed_headers: split_signed_headers(signed_headers)?,
        signature,
        session_token: single_header(request.headers, &TOKEN_HEADER, MAX_TOKEN_BYTES)?,
        date,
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
        self.signed_headers.contains(&header)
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
        let (algorithm, rest) = header
            .split_at(memchr::memchr2(b' ', b'\t', header.as_bytes()).unwrap_or(header.len()));
        if algorithm != ALGORITHM && rest.is_empty() {
            return Err(Rejection::NoAlgorithm);
        }
        if algorithm != ALGORITHM {
            // Do not quote the rest of the header: with another scheme it may be a password.
            return Err(Rejection::of_algorithm(algorithm));
        }
        let mut parameters = Self::default();
        for part in split(rest, b',').map(str::trim).filter(|part| !part.is_empty()) {
            let (name, value) = split_once(part, b'=').ok_or(Rejection::NotKeyValue)?;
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
    !query.is_empty()
        && query
            .split('&')
            .filter_map(|pair| pair.split('=').next())
            .any(|name| name == "X-Amz-Signature" || name == "X-Amz-Algorithm")
}

/// Returns the text of a header that may occur at most once.
fn single_header<'a>(
    headers: &'a HeaderMap,
    name: &'static HeaderName,
    max_bytes: usize,
) -> Result<Option<&'a str>, Rejection> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(Rejection::RepeatedHeader(name.as_str()));
    }
    match header_value_text(value) {
        Some(text) if text.len() <= max_bytes => Ok(Some(text)),
        _ => Err(Rejection::UnreadableHeader(name.as_str())),
    }
}

fn request_date(headers: &HeaderMap) -> Result<Option<AmzDate>, Rejection> {
    let malformed = |text: &str| Rejection::MalformedDate(truncate_for_error(text));
    if let Some(text) = single_header(headers, &AMZ_DATE_HEADER, MAX_HEADER_BYTES)? {
        return AmzDate::from_amz_date(text).map(Some).ok_or_else(|| malformed(text));
    }
    match single_header(headers, &DATE_HEADER, MAX_HEADER_BYTES)? {
        Some(text) => AmzDate::from_http_date(text).map(Some).ok_or_else(|| malformed(text)),
        None => Ok(None),
    }
}

fn split_credential(credential: &str) -> Result<[&str; 5], Rejection> {
    let mut rest = split(credential, b'/');
    let parts = std::array::from_fn(|_| rest.next().unwrap_or_default());
    let is_complete = !parts.contains(&"") && rest.next().is_none();
    if is_complete { Ok(parts) } else { Err(Rejection::MalformedCredential) }
}

/// Like `str::split_once` with an ASCII character, but quicker.
fn split_once(text: &str, separator: u8) -> Option<(&str, &str)> {
    let at = memchr::memchr(separator, text.as_bytes())?;
    Some((&text[..at], &text[at + 1..]))
}

fn split(text: &str, separator: u8) -> impl Iterator<Item = &str> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let Some((part, after)) = split_once(rest?, separator) else { return rest.take() };
        rest = Some(after);
        Some(part)
    })
}

/// Splits `SignedHeaders`. Names must ascend strictly, so that each header is read only once.
fn split_signed_headers(list: &str) -> Result<HeaderNames<'_>, Rejection> {
    let names = HeaderNames::from_iter(split(list, b';').take(MAX_SIGNED_HEADERS + 1));
    let has_upper_case = list.bytes().fold(false, |any, byte| any | byte.is_ascii_uppercase());
    let ascending = names.windows(2).all(|pair| pair[0] < pair[1]);
    match names.len() <= MAX_SIGNED_HEADERS && ascending && !has_upper_case && !names.contains(&"")
    {
        true => Ok(names),
        false => Err(Rejection::MalformedSignedHeaders),
    }
}
