//! Judges a disaster by what clients and operators see: acknowledgements, states, disks and exits.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use keystead_raft::offline::StoredState;
use keystead_state_machine::View;
use keystead_types::KeyId;
use tokio::time::Instant;

use crate::sim::fault_schedule::MEMBER_COUNT;
use crate::sim::host::{Host, RunningNode};
use crate::sim::network::{BootId, HostId};
use crate::sim::world::World;

const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// What a node says when it refuses its own disk.
const ROLLED_BACK: &str = "was rolled back";

pub(super) struct Judge {
    world: Arc<World>,
    notes: RefCell<Notes>,
}

#[derive(Default)]
struct Notes {
    /// The acknowledged keys of which no fault has taken the last copy, with their log indexes.
    owed: BTreeMap<KeyId, u64>,
    /// The keys that clients have asked a copy of the cluster for.
    of_copies: Vec<KeyId>,
    /// The hosts whose node has said that its present disk was rolled back.
    condemned: BTreeSet<HostId>,
    /// The hosts that have had an older disk put back.
    rolled_back: BTreeSet<HostId>,
    /// Whether a disk was lost or rolled back since the operator last put the cluster in order.
    is_damaged: bool,
    /// The last View of each host's running node.
    views: BTreeMap<HostId, (BootId, Arc<View>)>,
}

impl Judge {
    pub(super) fn new(world: Arc<World>) -> Self {
        Self { world, notes: RefCell::default() }
    }

    pub(super) fn note_request(&self, key: KeyId, host: HostId) {
        if is_copy(host) {
            self.notes.borrow_mut().of_copies.push(key);
        }
    }

    /// From now on, a recovery may take the keys of the copies so far from the archive.
    pub(super) fn allow_keys_of_copies(&self) {
        self.notes.borrow_mut().of_copies.clear();
    }

    pub(super) fn note_acknowledged(&self, key: KeyId, index: u64, host: HostId) {
        if !is_copy(host) {
            self.world.increment_counter("keys acknowledged");
            self.notes.borrow_mut().owed.insert(key, index);
            self.check_that_disk_is_accepted(host);
        }
    }

    pub(super) fn note_rollback(&self, host: HostId) {
        self.notes.borrow_mut().rolled_back.insert(host);
    }

    pub(super) fn note_disaster(&self) {
        self.notes.borrow_mut().is_damaged = true;
    }

    pub(super) fn note_other_disk(&self, host: HostId) {
        self.notes.borrow_mut().condemned.remove(&host);
    }

    pub(super) fn note_exit(&self, host: HostId, reason: &str) {
        self.world.trace_event(format!("host {host} exits: {reason}"));
        let mut notes = self.notes.borrow_mut();
        if is_copy(host) {
            // Nothing is promised to a copy.
        } else if !reason.contains(ROLLED_BACK) {
            self.violation(format!("host {host} stopped by itself: {reason}"));
        } else if !notes.rolled_back.contains(&host) {
            self.violation(format!("the intact host {host} is advised to give up its disk"));
        } else if notes.condemned.insert(host) {
            self.world.increment_counter("rollbacks found out");
        }
    }

    pub(super) fn forgive_keys(&self, is_forgiven: impl Fn(KeyId) -> bool) {
        self.notes.borrow_mut().owed.retain(|key, _| !is_forgiven(*key));
    }

    /// Runs a fault, and forgives the keys that no disk then knows to be committed.
    pub(super) fn excuse(&self, fault: impl FnOnce()) {
        if !self.notes.borrow().is_damaged {
            return fault();
        }
        let disks = self.read_disks();
        let is_gone = |key: &&KeyId| disks.iter().all(|disk| disk.view.key(key).is_none());
        if let Some(key) = self.notes.borrow().owed.keys().find(is_gone) {
            self.violation(format!("the nodes have destroyed the last copy of key {key}"));
        }
        fault();
        let disks = self.read_disks();
        self.notes.borrow_mut().owed.retain(|key, created_at| {
            disks.iter().any(|disk| {
                // A salvaged key has a new index.
                let index = disk.view.key(key).map(|key| match key.rights_removed_at {
                    0 => *created_at,
                    later => later,
                });
                index.is_some_and(|index| index <= disk.known_committed_index)
            })
        });
    }

