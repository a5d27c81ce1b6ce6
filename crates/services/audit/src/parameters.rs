//! The operation-specific fields of an audit record.

use std::collections::BTreeMap;
use std::io;

use keystead_api::Timestamp;
use keystead_crypto::digest;
use serde::ser::{Serialize, Serializer};
use serde_json::Value;

use crate::json::{Json, enclose, push_name};
use crate::patched_object::split_first;

const USUAL_BYTES: usize = 256;

/// `requestParameters` or `responseElements`: a JSON object, or `null` if empty. It holds the JSON of
/// its fields, each after a comma.
#[derive(Debug, Clone, Default)]
pub struct Parameters(Vec<u8>);

impl Parameters {
    pub fn new() -> Self {
        Self::default()
    }

    /// Copies all fields of a message. The message must contain no secrets.
    pub fn from_message(message: &impl Serialize) -> Self {
        match serde_json::to_value(message).map(to_cloudtrail_json) {
            Ok(Value::Object(fields)) => Self::from_fields(fields),
            _ => Self::new(),
        }
    }

    pub fn text(self, name: &'static str, value: &Option<String>) -> Self {
        self.with_field(name, value.as_ref())
    }

    /// Adds `value`, which is the name of an enum variant, unless it is empty.
    pub fn enum_name(self, name: &'static str, value: &'static str) -> Self {
        self.text_if_any(name, value)
    }

    pub fn number(self, name: &'static str, value: Option<i32>) -> Self {
        self.with_field(name, value.as_ref())
    }

    pub fn count(self, name: &'static str, value: u64) -> Self {
        self.with_field(name, Some(&value))
    }

    /// Adds a text, unless it is empty.
    pub fn text_if_any(self, name: &'static str, value: &str) -> Self {
        self.with_field(name, (!value.is_empty()).then_some(value))
    }

    pub fn flag(self, name: &'static str, value: Option<bool>) -> Self {
        self.with_field(name, value.as_ref())
    }

    /// Adds a map of strings, unless it is empty.
    pub fn map(self, name: &'static str, value: &BTreeMap<String, String>) -> Self {
        self.with_field(name, (!value.is_empty()).then_some(value))
    }

    /// Adds a list, unless it is empty.
    pub fn list(self, name: &'static str, values: Vec<Value>) -> Self {
        self.with_field(name, (!values.is_empty()).then_some(values).as_ref())
    }

    /// Adds a list of strings, unless it is empty.
    pub fn text_list(self, name: &'static str, values: &[String]) -> Self {
        self.list(name, values.iter().cloned().map(Value::String).collect())
    }

    /// Adds a timestamp in CloudTrail's format: `Apr 12, 2021, 6:58:30 PM`.
    pub fn time(self, name: &'static str, value: Option<Timestamp>) -> Self {
        self.text(name, &value.and_then(|time| cloudtrail_date(time.seconds)))
    }

    /// Adds a whole message, with field names in lower camel case and dates in CloudTrail's format.
    pub fn message(self, name: &'static str, value: Option<&impl Serialize>) -> Self {
        let object =
            value.and_then(|value| serde_json::to_value(value).ok()).map(to_cloudtrail_json);
        self.with_field(name, object.as_ref())
    }

    fn with_field(mut self, name: &str, value: Option<&(impl Json + ?Sized)>) -> Self {
        if let Some(value) = value {
            if self.0.is_empty() {
                self.0 = Vec::with_capacity(USUAL_BYTES);
            }
            push_name(&mut self.0, name);
            value.push_to(&mut self.0);
        }
        self
    }

    fn from_fields(fields: impl IntoIterator<Item = (String, Value)>) -> Self {
        fields
            .into_iter()
            .fold(Self::new(), |all, (name, value)| all.with_field(&name, Some(&value)))
    }

    fn fields(&self) -> impl Iterator<Item = (String, Value)> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let (name, after_name) = split_first(rest.strip_prefix(b",")?)?;
            let (value, after) = split_first(after_name.strip_prefix(b":")?)?;
            rest = after;
            Some((name, value))
        })
    }
}

impl Parameters {
    /// Limits the values to about `room` bytes of JSON in total. A value keeps its type. A text that
    /// does not fit ends with its length and its hash. An object or a list keeps the items that fit,
    /// and `keysteadTruncated` has its length and its hash.
    pub(crate) fn truncate_to(self, mut room: usize) -> Self {
        if self.0.len() <= room {
            return self;
        }
        let (prefix_chars, kept_whole) =
            (PREFIX_CHARS.min(room / 32), MAX_TRUNCATED_BYTES.min(room / 4));
        let (mut fields, mut truncated) = (Vec::from_iter(self.fields()), BTreeMap::new());
        for (name, value) in &mut fields {
            let length = json_len(value);
            match value {
                _ if length <= room.max(kept_whole) => {}
                Value::String(text) => shorten(text, prefix_chars),
                value => {
                    truncated.insert(name.clone(), length_and_hash(&value.to_string()));
                    keep_items_within(value, kept_whole);
                }
            }
            room = room.saturating_sub(length);
        }
        Self::from_fields(fields).map("keysteadTruncated", &truncated)
    }

    /// Removes the white space between the tokens of each policy, which does not change its meaning.
    pub(crate) fn without_white_space(self) -> Self {
        Self::from_fields(self.fields().map(|(name, mut value)| {
            if let Value::String(text) = &mut value
                && (name == "policy" || name.ends_with("Document"))
            {
                strip_white_space(text);
            }
            (name, value)
        }))
    }
}

fn strip_white_space(json: &mut String) {
    let (mut in_string, mut is_escaped) = (false, false);
    json.retain(|character| {
        in_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        in_string || !character.is_ascii_whitespace()
    });
}

