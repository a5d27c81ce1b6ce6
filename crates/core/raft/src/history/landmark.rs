//! What nodes compare of a log entry, to tell whether they have the same history.

use std::cmp::Ordering;

use openraft::EntryPayload;
use openraft::vote::RaftLeaderId;

use crate::types::{Entry, LeaderId, LogId};

/// A log entry, without its contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Landmark {
    pub(crate) log_id: LogId,
    /// The random id of the entry's command, if it has one and it is known.
    pub(crate) proposal: Option<[u8; 16]>,
}

impl Landmark {
    pub fn new(index: u64, (term, node): (u64, u64), command_id: Option<[u8; 16]>) -> Self {
        Self { log_id: LogId::new(LeaderId::new(term, node), index), proposal: command_id }
    }

    pub fn index(&self) -> u64 {
        self.log_id.index
    }

    /// Returns the term and the node id of the entry's leader.
    pub fn leader(&self) -> (u64, u64) {
        (self.log_id.leader_id.term, self.log_id.leader_id.node_id)
    }

    pub fn command_id(&self) -> Option<[u8; 16]> {
        self.proposal
    }

    pub(crate) fn of_entry(entry: &Entry) -> Self {
        let proposal = match &entry.payload {
            EntryPayload::Normal(proposal) => Some(proposal.id),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        };
        Self { log_id: entry.log_id, proposal }
    }

    pub(crate) fn of_log_id(log_id: LogId) -> Self {
        Self { log_id, proposal: None }
    }

    /// Whether no log can have both entries. Along a log, the leaders only grow.
    pub fn contradicts(&self, other: &Self) -> bool {
        let leaders = self.log_id.leader_id.cmp(&other.log_id.leader_id);
        match self.log_id.index.cmp(&other.log_id.index) {
            Ordering::Equal => {
                leaders.is_ne() || self.proposal.zip(other.proposal).is_some_and(|(a, b)| a != b)
            }
            indexes => leaders == indexes.reverse(),
        }
    }
}
