//! The result of a verification.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::log::LogName;
use crate::merkle::Tree;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FindingKind {
    Changed,
    Missing,
    /// Records that the node did not write there. They stand before the record `first`.
    Added,
    /// Records that no valid checkpoint covers, and among which no single one can be named.
    Unproven,
    /// A journal, an index or the note of retention is not as the node wrote it.
    Damaged,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    pub kind: FindingKind,
    pub log: LogName,
    /// The number of the first record in its tree, from 0, and how many records are concerned.
    pub first: u64,
    pub count: u64,
    /// The name of the segment, without an extension.
    pub segment: Option<u64>,
    /// The event id that a changed or added record has now.
    pub event_id: Option<String>,
    pub detail: String,
}

/// Records that a node found without a signature, as a crash leaves them, and signed as they were.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adopted {
    pub log: LogName,
    pub first: u64,
    pub count: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// How many records were read.
    pub records: u64,
    pub findings: Vec<Finding>,
    pub adopted: Vec<Adopted>,
    /// At the end: the trails of former members in this directory. Each needs its own verification.
    pub inherited: Vec<String>,
    /// Where to go on. `None` at the end.
    pub next: Option<Progress>,
}

/// How far a verification has come. The default is its start.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Progress {
    pub(super) log: LogName,
    pub(super) next_segment: u64,
    /// The origin and the state of the tree at the end of the previous segment.
    pub(super) tree: Option<(String, Tree)>,
    /// The first record that waits for a later signature.
    pub(super) unsigned_since: Option<u64>,
    /// The sizes of the trees that have ended.
    pub(super) sizes: BTreeMap<String, u64>,
    /// The keys that have signed the log so far, by their places in the verifier.
    #[serde(default)]
    pub(super) keys: Vec<usize>,
}

impl Progress {
    /// Returns `false` if the log has gone on from this key to another.
    pub(super) fn go_on_with_key(&mut self, key: usize) -> bool {
        if !self.keys.contains(&key) {
            self.keys.push(key);
        }
        self.keys.last() == Some(&key)
    }
}
