//! A leader whose disk hangs hands over. It still sends heartbeats, so no election would begin.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Next, Periodic, repeat};
use keystead_types::NodeId;
use tokio::time::{sleep, timeout};

use crate::healer::HealingAct;
use crate::node_core::Core;

/// A disk hangs if one sync of the log takes this long.
pub const HUNG_DISK_AFTER: Duration = Duration::from_secs(10);
/// The others may commit the record of a handover, although this node never sees it applied.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

struct DiskWatch {
    core: Arc<Core>,
}

impl Periodic for DiskWatch {
    async fn run_once(&mut self) -> Next {
        let core = &self.core;
        // An heir needs only the entries that the leader had stored a moment ago.
        let last_index = core.matched_index(core.node_id);
        sleep(CHECK_INTERVAL).await;
        let Some(term) = core.term_led_with_hung_disk() else { return Next::Now };
        let Some(heir) = core.choose_heir(last_index) else { return Next::Now };
        tracing::warn!(node = %heir, "the disk of this leader hangs, so it hands over");
        let leader = core.id_and_name(core.node_id);
        // A handover changes no member and no data, so it goes on without its record.
        let recording = core.healer.record(HealingAct::HandOver { leader, term });
        if let Ok(Err(error)) = timeout(RECORD_TIMEOUT, recording).await {
            tracing::error!(%error, "an event is not in the audit trail");
        }
        // This node cannot store the next vote, so it will not see the end of the transfer.
        match core.raft.trigger().transfer_leader(heir.0).await {
            Ok(()) => Next::After(HUNG_DISK_AFTER),
            Err(_) => Next::Never,
        }
    }
}

impl Core {
    pub(crate) fn hand_over_when_disk_hangs(self: Arc<Self>) -> BoxFuture<'static, ()> {
        repeat(DiskWatch { core: self })
    }

    fn term_led_with_hung_disk(&self) -> Option<u64> {
        let hangs = self.latencies.syncing_since()? + HUNG_DISK_AFTER <= self.clock.monotonic();
        // While Raft waits to store another leader's vote, `is_leader` is out of date.
        let voted_for = self.log.vote()?.leader_id;
        let leads = self.is_leader() && voted_for.node_id == self.node_id.0;
        (hangs && leads && self.may_heal()).then_some(voted_for.term)
    }

    /// Returns a voter that has stored the log up to `last_index`, if such voters are a majority
    /// without this node. Otherwise no election could end, and reads would fail too.
    fn choose_heir(&self, last_index: Option<u64>) -> Option<NodeId> {
        let (fit, unfit): (Vec<NodeId>, Vec<NodeId>) =
            self.membership().voter_ids().map(NodeId).partition(|id| {
                *id != self.node_id && self.is_alive(id.0) && self.matched_index(*id) >= last_index
            });
        let heirs = fit.into_iter().filter(|id| !self.divergence.differs_from_majority(*id));
        heirs.max_by_key(|id| self.matched_index(*id)).filter(|_| self.has_majority_without(&unfit))
    }
}
