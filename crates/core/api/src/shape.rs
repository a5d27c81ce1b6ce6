//! Tables that describe the messages in `proto/`. Decoding, validation, tests and docs use them.

use std::sync::OnceLock;

use regex::Regex;

#[derive(Debug, Clone, Copy)]
pub struct OperationShape {
    /// AWS's name, such as `Encrypt`.
    pub name: &'static str,
    pub input: fn() -> &'static MessageShape,
    pub output: fn() -> &'static MessageShape,
}

/// A request, a response, or a structure nested in either.
#[derive(Debug)]
pub struct MessageShape {
    /// The name in the protos, such as `EncryptRequest`.
    pub name: &'static str,
    /// The members, in AWS's order.
    pub members: &'static [MemberShape],
}

#[derive(Debug)]
pub struct MemberShape {
    /// AWS's name, such as `KeyId`.
    pub name: &'static str,
    /// The name in validation errors, such as `keyId`.
    pub name_in_errors: &'static str,
    pub field_number: u32,
    pub value: ValueShape,
    /// Whether the member is required. An empty list or map counts as absent, except a list of tags
    /// or tag keys in a format that tells the two apart.
    pub required: bool,
    pub deprecated: bool,
    /// Whether a list or map is written even if it is empty.
    pub emit_empty: bool,
}

/// The type and constraints of a member or of a list's items.
#[derive(Debug)]
pub struct ValueShape {
    pub kind: Kind,
    /// The minimum of a number, or the minimum length in characters, bytes or items.
    pub min: Option<i64>,
    /// The maximum of a number, or the maximum length in characters, bytes or items.
    pub max: Option<i64>,
    /// The pattern that a whole string must match.
    pub pattern: Option<&'static Pattern>,
    /// Whether AWS's service model marks the value as sensitive.
    pub sensitive: bool,
    /// Whether the value may contain a token or a key, although AWS does not mark it as sensitive.
    pub may_contain_secret: bool,
}

impl ValueShape {
    /// Whether the value must not be shown: secrets, tokens and all blobs.
    pub fn is_secret(&self) -> bool {
        self.sensitive || self.may_contain_secret || matches!(self.kind, Kind::Blob)
    }
}

#[derive(Debug, Clone, Copy)]
pub enum Kind {
    Text,
    /// Bytes; base64 in JSON.
    Blob,
    /// A 32-bit integer.
    Integer,
    Boolean,
    /// A point in time; seconds of the Unix epoch in JSON.
    Timestamp,
    /// A map from strings to strings.
    Map,
    /// An enum value: its name in JSON, its number in protobuf.
    Enum(fn() -> &'static EnumShape),
    Structure(fn() -> &'static MessageShape),
    List(&'static ValueShape),
}

/// An enumeration. The number 0 stands for an absent member.
#[derive(Debug)]
pub struct EnumShape {
    /// The name in the protos, such as `KeySpec`.
    pub name: &'static str,
    /// The names of the values 1, 2, …, in AWS's order.
    pub value_names: &'static [&'static str],
}

impl EnumShape {
    /// Returns the name of a value, or `None` for 0 and unknown numbers.
    pub fn name_of(&self, number: i32) -> Option<&'static str> {
        let index = usize::try_from(number).ok()?.checked_sub(1)?;
        self.value_names.get(index).copied()
    }

    pub fn number_of(&self, text: &str) -> Option<i32> {
        let index = self.value_names.iter().position(|known| *known == text)?;
        i32::try_from(index + 1).ok()
    }
}

/// A regular expression that a whole string must match.
#[derive(Debug)]
pub struct Pattern {
    /// The pattern as AWS writes it and as validation errors show it.
    pub aws_syntax: &'static str,
    /// The pattern for the `regex` crate. Classes such as `\w` are spelled out to match only ASCII.
    regex_syntax: &'static str,
    compiled: OnceLock<Regex>,
}

impl Pattern {
    pub(crate) const fn new(text: &'static str, source: &'static str) -> Self {
        Self { aws_syntax: text, regex_syntax: source, compiled: OnceLock::new() }
    }

    /// Whether the whole string matches.
    pub fn matches(&self, text: &str) -> bool {
        let compiled = self.compiled.get_or_init(|| {
            Regex::new(&format!(r"\A(?:{})\z", self.regex_syntax))
                .expect("invariant: every pattern of the protos compiles, as a test checks")
        });
        compiled.is_match(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{iam_operations, kms_operations};

    /// Calls `found` for every value shape in `message`, recursively.
    fn for_each_value(message: &'static MessageShape, found: &mut dyn FnMut(&'static ValueShape)) {
        for member in message.members {
            let mut value = &member.value;
            found(value);
            if let Kind::List(item) = value.kind {
                found(item);
                value = item;
            }
            if let Kind::Structure(nested) = value.kind {
                for_each_value(nested(), found);
            }
        }
    }

    #[test]
    fn every_pattern_compiles() {
        let mut seen = 0;
        for operation in kms_operations().iter().chain(iam_operations()) {
            for message in [(operation.input)(), (operation.output)()] {
                for_each_value(message, &mut |value| {
                    if let Some(pattern) = value.pattern {
                        pattern.matches("");
                        seen += 1;
                    }
                });
            }
        }
        assert!(seen > 150, "only {seen} patterns");
    }

    #[test]
    fn patterns_match_the_whole_string_with_ascii_classes() {
        let pattern = Pattern::new(r"[\w]+", "[0-9A-Z_a-z]+");
        assert!(pattern.matches("a_9"));
        assert!(!pattern.matches("a b"));
        assert!(!pattern.matches("a\n"));
        assert!(!pattern.matches("é"));
        let either = Pattern::new("^a$|^bb$", "^a$|^bb$");
        assert!(either.matches("bb"));
        assert!(!either.matches("abb"));
    }
}
