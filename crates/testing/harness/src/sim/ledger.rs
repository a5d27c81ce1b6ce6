//! Records acknowledgements and observed states, and checks that they are consistent.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use keystead_raft::Status;
use keystead_state_machine::View;
use keystead_types::{NodeId, UnixMillis};

use super::commands::creation_index;
use super::network::{BootId, HostId};

/// A View is hashed if its index is a multiple of this. The value is small, so that two hosts are
/// often hashed at the same index and can be compared.
const DIGEST_INTERVAL: u64 = 32;
/// Each read is checked against this many of the latest acknowledgements.
/// [`Ledger::check_all_acks`] periodically checks all of them.
const RECENT_ACKS: usize = 20;
/// How far the replicated clock may differ from the true time.
const MAX_CLOCK_SKEW_MS: u64 = 2000;

/// Everything that was observed during one run.
#[derive(Default)]
pub(super) struct Ledger {
    acks: Vec<Ack>,
    // The highest index that any client has seen, in an acknowledgement or in a read.
    highest_index: u64,
    // The index at which each account was created, according to the first View that showed it.
    creation_indexes: BTreeMap<u64, u64>,
    state_digests: BTreeMap<u64, Digest>,
    snapshot_digests: BTreeMap<u64, [u8; 32]>,
    // Each host and index at which the nodes' own divergence check compared several states.
    divergence_checks: BTreeSet<(HostId, u64)>,
    terms: BTreeSet<u64>,
    last_votes: BTreeMap<HostId, (BootId, Vote)>,
    observations: BTreeMap<HostId, Observation>,
    violations: Vec<String>,
}

/// A leader's term and node id, compared in that order as Openraft does. Unlike in standard Raft,
/// one term can have several leaders: a node with a greater id may replace the first.
pub(super) type Vote = (u64, NodeId);

#[derive(Clone, Copy)]
struct Ack {
    created_account: u64,
    index: u64,
}

struct Digest {
    host: HostId,
    value: u64,
}

/// The state of a node when it was last observed.
struct Observation {
    boot_id: BootId,
    applied_index: u64,
    clock: UnixMillis,
}

/// The least that a read must see: what was acknowledged or observed before the read began.
#[derive(Clone, Copy)]
pub(super) struct ReadFloor {
    ack_count: usize,
    highest_index: u64,
}

impl Ledger {
    pub(super) fn violations(&self) -> &[String] {
        &self.violations
    }

    pub(super) fn record_violation(&mut self, text: impl Into<String>) {
        self.violations.push(text.into());
    }

    /// Returns the number of terms that had a leader.
    pub(super) fn term_count(&self) -> usize {
        self.terms.len()
    }

    /// Returns how often members compared their states.
    pub(super) fn divergence_check_count(&self) -> usize {
        self.divergence_checks.len()
    }

    pub(super) fn ack_count(&self) -> usize {
        self.acks.len()
    }

    /// Records that the command creating `created_account` was acknowledged, and checks that `view` has it.
    /// With `proposed_at` (true time), also checks that the replicated clock is not behind it.
    pub(super) fn record_ack(
        &mut self,
        created_account: u64,
        index: u64,
        view: &View,
        proposed_at: Option<UnixMillis>,
    ) {
        let acknowledged = Ack { created_account, index };
        self.acks.push(acknowledged);
        self.highest_index = self.highest_index.max(index);
        self.check_ack(acknowledged, view, "its own node, at once");
        if let Some(at) = proposed_at
            && view.clock().plus(MAX_CLOCK_SKEW_MS) < at
        {
            let late = at.0 - view.clock().0;
            self.record_violation(format!(
                "the replicated clock is {late} ms late at index {index}"
            ));
        }
    }

    pub(super) fn read_floor(&self) -> ReadFloor {
        ReadFloor { ack_count: self.acks.len(), highest_index: self.highest_index }
    }

    /// Checks that a read's View includes everything that any client saw before the read began.
    pub(super) fn check_read(&mut self, host: HostId, before: ReadFloor, view: &View) {
        if view.applied_index() < before.highest_index {
            let (applied, highest_index) = (view.applied_index(), before.highest_index);
            self.record_violation(format!(
                "a stale read: host {host} gave index {applied} after {highest_index} was known"
            ));
        }
        for at in before.ack_count.saturating_sub(RECENT_ACKS)..before.ack_count {
            self.check_ack(self.acks[at], view, "a read");
        }
        self.highest_index = self.highest_index.max(view.applied_index());
    }

