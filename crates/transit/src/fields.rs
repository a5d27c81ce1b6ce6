//! The parameters of a request. Like Vault, this takes numbers and flags as strings too.

use base64_simd::STANDARD;
use bytes::Bytes;
use serde_json::{Map, Value};

use crate::fault::Fault;

/// The longest plaintext or input. Its ciphertext, in base64, fits into a request.
pub(crate) const MAX_DATA_BYTES: usize = 640 << 10;
/// A parsed value takes up to so many bytes besides its text, which can be very short.
const BYTES_PER_VALUE: usize = 256;
const MAX_VALUES: usize = 10_000;
const MAX_IGNORED_NAMES: usize = 10;

/// Each parameter is taken out when it is read, so those that remain are unknown.
#[derive(Default)]
pub(crate) struct Fields(Map<String, Value>);

impl Fields {
    /// Returns the memory that the values of a body need once it is parsed.
    pub fn memory_for(body: &[u8]) -> Result<usize, Fault> {
        match body.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count() {
            count @ ..=MAX_VALUES => Ok(count * BYTES_PER_VALUE),
            _ => Err(Fault::invalid(format!("the request has more than {MAX_VALUES} values"))),
        }
    }

    pub fn parse(body: &[u8]) -> Result<Self, Fault> {
        if body.trim_ascii().is_empty() {
            return Ok(Self::default());
        }
        // An error of syntax names a position, and nothing of the input.
        let failed = |error| Fault::invalid(format!("failed to parse JSON input: {error}"));
        Self::of(serde_json::from_slice(body).map_err(failed)?)
    }

    pub fn of(value: Value) -> Result<Self, Fault> {
        match value {
            Value::Object(members) => Ok(Self(members)),
            Value::Null => Ok(Self::default()),
            _ => Err(Fault::invalid("failed to parse JSON input: an object is expected")),
        }
    }

    pub fn take(&mut self, name: &str) -> Option<Value> {
        self.0.remove(name).filter(|value| !value.is_null())
    }

    pub fn text(&mut self, name: &str) -> Result<Option<String>, Fault> {
        let as_text = |value| match value {
            Value::String(text) => Ok(text),
            Value::Array(_) | Value::Object(_) => Err(wrong(name, "a single value")),
            other => Ok(other.to_string()),
        };
        self.take(name).map(as_text).transpose()
    }

    /// Takes an empty text for an absent one.
    pub fn word(&mut self, name: &str) -> Result<Option<String>, Fault> {
        Ok(self.text(name)?.filter(|text| !text.is_empty()))
    }

    pub fn number(&mut self, name: &str) -> Result<Option<u32>, Fault> {
        let parse =
            |text: String| text.parse().map_err(|_| wrong(name, "a whole number from 0 on"));
        self.word(name)?.map(parse).transpose()
    }

    pub fn flag(&mut self, name: &str) -> Result<Option<bool>, Fault> {
        let parse = |text: String| match text.to_ascii_lowercase().as_str() {
            "true" | "t" | "1" => Ok(true),
            "false" | "f" | "0" => Ok(false),
            _ => Err(wrong(name, "true or false")),
        };
        self.word(name)?.map(parse).transpose()
    }

    /// Ignores line ends, which the command `base64` writes.
    pub fn bytes(&mut self, name: &str) -> Result<Option<Bytes>, Fault> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let unwrapped = |_| STANDARD.decode_to_vec(text.replace(['\r', '\n'], ""));
        match STANDARD.decode_to_vec(&text).or_else(unwrapped) {
            Ok(bytes) if bytes.len() <= MAX_DATA_BYTES => Ok(Some(bytes.into())),
            Ok(_) => Err(Fault::invalid(format!("{name} has more than {MAX_DATA_BYTES} bytes"))),
            Err(_) => Err(wrong(name, "base64")),
        }
    }

    /// Fails if one of these options is on.
    pub fn refuse(&mut self, names: &[&str], reason: &str) -> Result<(), Fault> {
        for name in names {
            if !matches!(self.word(name)?.as_deref(), None | Some("0" | "false")) {
                return Err(Fault::invalid(format!("{name} is not supported: {reason}")));
            }
        }
        Ok(())
    }

    pub fn warning(&self) -> Option<String> {
        let given = self.0.iter().filter(|(_, value)| !value.is_null()).take(MAX_IGNORED_NAMES);
        let names = Vec::from_iter(given.map(|(name, _)| &name[..name.floor_char_boundary(64)]));
        let text =
            || format!("Endpoint ignored these unrecognized parameters: [{}]", names.join(" "));
        (!names.is_empty()).then(text)
    }
}

fn wrong(name: &str, expected: &str) -> Fault {
    Fault::invalid(format!("{name} must be {expected}"))
}