    /// Checks that a running member has destroyed nothing, and has taken nothing from a copy.
    pub(super) fn observe(&self, host: HostId, running: &RunningNode) {
        if is_copy(host) {
            return;
        }
        if running.node.has_diverged() {
            self.violation(format!("host {host} applied its log correctly, but is to be repaired"));
        }
        let (mut notes, view) = (self.notes.borrow_mut(), running.node.view());
        if let Some(fork) = running.node.fork().filter(|_| notes.rolled_back.is_empty()) {
            if !fork.is_archive {
                self.violation(format!(
                    "no disk was rolled back, but host {host} has found a fork"
                ));
            } else if !notes.is_damaged {
                self.violation(format!("files in the bucket have stopped the healthy host {host}"));
            }
        }
        let last = notes.views.insert(host, (running.boot_id, Arc::clone(&view)));
        let last =
            last.filter(|(boot, last)| *boot == running.boot_id && !Arc::ptr_eq(last, &view));
        let Some((_, last)) = last else { return };
        // A simulation lasts some minutes, and the shortest waiting period is a week.
        if view.erasures().deletions_after(0).next().is_some() {
            self.violation(format!("host {host} has deleted a key days early"));
        }
        // One more entry removes a key only by a deletion.
        if view.applied_index() != last.applied_index() + 1
            && let Some(key) = notes.lacks(&view, &last)
        {
            self.violation(format!("host {host} has overwritten key {key}"));
        }
        let is_original = |address| self.members().any(|one| one.member().address == address);
        if notes.of_copies.iter().any(|key| view.key(key).is_some())
            || !running.node.status().members.into_iter().all(|it| is_original(it.member.address))
        {
            self.violation(format!("a copy has changed the state of host {host}"));
        }
    }

    /// Checks that no node serves without an acknowledged key that a running node of its incarnation
    /// has.
    pub(super) async fn check_that_nothing_lost_is_hidden(&self) {
        let known =
            self.members().filter_map(|host| Some((host, host.running_node()?.node.view())));
        let (known, mut serving) = (Vec::from_iter(known), Vec::new());
        for (host, served) in self.members().zip(join_all(self.members().map(served_view)).await) {
            let Some(served) = served else { continue };
            serving.push(host.id);
            self.check_that_disk_is_accepted(host.id);
            // A snapshot from before the others joined has nobody to ask, and believes no stranger.
            if host.running_node().is_some_and(|one| one.node.status().members.len() == 1) {
                continue;
            }
            for (witness, view) in
                known.iter().filter(|it| it.0.incarnation() == host.incarnation())
            {
                if let Some(key) = self.notes.borrow().lacks(&served, view) {
                    let (host, witness) = (host.id, witness.id);
                    self.violation(format!(
                        "host {host} serves without key {key}, which host {witness} has"
                    ));
                }
            }
        }
        if serving.len() < MEMBER_COUNT && !self.notes.borrow().is_damaged {
            self.violation(format!("all disks are intact, but only the hosts {serving:?} serve"));
        }
        let what = if serving.is_empty() { "Regions stopped" } else { "Regions serving" };
        self.world.increment_counter(what);
    }

    /// Checks that a member other than `hit` serves, unless disks are damaged.
    pub(super) async fn check_that_others_serve(&self, hit: HostId) {
        if self.notes.borrow().is_damaged {
            return;
        }
        for host in self.members().filter(|host| host.id != hit) {
            if served_view(host).await.is_some() {
                return;
            }
        }
        self.violation(format!("what happened to host {hit} has stopped the other members"));
    }

    /// Checks the end of a recovery: each member serves every key that the faults have left.
    pub(super) async fn check_that_all_is_in_order(&self) {
        let owed = self.notes.borrow().owed.clone();
        for host in self.members() {
            let Some(view) = served_view(host).await else {
                return self.violation(format!("after the recovery, host {} is down", host.id));
            };
            if let Some(key) = owed.keys().find(|key| view.key(key).is_none()) {
                self.violation(format!("after the recovery, host {} lacks key {key}", host.id));
            }
        }
        let mut notes = self.notes.borrow_mut();
        notes.is_damaged = false;
        notes.rolled_back.clear();
    }

    pub(super) fn violation(&self, text: String) {
        let mut ledger = self.world.ledger();
        // Later violations follow from the first.
        if ledger.violations().is_empty() {
            ledger.record_violation(text);
        }
    }

    fn check_that_disk_is_accepted(&self, host: HostId) {
        if self.notes.borrow().condemned.contains(&host) {
            self.violation(format!("host {host} serves from a disk that it had refused"));
        }
    }

    fn read_disks(&self) -> Vec<StoredState> {
        let failed = |error| self.violation(format!("a disk cannot be read: {error:#}"));
        self.members().filter_map(|host| host.take_image().read().map_err(failed).ok()).collect()
    }

    fn members(&self) -> impl Iterator<Item = &Host> {
        self.world.hosts[..MEMBER_COUNT].iter()
    }
}

impl Notes {
    /// Returns an acknowledged key that `other` has, and `view` does not.
    fn lacks(&self, view: &View, other: &View) -> Option<KeyId> {
        self.owed.keys().copied().find(|key| view.key(key).is_none() && other.key(key).is_some())
    }
}

fn is_copy(host: HostId) -> bool {
    host >= MEMBER_COUNT
}

/// Returns the state with which a host answers a client, who tries twice.
pub(super) async fn served_view(host: &Host) -> Option<Arc<View>> {
    let one = host.running_node()?;
    let read = || one.unless_crashed(one.node.barrier(Instant::now() + READ_TIMEOUT));
    match read().await? {
        Ok(view) => Some(view),
        Err(_) => read().await?.ok(),
    }
}
