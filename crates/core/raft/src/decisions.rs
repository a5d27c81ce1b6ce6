//! The pure decisions of the read barrier and of the detection of rollbacks, with the types that they
//! take. The crate `keystead-models` calls them in every state of its models.

pub use crate::history::evidence::{
    Clearance, acknowledged_index, find_rollback, is_at_least, leads_without_acknowledged,
    leads_without_applied,
};
pub use crate::history::fork_claims::ClaimRecord;
pub use crate::history::landmarks::Landmarks;
pub use crate::history::rollback_state::RollbackGuard;
pub use crate::reads::leadership::Leadership;
pub use crate::reads::sole_member::{has_applied, is_sole_member};
pub use crate::types::{LogId, Membership, StoredMembership, Vote};
