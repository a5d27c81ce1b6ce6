//! The parameters of a request. Like Vault, this takes numbers and flags as strings too.

use std::collections::BTreeSet;

use base64_simd::STANDARD;
use bytes::Bytes;
use serde_json::{Map, Value};

use crate::fault::Fault;
use crate::{duration, json};

/// The longest plaintext or input. Its ciphertext, in base64, fits into a request.
pub(crate) const MAX_DATA_BYTES: usize = 640 << 10;
/// A parsed value takes up to so many bytes besides its text, which can be very short.
const BYTES_PER_VALUE: usize = 256;
const MAX_VALUES: usize = 10_000;
const MAX_IGNORED_NAMES: usize = 10;
const MAX_SHOWN_NAME_BYTES: usize = 64;
/// The defaults of the parameters that are not simply turned off.
const DEFAULTS: [(&str, &str); 9] = [
    ("algorithm", "sha2-256"),
    ("bits", "256"),
    ("bytes", "32"),
    ("hash_algorithm", "sha2-256"),
    ("marshaling_algorithm", "asn1"),
    ("salt_length", "auto"),
    ("signature_algorithm", "pss"),
    ("source", "platform"),
    ("type", "aes256-gcm96"),
];
/// Vault ignores the query of a POST. To ignore these there cannot mislead the sender, because the
/// reply shows the version, the lifetime or the status that it got.
const IGNORED_IN_QUERY: [&str; 3] = ["increment", "key_version", "partial_failure_response_code"];

/// A struct of `parameters.rs`.
pub(crate) trait Group {
    fn take_from(fields: &mut Fields) -> Self;
}

/// Each parameter is taken out when it is read, so those that remain are unknown.
#[derive(Default)]
pub(crate) struct Fields {
    values: Map<String, Value>,
    /// The query of a request that has its parameters in the body.
    misplaced: Map<String, Value>,
    /// The unknown names in the items of a batch.
    unknown_in_items: BTreeSet<String>,
    /// The warnings about known parameters that have no effect.
    warnings: Vec<String>,
}

impl Fields {
    /// Returns the memory that the values of a body and a query need once they are parsed.
    pub fn memory_for(body: &[u8], query: &str) -> Result<usize, Fault> {
        let in_body = body.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count();
        match in_body + query.matches('&').count() {
            count @ ..=MAX_VALUES => Ok(count * BYTES_PER_VALUE),
            _ => Err(Fault::invalid(format!("the request has more than {MAX_VALUES} values"))),
        }
    }

