//! The canonical request and the string to sign.

use http::HeaderMap;
use keystead_crypto::digest::sha256;
use keystead_types::hash_text;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};

use crate::date::AmzDate;
use crate::{ALGORITHM, AbsentHeader, Request};

/// How the path is encoded in the canonical request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PathRule {
    /// The path with dot segments resolved (RFC 3986, section 5.2.4) and repeated slashes merged,
    /// then percent-encoded a second time.
    Normalized,
    /// The path as sent, percent-encoded a second time.
    DoubleEncoded,
    /// The path exactly as sent, as in S3.
    Verbatim,
}

/// Builds the canonical request. `signed_headers` must be lower case and sorted, and `body_hash`
/// hexadecimal. Returns bytes, because header values need not be UTF-8.
pub fn canonical_request(
    request: &Request<'_>,
    signed_headers: &[&str],
    body_hash: &str,
    path: PathRule,
) -> Result<Vec<u8>, AbsentHeader> {
    let mut out = Vec::with_capacity(1024);
    out.extend_from_slice(request.method.as_bytes());
    out.push(b'\n');
    push_path(&mut out, request.path, path);
    out.push(b'\n');
    if !request.query.is_empty() {
        push_query(&mut out, request.query);
    }
    out.push(b'\n');
    for name in signed_headers {
        out.extend_from_slice(name.as_bytes());
        out.push(b':');
        match request.authority {
            Some(authority) if *name == "host" => push_header_value(&mut out, authority.as_bytes()),
            _ => push_header(&mut out, request.headers, name)?,
        }
        out.push(b'\n');
    }
    out.push(b'\n');
    push_joined(&mut out, signed_headers, b';');
    out.push(b'\n');
    out.extend_from_slice(body_hash.as_bytes());
    Ok(out)
}

/// Builds the string to sign: algorithm, date, credential scope and the canonical request's hash.
pub fn string_to_sign(date: &AmzDate, scope: &str, canonical_request: &[u8]) -> String {
    let mut text = Vec::new();
    replace_by_string_to_sign(&mut text, date, &[scope], &sha256(canonical_request));
    String::from_utf8_lossy(&text).into_owned()
}

/// Replaces `text` by the string to sign. `hash` is that of the canonical request.
pub(crate) fn replace_by_string_to_sign(
    text: &mut Vec<u8>,
    date: &AmzDate,
    scope: &[&str],
    hash: &[u8; 32],
) {
    let hash = hash_text(hash);
    text.clear();
    push_joined(text, &[ALGORITHM, &date.text], b'\n');
    text.push(b'\n');
    push_joined(text, scope, b'/');
    text.push(b'\n');
    text.extend_from_slice(hash.as_bytes());
}

fn push_joined(out: &mut Vec<u8>, parts: &[&str], separator: u8) {
    for (index, part) in parts.iter().enumerate() {
        if index > 0 {
            out.push(separator);
        }
        out.extend_from_slice(part.as_bytes());
    }
}

/// The characters to percent-encode: all but the unreserved ones of RFC 3986.
const ENCODE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

const PATH_ENCODE_SET: &AsciiSet = &ENCODE_SET.remove(b'/');

fn push_path(out: &mut Vec<u8>, path: &str, rule: PathRule) {
    let encoded = |part: &str, out: &mut Vec<u8>| {
        for piece in percent_encode(part.as_bytes(), PATH_ENCODE_SET) {
            out.extend_from_slice(piece.as_bytes());
        }
    };
    match rule {
        _ if path == "/" => return out.push(b'/'),
        PathRule::DoubleEncoded if !path.is_empty() => return encoded(path, out),
        PathRule::Verbatim if !path.is_empty() => return out.extend_from_slice(path.as_bytes()),
        _ => {}
    }
    let mut kept = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(kept.pop()),
            other => kept.push(other),
        }
    }
    for segment in &kept {
        out.push(b'/');
        encoded(segment, out);
    }
    let last = path.rsplit('/').next().unwrap_or_default();
    if kept.is_empty() || matches!(last, "" | "." | "..") {
        out.push(b'/');
    }
}

/// Appends the query's pairs, except the signature, sorted by encoded name and then by encoded
/// value. A `+` is a plus sign, not a space.
fn push_query(out: &mut Vec<u8>, query: &str) {
    let encoded = |part: &str| {
        let decoded: Vec<u8> = percent_decode(part.as_bytes()).collect();
        percent_encode(&decoded, ENCODE_SET).to_string()
    };
    let mut pairs: Vec<(String, String)> = query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .filter(|(name, _)| *name != "X-Amz-Signature")
        .map(|(name, value)| (encoded(name), encoded(value)))
        .collect();
    pairs.sort_unstable();
    for (index, (name, value)) in pairs.iter().enumerate() {
        if index > 0 {
            out.push(b'&');
        }
        out.extend_from_slice(name.as_bytes());
        out.push(b'=');
        out.extend_from_slice(value.as_bytes());
    }
}

/// Appends all values of a header in the order received, joined by commas.
fn push_header(out: &mut Vec<u8>, headers: &HeaderMap, name: &str) -> Result<(), AbsentHeader> {
    let mut values = headers.get_all(name).iter();
    let first = values.next().ok_or_else(|| AbsentHeader(name.to_owned()))?;
    push_header_value(out, first.as_bytes());
    for value in values {
        out.push(b',');
        push_header_value(out, value.as_bytes());
    }
    Ok(())
}

/// Appends a trimmed value, in which each run of blanks becomes one space.
fn push_header_value(out: &mut Vec<u8>, value: &[u8]) {
    if memchr::memchr2(b' ', b'\t', value).is_none() {
        return out.extend_from_slice(value);
    }
    let words = value.split(|byte| matches!(byte, b' ' | b'\t')).filter(|word| !word.is_empty());
    for (index, word) in words.enumerate() {
        if index > 0 {
            out.push(b' ');
        }
        out.extend_from_slice(word);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn canonical_path(path: &str) -> String {
        let mut out = Vec::new();
        push_path(&mut out, path, PathRule::Normalized);
        String::from_utf8(out).unwrap()
    }

    fn canonical_query(query: &str) -> String {
        let mut out = Vec::new();
        push_query(&mut out, query);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn paths_never_climb_above_the_root() {
        assert_eq!(canonical_path(""), "/");
        assert_eq!(canonical_path("/../../a"), "/a");
        assert_eq!(canonical_path("/a/b/.."), "/a/");
        assert_eq!(canonical_path("/a/."), "/a/");
        assert_eq!(canonical_path("/a/%2e%2e/b"), "/a/%252e%252e/b");
        assert_eq!(canonical_path("a"), "/a");
    }

    #[test]
    fn queries_are_decoded_encoded_and_sorted() {
        assert_eq!(canonical_query("b=2&a=2&a=1&&c"), "a=1&a=2&b=2&c=");
        assert_eq!(canonical_query("a=%2f+%zz="), "a=%2F%2B%25zz%3D");
        assert_eq!(canonical_query("a=%ff"), "a=%FF");
        assert_eq!(canonical_query(""), "");
    }
}
