//! Decides whether a node with a damaged database may set it aside and join under a new id.
//!
//! A copy of a machine has the member's certificate, name and join secret. Only the recorded address
//! tells the two apart, so the member that is asked looks who answers there.

use crate::requests::Unavailable;

/// What the asked member knows about a claim. The *claimant* is the node with the damaged database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClaimFacts {
    pub is_same_timeline: bool,
    /// Why the asked member has not passed a read barrier, if it has not.
    pub unavailable: Option<Unavailable>,
    pub may_heal: bool,
    /// Whether the members trust only certificates that an operator issues.
    pub has_external_ca: bool,
    /// Whether the committed membership has the claimed id under the claimed name.
    pub is_member: bool,
    /// Whether the member with the claimed id answers, or the one that has taken over its name. That is
    /// never the claimant.
    pub is_member_running: bool,
    /// Whether the claimant's own process answers at the member's recorded address.
    pub is_at_recorded_address: bool,
    /// Whether the claimed id has been silent for `cluster.heal_after`, and is not just sealed.
    pub is_id_dead: bool,
    pub last_entry: LastEntry,
}

/// What the asked member knows about the last log entry that the claimant has acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum LastEntry {
    /// The member has applied it, or the claimant has noted no entry yet.
    Known,
    Unknown,
    /// The claimant has lost the file that names it.
    NotNamed,
}

/// Where a claimant runs that may join again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Confirmed {
    AtRecordedAddress,
    /// It has moved, or it is a copy of a member that counts as dead.
    Elsewhere,
}

/// Why a damaged member must keep its database. The texts are for that member's log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotConfirmed {
    #[error("it belongs to another cluster or timeline")]
    OtherTimeline,
    /// The claimant stores this refusal, and never asks again.
    #[error(
        "a member with this node's id or name was found running, so this one is a clone, and \
         never joins"
    )]
    Clone,
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error("it does not heal: cluster.heal is off, an upgrade is unfinished, or it is a drill")]
    HealingOff,
    #[error("the members have certificates of an external CA, and a new id would have none")]
    ExternalCa,
    #[error("the cluster has no member with this node's id and name")]
    NotAMember,
    #[error("a clone of this node runs under its id: stop the clone")]
    StillRunning,
    #[error(
        "this node does not answer at the member's recorded address, so it may be a clone. It heals \
         when that address leads to it, or when the member has been silent for cluster.heal_after"
    )]
    Elsewhere,
    #[error("it does not know the last log entry of this node, and may have been rolled back")]
    OtherHistory,
    #[error(
        "it does not know the last log entry of this node, because this node has lost db/promised"
    )]
    NoLastEntry,
    #[error("it cannot write the audit record: {0}")]
    NotRecorded(String),
}

/// Confirms a claim if a quorum serves without the claimant, still counts it as a member, and has
/// every entry that it has noted.
pub fn judge_claim(facts: ClaimFacts) -> Result<Confirmed, NotConfirmed> {
    if !facts.is_same_timeline {
        return Err(NotConfirmed::OtherTimeline);
    }
    // This needs no quorum, so that a copy learns what it is as early as possible.
    if facts.is_member_running && !facts.is_at_recorded_address {
        return Err(NotConfirmed::Clone);
    }
    if let Some(cause) = facts.unavailable {
        return Err(cause.into());
    }
    if !facts.may_heal {
        return Err(NotConfirmed::HealingOff);
    }
    if facts.has_external_ca {
        return Err(NotConfirmed::ExternalCa);
    }
    if !facts.is_member {
        return Err(NotConfirmed::NotAMember);
    }
    if facts.is_member_running {
        return Err(NotConfirmed::StillRunning);
    }
    match facts.last_entry {
        LastEntry::Known => {}
        // The entry may never have been committed. But a rollback of the others looks the same.
        LastEntry::Unknown => return Err(NotConfirmed::OtherHistory),
        LastEntry::NotNamed => return Err(NotConfirmed::NoLastEntry),
    }
    if facts.is_at_recorded_address {
        Ok(Confirmed::AtRecordedAddress)
    } else if facts.is_id_dead {
        Ok(Confirmed::Elsewhere)
    } else {
        Err(NotConfirmed::Elsewhere)
    }
}