    pub fn of_query(query: &str) -> Result<Self, Fault> {
        let mut values = Map::new();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            if name == "help" && !value.is_empty() {
                // Vault would describe the route, and not run it.
                return Err(Fault::invalid("help is not supported: see Keystead's manual"));
            }
            let earlier = values.insert(name.to_string(), Value::from(&*value));
            if earlier.is_some_and(|earlier| earlier != *value) {
                // No parameter takes such a list, so a route refuses it unless the name is unknown.
                values.insert(name.to_string(), Value::Array(vec![Value::Null]));
            }
        }
        Ok(Self { values, ..Self::default() })
    }

    pub fn of_body(body: &[u8], query: Self, is_known: json::IsKnown) -> Result<Self, Fault> {
        if body.trim_ascii().is_empty() {
            return Ok(Self { misplaced: query.values, ..Self::default() });
        }
        let failed = |error| Fault::invalid(format!("failed to parse JSON input: {error}"));
        let parsed = json::parse_body(body, is_known).map_err(failed)?;
        if let Some(name) = parsed.repeated_name {
            return Err(repeated(&name));
        }
        Ok(Self { misplaced: query.values, ..Self::of(parsed.value)? })
    }

    pub fn of(value: Value) -> Result<Self, Fault> {
        match value {
            Value::Object(values) => Ok(Self { values, ..Self::default() }),
            Value::Null => Ok(Self::default()),
            _ => Err(Fault::invalid("failed to parse JSON input: an object is expected")),
        }
    }

    pub fn take<G: Group>(&mut self) -> G {
        G::take_from(self)
    }

    /// Only `parameters.rs` calls this.
    pub fn take_field(&mut self, name: &'static str) -> Field {
        let in_query = self.misplaced.remove(name);
        // Some clients put every option into the query, with its default.
        let default = || in_query.clone().filter(|value| is_default(name, value));
        let value = self.values.remove(name).filter(|value| !value.is_null()).or_else(default);
        let misplaced = in_query.filter(|in_query| {
            let in_body = value.clone().and_then(into_text);
            *in_query != in_body.unwrap_or_default()
        });
        let mut field = Field { name, value, misplaced };
        if IGNORED_IN_QUERY.contains(&name) {
            self.ignore_in_query(&mut field);
        }
        field
    }

    /// Replaces a value in the query with a warning. Returns the name, if there was such a value.
    pub fn ignore_in_query(&mut self, field: &mut Field) -> Option<&'static str> {
        let name = field.name;
        field.misplaced.take()?;
        self.warn(format!("{name} has no effect in the URL's query: put it into the body"));
        Some(name)
    }

    pub fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    /// Adds what remains of an object within the parameter `outer` to the warning.
    pub fn warn_about(&mut self, outer: &str, item: &Self) {
        if self.unknown_in_items.len() < MAX_IGNORED_NAMES {
            let names = item.unknown_names().map(|name| format!("{outer}.{name}"));
            self.unknown_in_items.extend(names);
        }
    }

    pub fn into_warnings(mut self) -> Vec<String> {
        let in_items = self.unknown_in_items.iter().map(String::as_str);
        let names = Vec::from_iter(self.unknown_names().chain(in_items));
        if !names.is_empty() {
            let list = names.join(" ");
            self.warn(format!("Endpoint ignored these unrecognized parameters: [{list}]"));
        }
        self.warnings
    }

    fn unknown_names(&self) -> impl Iterator<Item = &str> {
        let given = self.values.iter().chain(&self.misplaced).filter(|(_, value)| !value.is_null());
        given.take(MAX_IGNORED_NAMES).map(|(name, _)| shortened(name))
    }
}

/// One parameter, which the request may lack. It is read, refused, or ignored for a reason.
#[must_use]
#[derive(Clone)]
pub(crate) struct Field {
    name: &'static str,
    value: Option<Value>,
    /// The value in the query, if the body does not have the same.
    misplaced: Option<Value>,
}

impl Field {
    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn is_repeated_in_all(&self, items: &[Value]) -> bool {
        self.misplaced.is_none()
            && items.iter().all(|item| item.get(self.name) == self.value.as_ref())
    }

    /// Takes the value from the query if the body has none. Release 0.4.0 ignored the query, so
    /// this is only for parameters that its ciphertexts and signatures do not depend on.
    pub fn or_from_query(mut self) -> Self {
        if self.value.is_none() {
            self.value = self.misplaced.take();
        }
        self
    }

    pub fn value(self) -> Result<Option<Value>, Fault> {
        if self.misplaced.is_some() {
            return Err(belongs_in_body(self.name));
        }
        Ok(self.value)
    }

    pub fn text(self) -> Result<Option<String>, Fault> {
        let name = self.name;
        let as_text = |value| into_text(value).ok_or_else(|| wrong(name, "a single value"));
        self.value()?.map(as_text).transpose()
    }

    /// Takes an empty text for an absent one.
    pub fn word(self) -> Result<Option<String>, Fault> {
        Ok(self.text()?.filter(|text| !text.is_empty()))
    }

    /// Reads a parameter whose default depends on the route. The query may state that default.
    pub fn word_or(mut self, default: &str) -> Result<String, Fault> {
        self.misplaced.take_if(|in_query| self.value.is_none() && *in_query == default);
        Ok(self.word()?.unwrap_or_else(|| default.to_owned()))
    }

    pub fn number(self) -> Result<Option<u32>, Fault> {
        let name = self.name;
        let parse =
            |text: String| text.parse().map_err(|_| wrong(name, "a whole number from 0 on"));
        self.word()?.map(parse).transpose()
    }

    pub fn seconds(self) -> Result<Option<u64>, Fault> {
        let name = self.name;
        let parse = |text: String| {
            duration::parse_seconds(&text)
                .ok_or_else(|| wrong(name, "a duration, such as 90m or 24h"))
        };
        self.word()?.map(parse).transpose()
    }