/// The number of leading characters to keep when a value is truncated.
const PREFIX_CHARS: usize = 256;
/// An upper bound for the size of a value after truncation. Values up to this size are kept whole.
const MAX_TRUNCATED_BYTES: usize = 2048;

/// Returns the size of a value as JSON, in bytes.
fn json_len(value: &impl Serialize) -> usize {
    let mut counted = ByteCounter(0);
    serde_json::to_writer(&mut counted, value).map_or(0, |()| counted.0)
}

fn length_and_hash(text: &str) -> String {
    let hash = keystead_types::lower_hex(&digest::sha256(text.as_bytes()));
    format!("{} bytes, SHA-256 {hash}", text.len())
}

fn shorten(text: &mut String, prefix_chars: usize) {
    let start: String = text.chars().take(prefix_chars).collect();
    *text = format!("{start}... ({})", length_and_hash(text));
}

fn keep_items_within(value: &mut Value, mut room: usize) {
    let mut fits = |bytes: usize| room.checked_sub(bytes + 1).map(|left| room = left).is_some();
    match value {
        Value::Object(fields) => fields.retain(|name, value| fits(json_len(&(name, value)))),
        Value::Array(items) => items.retain(|item| fits(json_len(item))),
        _ => {}
    }
}

struct ByteCounter(usize);

impl io::Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Serialize for Parameters {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.is_empty() {
            return serializer.serialize_none();
        }
        serializer.collect_map(self.fields())
    }
}

impl Json for Parameters {
    fn push_to(&self, json: &mut Vec<u8>) {
        if self.0.is_empty() {
            return json.extend_from_slice(b"null");
        }
        let start = json.len();
        json.extend_from_slice(&self.0);
        enclose(json, start, *b"{}");
    }
}

pub(crate) fn cloudtrail_date(seconds: i64) -> Option<String> {
    let format = time::macros::format_description!(
        "[month repr:short] [day padding:none], [year], [hour repr:12 padding:none]:[minute]:[second] [period]"
    );
    time::OffsetDateTime::from_unix_timestamp(seconds).ok()?.format(&format).ok()
}

fn to_cloudtrail_json(value: Value) -> Value {
    match value {
        Value::Object(members) => Value::Object(
            members
                .into_iter()
                .map(|(name, value)| {
                    let date = name.ends_with("Date") || name == "ValidTo" || name == "Expiration";
                    let value = match value.as_f64().filter(|_| date) {
                        Some(seconds) => format_unix_seconds(seconds).map_or(value, Value::String),
                        // The keys of an encryption context are the caller's text.
                        None if name.starts_with("EncryptionContext") => value,
                        None => to_cloudtrail_json(value),
                    };
                    (lower_first(name), value)
                })
                .collect(),
        ),
        Value::Array(items) => Value::Array(items.into_iter().map(to_cloudtrail_json).collect()),
        other => other,
    }
}

#[allow(clippy::cast_possible_truncation)] // Dates are whole seconds far below 2^53.
fn format_unix_seconds(seconds: f64) -> Option<String> {
    cloudtrail_date(seconds as i64)
}

fn lower_first(mut name: String) -> String {
    name.get_mut(..1).into_iter().for_each(str::make_ascii_lowercase);
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_use_the_cloudtrail_format() {
        assert_eq!(cloudtrail_date(1_618_253_910).unwrap(), "Apr 12, 2021, 6:58:30 PM");
    }

    #[test]
    fn long_values_are_truncated_to_prefix_length_and_hash() {
        let (short, long) = ("x".repeat(500), "\n".repeat(5000));
        let all = Parameters::new().text("keyId", &Some(short.clone())).text("policy", &Some(long));
        let told = serde_json::to_value(all.clone().truncate_to(8192)).unwrap();
        assert_eq!(told["keyId"], short);
        let policy = told["policy"].as_str().unwrap();
        assert!(policy.starts_with("\n\n") && policy.len() < 400, "{policy}");
        assert!(policy.contains("... (5000 bytes, SHA-256 "), "{policy}");
        let whole = serde_json::to_string(&all).unwrap();
        assert_eq!(serde_json::to_string(&all.truncate_to(20_000)).unwrap(), whole);
    }

    #[test]
    fn the_text_of_clients_stays_text() {
        for character in ('\0'..='\u{a0}').chain(['\u{2028}', '\u{202e}', '𝐚']) {
            let text = format!("{}{character}", "x".repeat(character as usize % 40));
            let context = BTreeMap::from([(text.clone(), text.clone())]);
            let (mut json, mut reference) = (Vec::new(), Vec::new());
            Parameters::new()
                .map("context", &context)
                .text_if_any("keyId", &text)
                .push_to(&mut json);
            crate::text::push_with_serde(
                &mut reference,
                &serde_json::json!({"context": context, "keyId": text}),
            );
            assert_eq!(json, reference, "{text:?}");
        }
    }

    #[test]
    fn a_time_keeps_all_its_digits() {
        for step in 0..2000 {
            let (time, mut line) =
                (serde_json::json!({"startTime": 1.79e9 + f64::from(step) * 2.4e-7}), Vec::new());
            crate::json::push_line(&mut line, &Parameters::from_message(&time));
            assert_eq!(line, format!("{time}\n").as_bytes());
        }
    }

    #[test]
    fn empty_parameters_are_null() {
        assert_eq!(serde_json::to_string(&Parameters::new()).unwrap(), "null");
        let some = Parameters::new().text("keyId", &Some("x\n\"y".into()));
        assert_eq!(serde_json::to_string(&some).unwrap(), r#"{"keyId":"x\n\"y"}"#);
    }
}
