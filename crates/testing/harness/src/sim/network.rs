//! The simulated network: reachability, delays and message loss.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use fastrand::Rng;
use keystead_raft::Inbox;
use keystead_raft::traits::ConnectionPurpose;
use keystead_types::{Incarnation, NodeId};
use parking_lot::{Mutex, MutexGuard};

use super::derive_seed;

/// Identifies a host. It stays the same when the node crashes, and even when the disk is lost.
pub(super) type HostId = usize;

/// Identifies one run of a node, from a start to a crash. Every start gets a new id.
pub(super) type BootId = u64;

/// The links between all hosts. Each direction is independent.
pub(super) struct Network {
    seed: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    boot_ids: BTreeMap<HostId, BootId>,
    inboxes: BTreeMap<HostId, Inbox>,
    // For each (sender, receiver), the number of active faults that drop its messages.
    cuts: BTreeMap<(HostId, HostId), u32>,
    /// The hosts that no request reaches. The responses to their own requests do.
    closed_ports: BTreeSet<HostId>,
    incarnations: BTreeMap<HostId, Incarnation>,
    /// For a (caller, dialled host), the host to which the caller's DNS leads instead.
    aliases: BTreeMap<(HostId, HostId), HostId>,
    active_degradations: u32,
    messages_per_link: BTreeMap<(HostId, HostId, ConnectionPurpose), u64>,
    snapshot_count: u64,
}

pub(super) struct Delivery {
    pub(super) delay: Duration,
    pub(super) lost: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeliveryError {
    /// The node is not listening. The sender finds out at once.
    Refused,
    /// The message was dropped. The sender finds out by a timeout.
    Dropped,
}

struct LinkQuality {
    max_delay: Duration,
    loss_rate: f64,
}

const NORMAL_LINK: LinkQuality =
    LinkQuality { max_delay: Duration::from_millis(8), loss_rate: 0.002 };
const LOSSY_LINK: LinkQuality =
    LinkQuality { max_delay: Duration::from_millis(120), loss_rate: 0.1 };
const MIN_DELAY: Duration = Duration::from_micros(200);
/// Snapshots are large, so their delay is multiplied by this factor.
const SNAPSHOT_DELAY_FACTOR: u32 = 30;

impl Network {
    pub(super) fn new(seed: u64) -> Self {
        Self { seed, state: Mutex::default() }
    }

    /// Registers a new boot of a host, so that the host can send messages.
    pub(super) fn begin_boot(&self, host: HostId, boot_id: BootId, incarnation: Incarnation) {
        let mut state = self.lock();
        state.boot_ids.insert(host, boot_id);
        state.incarnations.insert(host, incarnation);
    }

    /// Between real nodes, TLS demands this.
    pub(super) fn have_same_incarnation(&self, one: HostId, other: HostId) -> bool {
        let incarnations = &self.lock().incarnations;
        incarnations.get(&one) == incarnations.get(&other)
    }

    /// Leads the calls of `from` for the address of `dialled` to the host `to`.
    pub(super) fn set_alias(&self, from: HostId, dialled: HostId, to: HostId) {
        self.lock().aliases.insert((from, dialled), to);
    }

    pub(super) fn resolve(&self, from: HostId, dialled: HostId) -> HostId {
        self.lock().aliases.get(&(from, dialled)).copied().unwrap_or(dialled)
    }

    /// Makes a host reachable.
    pub(super) fn listen(&self, host: HostId, inbox: Inbox) {
        self.lock().inboxes.insert(host, inbox);
    }

    /// Ends a host's current boot. Its messages in flight no longer arrive.
    pub(super) fn end_boot(&self, host: HostId) {
        let mut state = self.lock();
        state.boot_ids.remove(&host);
        state.inboxes.remove(&host);
    }

    pub(super) fn is_current_boot(&self, host: HostId, boot_id: BootId) -> bool {
        self.lock().boot_ids.get(&host) == Some(&boot_id)
    }

    /// Drops all messages from one host to the other until [`Network::uncut`].
    pub(super) fn cut(&self, from: HostId, to: HostId) {
        *self.lock().cuts.entry((from, to)).or_default() += 1;
    }

    /// Ends one [`Network::cut`].
    pub(super) fn uncut(&self, from: HostId, to: HostId) {
        if let Some(cuts) = self.lock().cuts.get_mut(&(from, to)) {
            *cuts = cuts.saturating_sub(1);
        }
    }

    /// Lets connections of a host open in one direction only, or in both again.
    pub(super) fn set_port_closed(&self, host: HostId, is_closed: bool) {
        let closed = &mut self.lock().closed_ports;
        let _ = if is_closed { closed.insert(host) } else { closed.remove(&host) };
    }

    pub(super) fn is_port_closed(&self, host: HostId) -> bool {
        self.lock().closed_ports.contains(&host)
    }

    /// Makes messages slow and lossy until [`Network::restore_links`].
    pub(super) fn degrade_links(&self) {
        self.lock().active_degradations += 1;
    }

    /// Ends one [`Network::degrade_links`].
    pub(super) fn restore_links(&self) {
        let mut state = self.lock();
        state.active_degradations = state.active_degradations.saturating_sub(1);
    }

    /// Decides the delay and the loss of the next message on a link.
    ///
    /// The random choice depends only on the seed, the link, and how many messages the link has
    /// carried. So the order in which simultaneous tasks run does not affect other links.
    pub(super) fn next_delivery(
        &self,
        from: HostId,
        to: HostId,
        link: ConnectionPurpose,
    ) -> Delivery {
        let mut state = self.lock();
        let quality = if state.active_degradations > 0 { LOSSY_LINK } else { NORMAL_LINK };
        let number = state.messages_per_link.entry((from, to, link)).or_default();
        *number += 1;
        let way = [from as u64, to as u64, link as u64, *number];
        let mut rng = Rng::with_seed(derive_seed(self.seed, &way));
        // Squaring makes most messages quick and a few slow.
        let slow = quality.max_delay.mul_f64(rng.f64().powi(2));
        let factor = if link == ConnectionPurpose::Snapshot { SNAPSHOT_DELAY_FACTOR } else { 1 };
        Delivery { delay: (MIN_DELAY + slow) * factor, lost: rng.f64() < quality.loss_rate }
    }

    pub(super) fn count_snapshot(&self) {
        self.lock().snapshot_count += 1;
    }

    /// Returns the number of snapshots that were sent and installed.
    pub(super) fn snapshot_count(&self) -> u64 {
        self.lock().snapshot_count
    }

    /// Returns whether a message from this boot of a host can reach host `to` now.
    pub(super) fn can_reach(&self, from: (HostId, BootId), to: HostId) -> bool {
        let state = self.lock();
        let cut = state.cuts.get(&(from.0, to)).is_some_and(|cuts| *cuts > 0);
        state.boot_ids.get(&from.0) == Some(&from.1) && !cut
    }

    /// Returns the inbox and boot id of the node on `host`, unless `id` names a different node.
    pub(super) fn inbox(&self, host: HostId, id: Option<NodeId>) -> Option<(Inbox, BootId)> {
        let state = self.lock();
        let inbox = state.inboxes.get(&host)?;
        let is_meant = id.is_none_or(|id| id == inbox.node_id());
        let boot_id = *state.boot_ids.get(&host)?;
        is_meant.then(|| (inbox.clone(), boot_id))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").field("seed", &self.seed).finish_non_exhaustive()
    }
}