    pub fn flag(self) -> Result<Option<bool>, Fault> {
        let name = self.name;
        let parse = |text: String| match text.to_ascii_lowercase().as_str() {
            "true" | "t" | "1" => Ok(true),
            "false" | "f" | "0" => Ok(false),
            _ => Err(wrong(name, "true or false")),
        };
        self.word()?.map(parse).transpose()
    }

    /// Ignores line ends, which the command `base64` writes.
    pub fn bytes(self) -> Result<Option<Bytes>, Fault> {
        let name = self.name;
        let Some(text) = self.text()? else { return Ok(None) };
        let unwrapped = |_| STANDARD.decode_to_vec(text.replace(['\r', '\n'], ""));
        match STANDARD.decode_to_vec(&text).or_else(unwrapped) {
            Ok(bytes) if bytes.len() <= MAX_DATA_BYTES => Ok(Some(bytes.into())),
            Ok(_) => Err(Fault::invalid(format!("{name} has more than {MAX_DATA_BYTES} bytes"))),
            Err(_) => Err(wrong(name, "base64")),
        }
    }

    /// Fails if this option is on. Many clients send every option, with an empty default.
    pub fn refuse(self, reason: &str) -> Result<(), Fault> {
        let name = self.name;
        let is_off = match self.value()? {
            None => true,
            Some(Value::Array(items)) => items.iter().all(|item| item == ""),
            Some(Value::Object(members)) => members.is_empty(),
            Some(other) => {
                into_text(other).is_some_and(|text| matches!(&*text, "" | "0" | "false"))
            }
        };
        is_off
            .then_some(())
            .ok_or_else(|| Fault::invalid(format!("{name} is not supported: {reason}")))
    }

    /// Accepts any value. The reason must also be in `docs/reference/transit-differences.md#ignored-inputs`.
    pub fn ignore(self, _reason: &'static str) {}
}

fn is_default(name: &str, value: &Value) -> bool {
    let Some(text) = value.as_str() else { return false };
    matches!(text, "0" | "false") || DEFAULTS.contains(&(name, text))
}

fn into_text(value: Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text),
        Value::Array(_) | Value::Object(_) => None,
        other => Some(other.to_string()),
    }
}

/// Limits a name that the sender chose, for a message.
pub(crate) fn shortened(name: &str) -> &str {
    &name[..name.floor_char_boundary(MAX_SHOWN_NAME_BYTES)]
}

fn repeated(name: &str) -> Fault {
    Fault::invalid(format!("the parameter {:?} is repeated with different values", shortened(name)))
}

pub(crate) fn belongs_in_body(name: &str) -> Fault {
    wrong(name, "in the body, and not in the URL's query")
}

fn wrong(name: &str, expected: &str) -> Fault {
    Fault::invalid(format!("{name} must be {expected}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn post(query: &str, body: &str) -> Fields {
        Fields::of_body(body.as_bytes(), Fields::of_query(query).unwrap(), |_| true).unwrap()
    }

    #[test]
    fn a_version_in_the_query_gives_a_warning_and_the_body_decides() {
        for (body, expected) in [("", None), (r#"{"key_version":2}"#, Some(2))] {
            let mut fields = post("key_version=1", body);
            assert_eq!(fields.take_field("key_version").number().unwrap(), expected);
            assert!(fields.into_warnings()[0].starts_with("key_version has no effect"));
        }
    }

    #[test]
    fn a_binding_or_a_limit_in_the_query_is_refused() {
        for name in ["context", "associated_data", "ttl", "min_decryption_version"] {
            assert!(post(&format!("{name}=1234"), "").take_field(name).value().is_err(), "{name}");
        }
    }

    #[test]
    fn two_values_in_the_query_are_refused_only_for_a_known_name() {
        let mut fields = Fields::of_query("limit=1&limit=2&limit=2&via=a&via=b").unwrap();
        assert!(fields.take_field("limit").number().is_err());
        assert!(fields.into_warnings()[0].ends_with("[via]"));
    }
}