    /// Checks a node's status and View. May be called at any time; `now` is the true time.
    pub(super) fn observe(
        &mut self,
        host: HostId,
        boot_id: BootId,
        status: &Status,
        view: &View,
        now: UnixMillis,
    ) {
        self.check_leader(host, boot_id, status);
        if let Some(fork) = &status.fork {
            self.record_violation(format!("a false alarm of host {host}: {fork}"));
        }
        if let Some(comparison) = &status.last_state_comparison {
            if comparison.digests.len() > 1 {
                self.divergence_checks.insert((host, comparison.index));
            }
            if comparison.differing_members().next().is_some() {
                self.record_violation(format!(
                    "host {host} finds that states differ: {comparison:?}"
                ));
            }
        }
        if let Some((index, digest)) = status.snapshot
            && *self.snapshot_digests.entry(index).or_insert(digest) != digest
        {
            self.record_violation(format!(
                "snapshots of index {index} differ; one is host {host}'s"
            ));
        }
        let observation =
            Observation { boot_id, applied_index: view.applied_index(), clock: view.clock() };
        let last =
            self.observations.insert(host, observation).filter(|last| last.boot_id == boot_id);
        if last.as_ref().is_some_and(|last| last.applied_index == view.applied_index()) {
            return;
        }
        if let Some(last) = last {
            self.check_progress(host, &last, view);
        }
        if view.clock() > now.plus(MAX_CLOCK_SKEW_MS) {
            let early = view.clock().0 - now.0;
            self.record_violation(format!("host {host}'s replicated clock is {early} ms early"));
        }
        if view.applied_index().is_multiple_of(DIGEST_INTERVAL) {
            self.compare_state(host, view);
        }
    }

    /// Checks that the View includes every command acknowledged at or below its index.
    pub(super) fn check_all_acks(&mut self, view: &View, whose: &str) {
        for at in 0..self.acks.len() {
            let acknowledged = self.acks[at];
            if acknowledged.index <= view.applied_index() {
                self.check_ack(acknowledged, view, whose);
            }
        }
    }

    /// Compares a host's state with that of other hosts at the same index.
    pub(super) fn compare_state(&mut self, host: HostId, view: &View) {
        let (index, value) = (view.applied_index(), digest(view));
        let first = self.state_digests.entry(index).or_insert(Digest { host, value });
        if first.value != value {
            let other = first.host;
            self.record_violation(format!("hosts {other} and {host} differ at index {index}"));
        }
    }

    /// Checks that the command is in the View, at the same index as in every other View. That index
    /// may be below the acknowledged one, if the acknowledgement was for a retry, but not above.
    fn check_ack(&mut self, acknowledged: Ack, view: &View, whose: &str) {
        let Ack { created_account, index } = acknowledged;
        let Some(at) = creation_index(view, created_account) else {
            let applied = view.applied_index();
            return self.record_violation(format!(
                "lost: account {created_account} was acknowledged at index {index} and is not in the View \
                 of {whose} at index {applied}"
            ));
        };
        let first = *self.creation_indexes.entry(created_account).or_insert(at);
        if first != at || at > index {
            self.record_violation(format!(
                "account {created_account}, acknowledged at index {index}, was created at {first} and at \
                 {at}; the latter says {whose}"
            ));
        }
    }

    /// Checks that the [`Vote`] of a node's leader never decreases, unless the node has restarted.
    fn check_leader(&mut self, host: HostId, boot_id: BootId, status: &Status) {
        let Some(leader) = status.leader else { return };
        let vote = (status.term, leader);
        self.terms.insert(status.term);
        if let Some((of, last)) = self.last_votes.insert(host, (boot_id, vote))
            && of == boot_id
            && last > vote
        {
            let ((term, leader), (newer, other)) = (vote, last);
            self.record_violation(format!(
                "host {host} follows {leader} of term {term} after {other} of term {newer}"
            ));
        }
    }

    fn check_progress(&mut self, host: HostId, last: &Observation, view: &View) {
        if view.applied_index() < last.applied_index {
            let (before, after) = (last.applied_index, view.applied_index());
            self.record_violation(format!("host {host} fell back from index {before} to {after}"));
        }
        if view.clock() < last.clock {
            let back = last.clock.0 - view.clock().0;
            self.record_violation(format!("host {host}'s replicated clock went back by {back} ms"));
        }
    }
}

fn digest(view: &View) -> u64 {
    let mut hasher = DefaultHasher::new();
    for row in view.rows() {
        row.hash(&mut hasher);
    }
    hasher.finish()
}
