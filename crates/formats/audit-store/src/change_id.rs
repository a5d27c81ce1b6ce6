//! The name of a replicated change.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Names a replicated change. As text it is `STREAM-NUMBER`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeId {
    /// Differs between clusters, and after a recovery, which may use numbers again.
    pub stream: u64,
    pub number: u64,
}

impl ChangeId {
    /// Returns whether this change is new to a reader that has seen `last`.
    pub fn is_after(self, last: Option<Self>) -> bool {
        last.is_none_or(|last| last.stream != self.stream || last.number < self.number)
    }
}

impl fmt::Display for ChangeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.stream, self.number)
    }
}

impl FromStr for ChangeId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (stream, number) = text.split_once('-').unwrap_or_default();
        Ok(Self { stream: u64::from_str_radix(stream, 16)?, number: number.parse()? })
    }
}
