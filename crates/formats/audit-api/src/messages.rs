//! The requests of `keystead audit` and their responses. They travel as JSON.

use std::collections::BTreeMap;

use keystead_audit_store::{Cursor, Gap, Page, Position, Progress};
use serde::{Deserialize, Serialize};

use crate::filter::Filter;
use crate::usage::Counted;

/// Keystead's own operation, for `keystead audit` and `keystead key usage`.
pub const SEARCH_OPERATION: &str = "KeysteadSearchEvents";
/// The version of a search since release 0.4.0. Earlier clients would take an expired gap for a loss,
/// and earlier nodes ignore the fields that they do not know.
pub const SECOND_VERSION: u32 = 2;
/// A node of this version also finds certificates, unique ids, and access keys by their resource type.
pub const THIRD_VERSION: u32 = 3;
/// A node of this version also finds people.
pub const FOURTH_VERSION: u32 = 4;
pub const NEEDS_THIRD_VERSION: &str = "members of release 0.5.0 and earlier cannot search for certificates, \
    unique ids or the resource type of access keys; upgrade all members";

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Request {
    /// Answered with [`Searched`].
    Search(Search),
    /// Answered with [`Followed`]. Without positions, it only returns those of the present ends.
    Follow { filter: Filter, positions: Option<BTreeMap<String, Position>> },
    /// Answered with [`Status`].
    Status,
    /// Answered with a list of [`ListedGap`].
    ListGaps,
    /// Answered with a `Report`. `checkpoints` are signed notes that the operator has kept.
    Verify { member: String, progress: Progress, checkpoints: Vec<String> },
    /// The same for a trail that the member has inherited.
    VerifyInherited { member: String, trail: String, progress: Progress },
    /// Answered with the text of the proof.
    Prove(String),
    /// Answered with [`HandedOver`]. `member` is a name or an id.
    HandOver { member: String, step: HandOverStep },
}

/// A loss that an operator can acknowledge, or has acknowledged.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListedGap {
    /// It changes when the loss grows or shrinks.
    pub id: String,
    /// How answers name the loss. There are several parts if their causes differ.
    pub parts: Vec<Gap>,
}

/// The steps by which a member hands its trail to another, before it is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HandOverStep {
    /// Asks the leader whether a quorum would remain. Nodes before 0.5.0 do not know this step.
    Check,
    /// Copies closed segments while the member serves.
    Copy,
    /// The member stops answering, reports its counts, and delivers to S3.
    Close,
    /// Copies the rest, which the heir then searches.
    Finish,
    /// The member serves again.
    Cancel,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HandedOver {
    pub heir: String,
    /// The step must be repeated until this is 0.
    pub bytes_left: u64,
    pub failure: Option<String>,
    /// What only the member has, unless the handover succeeds. `None` if S3 has all of it.
    pub at_risk: Option<String>,
    /// The name does not belong to exactly one member.
    pub is_unknown: bool,
    /// Why the leader would refuse the removal. Only `HandOverStep::Check` sets this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}

impl Request {
    /// Returns the `eventName` of an operator's request.
    pub fn event_name(&self) -> &'static str {
        match self {
            Self::Search(_) | Self::Follow { .. } => SEARCH_OPERATION,
            Self::Status => "AuditStatus",
            Self::ListGaps => "ListAuditGaps",
            Self::Verify { .. } | Self::VerifyInherited { .. } => "VerifyAuditTrail",
            Self::Prove(_) => "ProveAuditRecord",
            Self::HandOver { .. } => "HandOverAuditTrail",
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
    pub wanted: Wanted,
    /// Whether counts may name key material. Release 0.4.0 would keep only one such count of a caller.
    pub by_material: bool,
    /// Whether counts may name people. Release 0.6.0 would keep only one such count of a caller.
    pub by_person: bool,
    pub version: u32,
}

/// A node that cannot give what is wanted returns records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Wanted {
    #[default]
    Records,
    /// Only the gaps matter, so no log file is fetched from S3.
    Gaps,
    /// The counts of the filter's key.
    Counts,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Searched {
    pub page: Page,
    /// A sentence for each member that did not answer.
    pub failures: Vec<String>,
    /// If this is set, the page has only gaps.
    pub counted: Option<Counted>,
    /// Says whom a name in the filter has selected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selection: Option<String>,
    /// The id of the person whom the filter has selected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    pub version: u32,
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
    /// One key on each line, the newest first.
    pub verifier_key: String,
    /// The id of the node that answers.
    pub node: String,
    /// The node id and the name of each member.
    pub members: Vec<(String, String)>,
    /// The same of those that have left, the latest first.
    #[serde(default)]
    pub former_members: Vec<(String, String)>,
    /// The node id and the signed note of each anchored checkpoint.
    pub checkpoints: Vec<(String, String)>,
    /// About the settings of the node that answers.
    #[serde(default)]
    pub warnings: Vec<String>,
}
