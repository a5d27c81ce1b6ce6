//! The requests between members, with their results and errors.

use std::time::Duration;

use keystead_crypto::seal::WrappedRootKey;
use keystead_types::NodeId;

use crate::history::fork::Fork;
use crate::history::landmark::Landmark;
use crate::membership::member::Member;
use crate::types::{LogId, StoredMembership, Vote};

/// The reason why a read barrier failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    #[error("the cluster has no leader with a quorum")]
    NoLeader,
    #[error("the state could not be confirmed in time")]
    Timeout,
    /// The node is stopping or has failed.
    #[error("the node is stopping")]
    Stopped,
    #[error("the state of this node differs from the majority's")]
    Diverged,
    #[error(
        "disks of the cluster were rolled back, and an operator must choose its history with `keystead recover`"
    )]
    Forked,
    #[error("the node has just started, and still compares its state with the archive")]
    AwaitsWitness,
}

/// The node that received the request is not the leader, or has no quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the node does not lead")]
pub struct NotLeader {
    /// The leader, as far as that node knows.
    pub leader: Option<NodeId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a node. The node repeats the request to advance from absent to learner to voter.
    Enrol {
        id: NodeId,
        /// The node's name and address. The node replaces an unresponsive member of that name.
        member: Member,
        /// Whether the node stays a learner.
        stays_learner: bool,
        /// Whether the node has been a member. If so, and it was removed, the request fails.
        was_member: bool,
    },
    /// Checks that a node is still a member. Changes nothing, and fails if the node was removed.
    CheckMembership(NodeId),
    Promote(NodeId),
    Remove {
        id: NodeId,
        /// Whether to go on although too few of the remaining voters answer for a quorum.
        force: bool,
    },
    /// Checks that a quorum would remain without a member. Changes nothing.
    CheckRemoval(NodeId),
    /// Transfers leadership to the given node or, with `None`, to the voter with the longest log.
    TransferLeader(Option<NodeId>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembershipStatus {
    Absent,
    Learner,
    Voter,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipChangeError {
    #[error("the cluster has no leader with a quorum; try again")]
    NoLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The leader rejected the change, for the given reason.
    #[error("{0}")]
    Refused(String),
    /// The change may have begun, and may still take effect. The text says what has happened.
    #[error("{0}. Check `keystead cluster status`, and repeat the change if it is missing")]
    OutcomeUnknown(String),
}

/// A proposal that returned no outcome.
///
/// The command may still take effect if [`ProposeError::may_take_effect`] is true. A retry must use
/// the same request id, so that the command takes effect only once.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// There is no leader, or the node that was asked is not the leader. Nothing was proposed.
    #[error("the cluster has no leader")]
    NoLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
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
    /// The members have different histories. Nothing was proposed.
    #[error("{}", Unavailable::Forked)]
    Forked,
    /// The command could not be encrypted. Nothing was proposed.
    #[error("the command could not be sealed")]
    EncryptionFailed,
}

impl ProposeError {
    pub fn may_take_effect(&self) -> bool {
        matches!(self, Self::Timeout | Self::Stopped)
    }
}

/// The supported cluster version and the health that a member reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberInfo {
    /// The version and the commit of the member's program. Both are empty before 0.4.0.
    pub software: String,
    pub commit: String,
    /// The highest cluster version that the member's software supports.
    pub max_cluster_version: u32,
    /// Whether the member's disk has too little free space for changes.
    pub is_short_of_space: bool,
    /// Whether the member has found that its state differs from the majority's.
    pub has_diverged: bool,
    /// Whether the member, as the leader, has failed to read log entries for another member.
    pub has_unreadable_log: bool,
    /// How far the member's TLS connections have followed CA rotations, as a step counter.
    pub ca_rotation_step: u64,
}

/// A member's report to a starting node, which uses it to detect a rolled-back disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AckReport {
    /// The log index that the starting node had acknowledged, or 0 if unknown.
    pub acked_index: u64,
    /// The greatest term that the member has seen.
    pub term: u64,
    /// The member's last log entry.
    pub last_log_id: Option<LogId>,
    /// The member's effective membership.
    pub membership: StoredMembership,
}

/// What a member says about the entries that it has applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryReport {
    /// The latest landmarks, and then the last applied entry.
    pub(crate) landmarks: Vec<Landmark>,
    /// If the member leads: its vote, and the index of its last log entry.
    pub(crate) leadership: Option<(Vote, u64)>,
    pub(crate) has_forked: bool,
    /// The evidence, if an archive has stopped the member.
    pub(crate) archive_fork: Option<Fork>,
    /// Whether the member's calls to its leader have failed for some seconds.
    pub(crate) cannot_call_leader: bool,
    pub(crate) service: ServiceReport,
}

/// Whether a member has been serving with a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServiceReport {
    /// Version 0.4.0 does not say.
    EarlierRelease,
    NotServing,
    ServingFor(Duration),
}

/// The new root key of a rotation, as sent to one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextRootKey {
    /// The root key, encrypted for the member.
    pub encrypted_key: Vec<u8>,
    /// The root key, wrapped by the seals that the cluster will use.
    pub wrapped_root_keys: Vec<WrappedRootKey>,
}

/// The call that asks a member for its health. Releases before 0.6.0 answer it with an error.
pub(crate) const HEALTH_QUESTION: &[u8] = b"health";
/// Begins a question about health that has details. No message of Protocol Buffers begins with a zero,
/// so releases before 0.7.0 answer it with an error.
pub(crate) const DETAILED_HEALTH_QUESTION: &[u8] = b"\0health";
