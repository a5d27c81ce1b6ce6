//! Errors of the policy parser, with their position in the document.

use std::fmt;

/// Why and where a policy is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{position}: {reason}")]
pub struct PolicyError {
    /// For example `Statement[2].Condition.StringLike`, or `policy` for the whole document.
    pub position: String,
    pub reason: Reason,
}

/// Why a policy is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Reason {
    /// The text exceeds the size limit for this kind of policy. For a key policy, KMS reports this
    /// as an exceeded limit, not as a malformed document.
    #[error("the policy is larger than {0} bytes")]
    TooLarge(usize),
    #[error("the character {0:?} is not allowed in a policy")]
    ForbiddenCharacter(char),
    #[error("not valid JSON: {0}")]
    InvalidJson(String),
    #[error("the element is given twice")]
    DuplicateElement,
    #[error("no such element")]
    UnknownElement,
    #[error("the element is missing")]
    MissingElement,
    /// The element is not allowed in this kind of policy, or conflicts with another element.
    #[error("not allowed here: {0}")]
    ForbiddenElement(&'static str),
    #[error("must be {0}")]
    WrongType(&'static str),
    #[error("the list is empty")]
    EmptyList,
    #[error("{text:?} is not {expected}")]
    InvalidText {
        expected: &'static str,
        /// The start of the text.
        text: String,
    },
    /// `ForAllValues` on a single-valued condition key. It would match requests that omit the key.
    #[error("OverlyPermissiveCondition: ForAllValues must not be used with single-valued keys")]
    OverlyPermissive,
}

impl Reason {
    pub(crate) fn invalid_text(what: &'static str, text: &str) -> Self {
        // Keep enough of the text to recognise it, but bound the size of the error.
        Self::InvalidText { expected: what, text: text.chars().take(128).collect() }
    }
}

/// A position in a document. It is formatted only when there is an error.
#[derive(Debug, Clone, Copy)]
pub(crate) enum JsonPath<'a> {
    Root,
    Field(&'a JsonPath<'a>, &'a str),
    Item(&'a JsonPath<'a>, usize),
}

impl<'a> JsonPath<'a> {
    pub(crate) fn field(&'a self, name: &'a str) -> Self {
        Self::Field(self, name)
    }

    pub(crate) fn item(&'a self, index: usize) -> Self {
        Self::Item(self, index)
    }

    pub(crate) fn error(&self, reason: Reason) -> PolicyError {
        PolicyError { position: self.to_string(), reason }
    }

    pub(crate) fn reject<T>(&self, reason: Reason) -> Result<T, PolicyError> {
        Err(self.error(reason))
    }
}

impl fmt::Display for JsonPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root => f.write_str("policy"),
            Self::Field(Self::Root, name) => write_truncated(name, f),
            Self::Field(outer, name) => {
                write!(f, "{outer}.")?;
                write_truncated(name, f)
            }
            Self::Item(outer, index) => write!(f, "{outer}[{index}]"),
        }
    }
}

/// Writes a truncated name, because names come from the document and may have any length.
fn write_truncated(name: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    name.chars().take(128).try_for_each(|c| fmt::Write::write_char(f, c))
}
