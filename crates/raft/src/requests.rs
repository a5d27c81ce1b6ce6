//! What members ask each other for, and how it ends.

use keystead_crypto::seal::SealedRoot;
use keystead_types::NodeId;

use crate::member::Member;
use crate::types::{LogId, StoredMembership};

/// Why no View could be confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The region has no leader with a quorum.
    #[error("the cluster has no leader with a quorum")]
    NoLeader,
    /// The deadline came first.
    #[error("the state could not be confirmed in time")]
    Timeout,
    /// The node is stopping or has failed.
    #[error("the node is stopping")]
    Stopped,
    /// The state of the node differs from the majority's.
    #[error("the state of this node differs from the majority's")]
    Diverged,
}

/// The node that was asked does not lead, or not with a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the node does not lead")]
pub struct NotLeading {
    /// Who leads, as far as it knows.
    pub leader: Option<NodeId>,
}

/// A change of the membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A node wants to be a member. Asked again, it moves on: unknown, learner, voter.
    Enrol {
        /// The node.
        id: NodeId,
        /// Its name and address. A dead member of the same name is replaced.
        member: Member,
        /// It stays without a vote.
        learner: bool,
        /// It was a member before. One that was removed is not taken back.
        returning: bool,
    },
    /// A member goes on as it is. One that was removed is refused.
    Stay(NodeId),
    /// A learner gets a vote.
    Promote(NodeId),
    /// A member goes.
    Remove(NodeId),
    /// Another node shall lead: this one, or the one that has most of the log.
    TransferLeader(Option<NodeId>),
}

/// What the node that was asked about is now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// No member.
    Absent,
    /// A member without a vote.
    Learner,
    /// A member with a vote.
    Voter,
}

/// A change that was not made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Nobody leads, or not with a quorum.
    #[error("the cluster has no leader with a quorum; try again")]
    NoLeader {
        /// Who leads, as far as is known.
        leader: Option<NodeId>,
    },
    /// It would be wrong.
    #[error("{0}")]
    Refused(String),
}

/// A command of which no outcome is known.
///
/// It may still take effect if [`ProposeError::is_open`].
/// Whoever tries again uses the same request id, so that it takes effect once.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No node leads, or the one that was asked does not. Nothing was proposed.
    #[error("the cluster has no leader")]
    NoLeader {
        /// Who leads, as far as is known.
        leader: Option<NodeId>,
    },
    /// It took too long.
    #[error("the command was not acknowledged in time")]
    Timeout,
    /// The node is stopping or has failed.
    #[error("the node is stopping")]
    Stopped,
    /// Too little free space on the node's disk. Nothing was proposed.
    #[error("the disk of the node is full")]
    DiskFull,
    /// The state of the node differs from the majority's. Nothing was proposed.
    #[error("the state of this node differs from the majority's")]
    Diverged,
    /// The command could not be encrypted. Nothing was proposed.
    #[error("the command could not be sealed")]
    Sealing,
}

impl ProposeError {
    /// Whether the command may still take effect.
    pub fn is_open(&self) -> bool {
        matches!(self, Self::Timeout | Self::Stopped)
    }
}

/// What a member says of itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Condition {
    /// The greatest cluster version that its software understands.
    pub understands: u32,
    /// Whether its disk has too little free space for changes.
    pub is_short_of_space: bool,
    /// Whether it has found that its state differs from the majority's.
    pub has_diverged: bool,
    /// The step to a new authority that its connections go by.
    pub authority: u64,
}

/// What a member says to a node that starts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AckReport {
    /// Index up to which the node had acknowledged the log; 0 where nothing is known.
    pub acknowledged: u64,
    /// The greatest term that the member has seen.
    pub term: u64,
    /// Its own last entry.
    pub last: Option<LogId>,
    /// Who is a member, as it knows it.
    pub membership: StoredMembership,
}

/// A root key on its way to one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextRoot {
    /// The root key, in a letter to the member.
    pub letter: Vec<u8>,
    /// The seals under which the cluster will have it.
    pub sealed: Vec<SealedRoot>,
}
