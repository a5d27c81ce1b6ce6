//! Names what keeps a running node from serving. The node uses this, and so does `keystead diagnose`,
//! which also reads the status of older releases.

use crate::list::Condition;

const MAX_CLOCK_AHEAD_MS: u64 = 60_000;

/// What the status of a node says.
pub struct ServiceState {
    /// `Forked`, `BehindArchive` or `Replaced`.
    pub fork: Option<Condition>,
    pub has_other_incarnation: bool,
    pub has_diverged: bool,
    pub has_other_cluster: bool,
    pub shares_address: bool,
    pub is_ready: bool,
    pub knows_leader: bool,
    pub lacks_quorum: bool,
    /// How far the cluster's clock is ahead of the machine's.
    pub clock_ahead_ms: u64,
    pub has_clock_leapt: bool,
    pub is_disk_full: bool,
}

impl ServiceState {
    /// Returns the conditions, the gravest first, without those that another one explains.
    pub fn conditions(&self) -> Vec<Condition> {
        let is_ahead = self.clock_ahead_ms > MAX_CLOCK_AHEAD_MS;
        // The advice for a lost quorum would begin yet another incarnation.
        let is_explained = self.fork.is_some() || self.has_other_incarnation;
        // A node still names the last leader after the majority has gone, and that may be itself.
        let lacks_quorum = self.lacks_quorum || (!self.is_ready && !self.knows_leader);
        let all = [
            (self.has_other_incarnation, Condition::OtherIncarnation),
            (self.has_diverged && self.fork.is_none(), Condition::Diverged),
            (self.has_other_cluster, Condition::SeparateClusters),
            (self.shares_address, Condition::SharedAddress),
            (lacks_quorum && !is_explained, Condition::NoQuorum),
            (is_ahead, Condition::ClockAhead),
            (self.has_clock_leapt && !is_ahead, Condition::ClockLeapt),
            (self.is_disk_full, Condition::DiskFull),
        ];
        let others = all.into_iter().filter_map(|(holds, one)| holds.then_some(one));
        let mut found = Vec::from_iter(self.fork.into_iter().chain(others));
        if found.is_empty() && !self.is_ready {
            found.push(Condition::NotReady);
        }
        found
    }
}
