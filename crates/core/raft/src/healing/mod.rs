//! Members heal where an operator would have nothing to decide. Design decision 19 has the reasons.

mod confirmation;
mod damaged_member;
mod hung_disk;
mod obstacle;
mod replacement;
mod succession;

use keystead_types::NodeId;

use crate::healer::HealingOptions;
use crate::node::Node;
use crate::node_core::Core;

pub use confirmation::{ClaimFacts, Confirmed, LastEntry, NotConfirmed, judge_claim};
pub use damaged_member::AddressHolder;
pub use hung_disk::HUNG_DISK_AFTER;
pub use obstacle::HealingObstacle;
pub use replacement::{EnrolFacts, EnrolStep, Predecessor, next_enrol_step};

/// From this cluster version on, every member answers the calls on which healing relies.
const FIRST_CLUSTER_VERSION: u32 = 13;

impl Node {
    /// Turns healing on. Call this before other members can reach the node. Only the first call counts.
    pub fn enable_healing(&self, options: HealingOptions) {
        self.core.healer.options.get_or_init(|| options);
    }

    pub fn is_healing_enabled(&self) -> bool {
        self.core.healer.options.get().is_some()
    }

    /// Whether this node has found a member silent for `cluster.heal_after`. False without healing.
    pub fn counts_as_dead(&self, id: NodeId) -> bool {
        self.core.healer.counts_as_dead(id)
    }

    /// Notes that a member says that it is sealed, so that it does not count as dead while it starts.
    pub fn note_sealed(&self, id: NodeId) {
        self.core.healer.forget_silence_of(id);
    }
}

impl Core {
    fn may_heal(&self) -> bool {
        let view = self.view_publisher.view();
        self.healer.options.get().is_some()
            && self.out_of_service().is_none()
            && view.cluster_version() >= FIRST_CLUSTER_VERSION
            && !view.lineage().is_drill()
    }

    fn id_and_name(&self, id: NodeId) -> (NodeId, String) {
        let membership = self.membership();
        let name = membership.membership().get_node(&id.0).map(|member| member.name.clone());
        (id, name.unwrap_or_default())
    }
}
