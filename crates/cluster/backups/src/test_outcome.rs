//! What the process of a test restore tells the node.

use serde_json::{Value, json};

/// How a test restore has ended. `keystead backup rehearse` reports it to the node that has started it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TestOutcome {
    Passed,
    /// The files are at fault, so new ones help.
    Damaged,
    /// The test says nothing about the files.
    Failed,
}

impl TestOutcome {
    pub fn to_report(self) -> Value {
        let name = match self {
            Self::Passed => "passed",
            Self::Damaged => "damaged",
            Self::Failed => "failed",
        };
        json!({ "Outcome": name })
    }

    /// A test that has printed no report has failed.
    pub fn from_report(report: &[u8]) -> Self {
        let report: Value = serde_json::from_slice(report).unwrap_or_default();
        match report["Outcome"].as_str() {
            Some("passed") => Self::Passed,
            Some("damaged") => Self::Damaged,
            _ => Self::Failed,
        }
    }
}
