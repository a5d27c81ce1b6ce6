//! Judges a disaster by what clients and operators see: acknowledgements, states, and exits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use keystead_state::View;
use tokio::time::Instant;

use super::workload::doomed_key;
use crate::sim::commands::creation_index;
use crate::sim::host::RunningNode;
use crate::sim::network::{BootId, HostId};
use crate::sim::world::World;

const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// What a node says when it refuses its own disk.
const ROLLED_BACK: &str = "was rolled back";

pub(super) struct Judge {
    world: Arc<World>,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    acknowledged: Vec<u64>,
    /// The hosts whose node has said that its present disk was rolled back.
    condemned: BTreeSet<HostId>,
    /// The hosts that have had an older disk put back.
    rolled_back: BTreeSet<HostId>,
    /// The last View of each host's running node.
    views: BTreeMap<HostId, (BootId, Arc<View>)>,
}

impl Judge {
    pub(super) fn new(world: Arc<World>) -> Self {
        Self { world, notes: Mutex::default() }
    }

    pub(super) fn note_acknowledged(&self, account: u64, host: HostId) {
        self.world.increment_counter("changes acknowledged");
        let mut notes = self.notes();
        notes.acknowledged.push(account);
        if notes.condemned.contains(&host) {
            self.violation(format!("host {host} serves from a disk that it had refused"));
        }
    }

    pub(super) fn note_rollback(&self, host: HostId) {
        let mut notes = self.notes();
        notes.condemned.remove(&host);
        notes.rolled_back.insert(host);
    }

    pub(super) fn note_exit(&self, host: HostId, reason: &str) {
        self.world.trace_event(format!("host {host} exits: {reason}"));
        let mut notes = self.notes();
        if !reason.contains(ROLLED_BACK) {
            self.violation(format!("host {host} stopped by itself: {reason}"));
        } else if !notes.rolled_back.contains(&host) {
            self.violation(format!("the intact host {host} is advised to give up its disk"));
        } else if notes.condemned.insert(host) {
            self.world.increment_counter("rollbacks found out");
        }
    }

    /// Starts a host's node. It may refuse a disk that it has refused before.
    pub(super) async fn start(&self, host: HostId) {
        match self.world.hosts[host].start().await {
            Ok(Some(_)) => self.world.trace_event(format!("host {host} runs")),
            Ok(None) => {}
            Err(error) => self.note_exit(host, &format!("{:#}", anyhow::Error::new(error))),
        }
    }

    /// Checks that a running node has destroyed nothing, and advises no repair that would.
    pub(super) fn observe(&self, host: HostId, running: &RunningNode) {
        if running.node.status().diverged_at.is_some() {
            self.violation(format!("host {host} applied its log correctly, but is to be repaired"));
        }
        let (mut notes, view) = (self.notes(), running.node.view());
        if running.node.fork().is_some() && notes.rolled_back.is_empty() {
            self.violation(format!("no disk was rolled back, but host {host} has found a fork"));
        }
        let last = notes.views.insert(host, (running.boot_id, Arc::clone(&view)));
        let Some((_, last)) = last.filter(|(boot_id, _)| *boot_id == running.boot_id) else {
            return;
        };
        if Arc::ptr_eq(&last, &view) {
            return;
        }
        if last.key(&doomed_key()).is_some() && view.key(&doomed_key()).is_none() {
            self.violation(format!("host {host} has deleted a key a week early"));
        }
        if let Some(account) = notes.lacks(&view, &last) {
            self.violation(format!("host {host} has overwritten account {account}"));
        }
    }

    /// Checks that no node serves without an acknowledged change that a running member has.
    pub(super) async fn check_that_nothing_lost_is_hidden(&self) {
        let hosts = self.world.hosts.iter();
        let running: Vec<_> =
            hosts.filter_map(|host| Some((host.id, host.running_node()?))).collect();
        let known: Vec<_> = running.iter().map(|(host, one)| (*host, one.node.view())).collect();
        let mut serving = 0;
        for (host, one) in &running {
            let read = one.unless_crashed(one.node.barrier(Instant::now() + READ_TIMEOUT)).await;
            let Some(Ok(served)) = read else { continue };
            serving += 1;
            let notes = self.notes();
            if notes.condemned.contains(host) {
                self.violation(format!("host {host} serves from a disk that it had refused"));
            }
            for (witness, view) in &known {
                if let Some(account) = notes.lacks(&served, view) {
                    self.violation(format!(
                        "host {host} serves without account {account}, which host {witness} has"
                    ));
                }
            }
        }
        match serving {
            0 if self.notes().rolled_back.is_empty() => {
                self.violation("no disk was rolled back, but no node serves".to_owned());
            }
            0 => self.world.increment_counter("Regions stopped"),
            _ => self.world.increment_counter("Regions serving"),
        }
    }

    /// Checks that a member serves although nobody can call `closed`, unless disks were rolled back.
    pub(super) async fn check_that_others_serve(&self, closed: HostId) {
        if !self.notes().rolled_back.is_empty() {
            return;
        }
        let others = self.world.hosts.iter().filter(|host| host.id != closed);
        for one in others.filter_map(|host| host.running_node()) {
            let read = one.unless_crashed(one.node.barrier(Instant::now() + READ_TIMEOUT)).await;
            if matches!(read, Some(Ok(_))) {
                return;
            }
        }
        self.violation(format!("no other member serves while the port of host {closed} is closed"));
    }

    fn violation(&self, text: String) {
        let mut ledger = self.world.ledger();
        // Later violations follow from the first.
        if ledger.violations().is_empty() {
            ledger.record_violation(text);
        }
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Notes {
    /// Returns an acknowledged account that `other` has, and `view` does not.
    fn lacks(&self, view: &View, other: &View) -> Option<u64> {
        let has = |view: &View, account: u64| creation_index(view, account).is_some();
        self.acknowledged.iter().copied().find(|one| has(other, *one) && !has(view, *one))
    }
}
