//! A leader whose disk hangs hands over. It still sends heartbeats, so no election would begin.

use std::sync::Arc;
use std::time::Duration;

use keystead_types::NodeId;
use tokio::time::{sleep, timeout};

use crate::healer::HealingAct;
use crate::node_core::Core;

/// A disk hangs if one sync of the log takes this long.
pub const HUNG_DISK_AFTER: Duration = Duration::from_secs(10);
/// The others may commit the record of a handover, although this node never sees it applied.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Core {
    pub(crate) async fn hand_over_when_disk_hangs(self: Arc<Self>) {
        loop {
            let last_index = self.matched_index(self.node_id);
            sleep(CHECK_INTERVAL).await;
            let Some(term) = self.term_led_with_hung_disk() else { continue };
            let Some(heir) = self.choose_heir(last_index) else { continue };
            tracing::warn!(node = %heir, "the disk of this leader hangs, so it hands over");
            let leader = self.id_and_name(self.node_id);
            // A handover changes no member and no data, so it goes on without its record.
            let recording = self.healer.record(HealingAct::HandOver { leader, term });
            if let Ok(Err(error)) = timeout(RECORD_TIMEOUT, recording).await {
                tracing::error!(%error, "an event is not in the audit trail");
            }
            // This node cannot store the next vote, so it will not see the end of the transfer.
            if self.raft.trigger().transfer_leader(heir.0).await.is_err() {
                return;
            }
            sleep(HUNG_DISK_AFTER).await;
        }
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
