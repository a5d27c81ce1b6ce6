//! The requests of `keystead audit` and their responses. They travel as JSON.

use std::collections::BTreeMap;

use keystead_audit_store::{Cursor, Page, Position, Progress};
use serde::{Deserialize, Serialize};

use crate::filter::Filter;

/// Keystead's own operation, for `keystead audit` and `keystead key usage`.
pub const SEARCH_OPERATION: &str = "KeysteadSearchEvents";

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Request {
    /// Answered with [`Searched`].
    Search(Search),
    /// Answered with [`Followed`]. Without positions, it only returns those of the present ends.
    Follow { filter: Filter, positions: Option<BTreeMap<String, Position>> },
    /// Answered with [`Status`].
    Status,
    /// Answered with a `Report`. `checkpoints` are signed notes that the operator has kept.
    Verify { member: String, progress: Progress, checkpoints: Vec<String> },
    /// Answered with the text of the proof.
    Prove(String),
}

impl Request {
    /// Returns the `eventName` of an operator's request.
    pub fn event_name(&self) -> &'static str {
        match self {
            Self::Search(_) | Self::Follow { .. } => SEARCH_OPERATION,
            Self::Status => "AuditStatus",
            Self::Verify { .. } => "VerifyAuditTrail",
            Self::Prove(_) => "ProveAuditRecord",
        }
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Search {
    pub filter: Filter,
    pub since: Option<u64>,
    pub until: Option<u64>,
    pub oldest_first: bool,
    pub after: Option<Cursor>,
    pub limit: usize,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Searched {
    pub page: Page,
    /// A sentence for each member that did not answer.
    pub failures: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Followed {
    pub lines: Vec<String>,
    /// By node id.
    pub positions: BTreeMap<String, Position>,
    /// Whether further records wait.
    pub has_more: bool,
    pub failures: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    pub verifier_key: String,
    /// The id of the node that answers.
    pub node: String,
    /// The node id and the name of each member.
    pub members: Vec<(String, String)>,
    /// The node id and the signed note of each anchored checkpoint.
    pub checkpoints: Vec<(String, String)>,
}
