//! Where a state was found, or should have been.

use std::fmt;

use keystead_audit::ArchivedRecords;
use keystead_lifecycle::recovery::RecoverySource;
use keystead_raft::offline::{Doubts, KnownMember};
use keystead_state_machine::View;
use keystead_state_machine::proto::Tenure;
use keystead_types::{ClusterId, Incarnation, NodeId, UnixMillis};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceKind {
    ThisNode,
    Member,
    /// A data directory that no node runs on, such as one that a recovery has set aside.
    OldData,
    Archive,
    Backup,
    /// A directory or a bucket as a whole.
    Place,
}

/// How far a source reaches. Until the source is decrypted, nothing proves that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Claim {
    pub cluster: ClusterId,
    pub incarnation: Incarnation,
    /// It is unknown if only the name of a backup can be read.
    pub index: Option<u64>,
    pub time: UnixMillis,
}

/// A source that was read.
pub struct Source {
    pub kind: SourceKind,
    /// A path, a URL, or the name of a member.
    pub location: String,
    /// Whether the operator has named it in the command.
    pub is_named: bool,
    pub incarnation: Incarnation,
    pub index: u64,
    pub time: UnixMillis,
    pub node: Option<NodeReport>,
    /// The state of an archive at the time that was asked for.
    pub earlier_state: Option<EarlierState>,
    pub(crate) last_tenure: Option<Tenure>,
    pub(crate) records: Option<ArchivedRecords>,
}

#[derive(Clone)]
pub struct EarlierState {
    pub state: RecoverySource,
    pub is_complete: bool,
}

/// What a node knows besides its state.
#[derive(Debug, Clone)]
pub struct NodeReport {
    pub id: NodeId,
    pub is_running: bool,
    pub serves: bool,
    pub doubts: Doubts,
    /// The list includes the node itself.
    pub members: Vec<KnownMember>,
}

/// A source that could not be read, or not to its end.
#[derive(Debug, Clone)]
pub struct Unread {
    pub kind: SourceKind,
    pub location: String,
    pub is_named: bool,
    pub claim: Option<Claim>,
    pub problem: Problem,
}

/// Each kind has a text for the operator.
#[derive(Debug, Clone)]
pub enum Problem {
    /// A directory or a bucket does not exist.
    Missing(String),
    NoAnswer(String),
    /// A member runs, but does not give its state.
    Withheld(String),
    /// No seal at hand opens the source.
    Locked(String),
    Damaged(String),
    /// The source is there, but refuses us, or is in cold storage, under a wrong name, or of a newer version.
    Unusable(String),
}

impl Source {
    pub fn new(kind: SourceKind, location: impl Into<String>, view: &View) -> Self {
        Self {
            kind,
            location: location.into(),
            is_named: false,
            incarnation: view.incarnation(),
            index: view.applied_index(),
            time: view.clock(),
            node: None,
            earlier_state: None,
            last_tenure: view.lineage().last_tenure().copied(),
            records: None,
        }
    }

    pub fn serves(&self) -> bool {
        self.node.as_ref().is_some_and(|node| node.serves)
    }

    /// Whether this source has the last change of `view`, a state of the same history.
    pub(crate) fn reaches(&self, view: &View) -> bool {
        match view.lineage().last_tenure() {
            Some(tenure) => self.last_tenure == Some(*tenure),
            None => self.incarnation == view.incarnation() && self.index >= view.applied_index(),
        }
    }
}

impl NodeReport {
    /// Whether the node has recorded nothing against its own state.
    pub fn is_intact(&self) -> bool {
        let Doubts { verdict, diverged_at, has_lost_data } = &self.doubts;
        verdict.is_none() && diverged_at.is_none() && !has_lost_data
    }
}

impl Unread {
    pub fn new(kind: SourceKind, location: impl Into<String>, problem: Problem) -> Self {
        Self { kind, location: location.into(), is_named: false, claim: None, problem }
    }
}

impl fmt::Display for SourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ThisNode => "this node's data directory",
            Self::Member => "the member",
            Self::OldData => "the old data",
            Self::Archive => "the archive",
            Self::Backup => "the backup",
            Self::Place => "the storage location",
        })
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.location)
    }
}

impl fmt::Display for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ", self.kind, self.location)?;
        match &self.problem {
            Problem::Missing(cause) => write!(f, "is missing: {cause}"),
            Problem::NoAnswer(cause) => write!(f, "does not answer: {cause}"),
            Problem::Withheld(cause) => write!(f, "runs, but does not give its state: {cause}"),
            Problem::Locked(cause) => write!(f, "cannot be opened: {cause}"),
            Problem::Damaged(cause) => write!(f, "is damaged: {cause}"),
            Problem::Unusable(cause) => write!(f, "cannot be read: {cause}"),
        }
    }
}
