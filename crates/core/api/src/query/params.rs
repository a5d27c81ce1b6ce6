//! Form bodies (`application/x-www-form-urlencoded`), read strictly.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use percent_encoding::percent_decode;
use thiserror::Error;

/// The maximum body size in bytes. The largest valid body holds a URL-encoded 128 KiB policy.
const MAX_BODY_BYTES: usize = 1024 * 1024;
/// The maximum number of parameters. A list of 50 tags needs 100.
const MAX_PARAMS: usize = 1000;
const MAX_NAME_BYTES: usize = 256;
/// An error message quotes at most this many characters of a parameter's name.
const MAX_QUOTED_CHARS: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FormError {
    /// The body, a name or the number of parameters exceeds its limit.
    #[error("The request's form is too large.")]
    TooLarge,
    /// A parameter without `=`, or without a name.
    #[error("The request's form has a parameter that is not name=value.")]
    NotAPair,
    /// A `%` that is not followed by two hexadecimal digits, a byte that must be encoded, or text
    /// that is not UTF-8.
    #[error("The request's form is not URL-encoded UTF-8.")]
    Encoding,
    #[error("The request's form has the parameter '{0}' more than once.")]
    Duplicate(String),
    #[error("The parameter '{0}' is in the body of a GET request. Put it into the URL.")]
    InBodyOfGet(String),
}

#[derive(Clone, PartialEq, Eq, Default)]
pub struct Params(BTreeMap<String, String>);

impl Params {
    /// A parameter's value, decoded.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Sets a parameter, replacing any earlier value.
    pub fn set(&mut self, name: &str, value: &str) {
        self.0.insert(name.to_owned(), value.to_owned());
    }

    /// Adds the parameters in the URL of a POST request to those of its body.
    ///
    /// # Errors
    /// A parameter in the URL is malformed, or has two values.
    pub fn add_url_query(&mut self, query: &str) -> Result<(), FormError> {
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        for (name, value) in pairs.filter(|(name, _)| !name.is_empty()) {
            let name = decode_component(name.as_bytes())?;
            // AWS's names begin with a capital letter. Of any other, only the name is looked at.
            let is_foreign = name.starts_with(|first: char| !first.is_ascii_uppercase());
            let value = match decode_component(value.as_bytes()) {
                Err(_) if is_foreign => value.to_owned(),
                decoded => decoded?,
            };
            if !is_foreign && self.get(&name).is_some_and(|earlier| earlier != value) {
                return Err(FormError::Duplicate(shortened(&name)));
            }
            let is_too_long = name.len() > MAX_NAME_BYTES;
            self.0.entry(name).or_insert(value);
            if is_too_long || self.0.len() > MAX_PARAMS {
                return Err(FormError::TooLarge);
            }
        }
        Ok(())
    }

    /// Checks that the body of a GET request only repeats these parameters of its URL. The body
    /// cannot add any, because the signature of a presigned URL need not cover it.
    ///
    /// # Errors
    /// The body is malformed, or has another parameter or value.
    pub fn check_body_of_get(&self, body: &[u8]) -> Result<(), FormError> {
        for (name, value) in parse(body)?.iter() {
            if self.get(name) != Some(value) {
                return Err(FormError::InBodyOfGet(shortened(name)));
            }
        }
        Ok(())
    }

    /// All parameters, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

/// Shows only the names, because a value may be a token.
impl fmt::Debug for Params {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

/// Reads a form body. An empty one has no parameters.
///
/// # Errors
/// The body is ambiguous (two parsers might read it differently) or exceeds a limit.
pub fn parse(body: &[u8]) -> Result<Params, FormError> {
    if body.len() > MAX_BODY_BYTES {
        return Err(FormError::TooLarge);
    }
    let mut params = BTreeMap::new();
    if body.is_empty() {
        return Ok(Params(params));
    }
    for pair in body.split(|byte| *byte == b'&') {
        if params.len() == MAX_PARAMS {
            return Err(FormError::TooLarge);
        }
        let equals = pair.iter().position(|byte| *byte == b'=').ok_or(FormError::NotAPair)?;
        let (name, value) = (&pair[..equals], &pair[equals + 1..]);
        let name = decode_component(name)?;
        match name.len() {
            0 => return Err(FormError::NotAPair),
            1..=MAX_NAME_BYTES => {}
            _ => return Err(FormError::TooLarge),
        }
        match params.entry(name) {
            Entry::Vacant(slot) => slot.insert(decode_component(value)?),
            Entry::Occupied(slot) => return Err(FormError::Duplicate(shortened(slot.key()))),
        };
    }
    Ok(Params(params))
}

fn shortened(name: &str) -> String {
    name.chars().take(MAX_QUOTED_CHARS).collect()
}

fn decode_component(part: &[u8]) -> Result<String, FormError> {
    let mut rest = part.iter();
    while let Some(byte) = rest.next() {
        let well_formed = match byte {
            b'%' => {
                let mut digit = || rest.next().is_some_and(u8::is_ascii_hexdigit);
                digit() && digit()
            }
            b'=' => false,
            other => other.is_ascii_graphic(),
        };
        if !well_formed {
            return Err(FormError::Encoding);
        }
    }
    let spaced: Vec<u8> =
        part.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
    let decoded = percent_decode(&spaced).decode_utf8().map_err(|_| FormError::Encoding)?;
    Ok(decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_url_encoded_forms() {
        let params =
            parse(b"Version=2011-06-15&Action=GetCallerIdentity&A.1=a+b%2Bc%C3%A9&E=").unwrap();
        let pairs: Vec<_> = params.iter().collect();
        assert_eq!(
            pairs,
            [
                ("A.1", "a b+cé"),
                ("Action", "GetCallerIdentity"),
                ("E", ""),
                ("Version", "2011-06-15")
            ]
        );
        assert_eq!(params.get("action"), None);
        assert_eq!(parse(b"").unwrap(), Params::default());
    }

    #[test]
    fn ambiguous_or_malformed_forms_are_rejected() {
        assert_eq!(parse(b"A=1&B=2&%41=3"), Err(FormError::Duplicate("A".into())));
        for body in [&b"A"[..], b"=1", b"A=1&", b"&A=1", b"A=1&&B=2"] {
            assert_eq!(parse(body), Err(FormError::NotAPair), "{body:?}");
        }
        for body in
            [&b"A=%"[..], b"A=%4", b"A=%4g", b"A=%ff", b"A=\xc3\xa9", b"A=a b", b"A=1=2", b"A=\0"]
        {
            assert_eq!(parse(body), Err(FormError::Encoding), "{body:?}");
        }
    }

    #[test]
    fn parameter_count_name_length_and_body_size_are_limited() {
        let many = |count: usize| {
            (0..count).map(|i| format!("P{i}=")).collect::<Vec<_>>().join("&").into_bytes()
        };
        assert_eq!(parse(&many(MAX_PARAMS)).unwrap().iter().count(), MAX_PARAMS);
        assert_eq!(parse(&many(MAX_PARAMS + 1)), Err(FormError::TooLarge));
        let named = |length: usize| parse(format!("{}=", "n".repeat(length)).as_bytes());
        assert!(named(MAX_NAME_BYTES).is_ok());
        assert_eq!(named(MAX_NAME_BYTES + 1), Err(FormError::TooLarge));
        assert_eq!(parse(&vec![b'A'; MAX_BODY_BYTES + 1]), Err(FormError::TooLarge));
    }

    #[test]
    fn debug_shows_no_values() {
        let params = parse(b"Token=hidden").unwrap();
        assert_eq!(format!("{params:?}"), r#"{"Token"}"#);
    }
}
