//! What the answers of other members prove about a rollback or a fork. These functions are pure, so
//! that the crate `keystead-models` can check them.

use std::collections::{BTreeMap, BTreeSet};

use keystead_types::NodeId;

use crate::history::disk_verdict::RolledBack;
use crate::history::landmark::Landmark;
use crate::requests::AckReport;
use crate::types::{LogId, StoredMembership, Vote};

/// Returns the index that a member must never lose, if it has `flushed` the leader's log up to there.
/// A later leader may still remove the entries that this leader has not `applied`.
pub fn acknowledged_index(flushed: u64, applied: u64) -> u64 {
    flushed.min(applied)
}

/// Returns the verdict about a disk whose log and state end at the index `present`.
pub fn find_rollback(acknowledged: u64, present: u64) -> Option<RolledBack> {
    (acknowledged > present).then_some(RolledBack { acknowledged, present })
}

/// The permission for a starting node to take part in consensus, and what it must respect.
pub struct Clearance {
    /// The highest term in which the node may have voted.
    pub term: u64,
    /// The last entry of the longest log that a member has reported.
    pub longest_log: Option<LogId>,
}

impl Clearance {
    /// Returns `None` unless `node` and the members that have reported are a majority of each voter set.
    pub fn by(
        reports: &BTreeMap<u64, AckReport>,
        node: NodeId,
        membership: &StoredMembership,
    ) -> Option<Self> {
        let confirms = |id: &&u64| **id == node.0 || reports.contains_key(id);
        let is_majority =
            |voters: &BTreeSet<u64>| 2 * voters.iter().filter(confirms).count() > voters.len();
        membership.get_joint_config().iter().all(is_majority).then(|| Self {
            term: reports.values().map(|report| report.term).max().unwrap_or_default(),
            longest_log: reports.values().filter_map(|report| report.last_log_id).max(),
        })
    }
}

/// Whether a member leads, and so has passed its own check, although it lacks what it `acknowledged`.
/// `leadership` has that member's vote, and the index of its last entry.
pub fn leads_without_acknowledged(leadership: Option<(Vote, u64)>, acknowledged: u64) -> bool {
    leadership.is_some_and(|(_, last_index)| last_index < acknowledged)
}

/// Whether a member leads without an entry that this node has `applied`. A leader from before this
/// node's `own_vote` may have been deposed, so it need not have that entry.
pub fn leads_without_applied(
    leadership: Option<(Vote, u64)>,
    applied: Option<Landmark>,
    own_vote: Option<Vote>,
) -> bool {
    leadership.zip(applied).is_some_and(|((leader, last_index), applied)| {
        is_at_least(&leader, own_vote) && last_index < applied.index()
    })
}

/// Whether `leader` is the leader of `own`, or a later one.
pub fn is_at_least(leader: &Vote, own: Option<Vote>) -> bool {
    own.is_none_or(|own| leader.leader_id >= own.leader_id)
}
