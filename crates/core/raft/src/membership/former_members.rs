//! Tells whether a node was a member, from the removals that this node has seen and from the state.

use keystead_types::NodeId;

use crate::node_core::Core;
use crate::requests::MembershipStatus;

impl Core {
    /// Whether a node was a member, and is none now. A member that began with a snapshot, as one that
    /// has healed may, has not seen the earlier removals, and knows them only from the state.
    pub(crate) fn was_removed(&self, id: NodeId) -> bool {
        self.removed_members.contains(id)
            || (self.membership_status(id) == MembershipStatus::Absent
                && self
                    .view_publisher
                    .view()
                    .setup()
                    .is_some_and(|setup| setup.former_ids.contains(&id.0)))
    }
}
