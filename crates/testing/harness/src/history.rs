//! The history of a run: each client operation and its observed result.

use std::fmt;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use serde_json::{Value, json};

/// The key states that the checkers distinguish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum KeyState {
    Absent,
    Enabled,
    Disabled,
}

/// The KMS operation that a client called.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum OperationKind {
    Create,
    Enable,
    Disable,
    Encrypt,
    Decrypt,
    Describe,
}

/// The result of an operation, as the client observed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservedResult {
    Success,
    /// DescribeKey reported this key state, or the operation failed because the key was in it.
    State(KeyState),
    /// No response showed whether the operation took effect.
    Unknown,
}

/// One operation of one client, including all its attempts.
#[derive(Debug, Clone)]
pub struct Operation {
    /// The number of the client. Each client runs its operations sequentially.
    pub client: usize,
    /// The node that received the last attempt.
    pub node: usize,
    pub kind: OperationKind,
    /// The key id or, if CreateKey returned none, the unique description of the key.
    pub key: Arc<str>,
    /// When the first attempt began: nanoseconds on a clock that all clients share.
    pub invoked_at: u64,
    /// When the response arrived, or the client gave up.
    pub returned_at: u64,
    pub observed: ObservedResult,
    /// The log index at which the node evaluated the request, if the response reports it.
    pub log_index: Option<u64>,
    /// The number of times the request was sent.
    pub attempts: u32,
}

impl OperationKind {
    /// Returns the state that this operation puts a key in, or `None` if it changes nothing.
    pub fn effect(self) -> Option<KeyState> {
        match self {
            Self::Create | Self::Enable => Some(KeyState::Enabled),
            Self::Disable => Some(KeyState::Disabled),
            Self::Encrypt | Self::Decrypt | Self::Describe => None,
        }
    }

    pub fn uses_key_material(self) -> bool {
        matches!(self, Self::Encrypt | Self::Decrypt)
    }
}

impl Operation {
    /// Returns the state that the operation may have put the key in.
    pub fn possible_effect(&self) -> Option<KeyState> {
        self.kind.effect().filter(|_| !matches!(self.observed, ObservedResult::State(_)))
    }

    /// Returns the state that the operation is known to have put the key in.
    pub fn known_effect(&self) -> Option<KeyState> {
        self.kind.effect().filter(|_| self.observed == ObservedResult::Success)
    }

    /// Returns the latest time at which the operation can have taken effect.
    pub fn latest_effect_time(&self) -> u64 {
        if self.observed == ObservedResult::Unknown { u64::MAX } else { self.returned_at }
    }

    fn as_json(&self) -> Value {
        json!({
            "client": self.client,
            "node": self.node,
            "operation": format!("{:?}", self.kind),
            "key": &*self.key,
            "invoked": self.invoked_at,
            "returned": self.returned_at,
            "told": format!("{:?}", self.observed),
            "index": self.log_index,
            "attempts": self.attempts,
        })
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let milliseconds = |time: u64| time as f64 / 1e6;
        write!(
            f,
            "{:?} of {} by client {} through node {}, {:.3} to {:.3} ms: {:?}",
            self.kind,
            self.key,
            self.client,
            self.node,
            milliseconds(self.invoked_at),
            milliseconds(self.returned_at),
            self.observed,
        )?;
        match self.log_index {
            Some(index) => write!(f, " at index {index}"),
            None => Ok(()),
        }
    }
}

/// Writes a history as one JSON object per line.
pub fn write(path: &Path, history: &[Operation]) -> Result<()> {
    let mut file = BufWriter::new(std::fs::File::create(path)?);
    for operation in history {
        writeln!(file, "{}", operation.as_json())?;
    }
    file.flush()?;
    Ok(())
}
