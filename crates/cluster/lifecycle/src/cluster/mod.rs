//! Cluster membership: the certificate authority (CA), this node's certificate, and joining.
//!
//! ```text
//! no data yet ─► discovery: ask the configured seeds ─► join a cluster, or else create one
//!             ─► initialised, with a member certificate ─► start ─► enrol: learner ─► voter
//! ```

mod address_faults;
mod ca;
mod ca_rotation;
mod creation;
mod discovery;
mod enrol;
mod former_ids;
mod healing_records;
mod identity;
mod join_handler;
mod machine_record;
mod own_place;
mod state_sender;
pub mod token;

pub use crate::join_credential::JoinCredential;
pub use address_faults::AddressFaults;
pub use ca::{CaError, ClusterCa};
pub(crate) use ca_rotation::advance_ca_rotation;
pub use ca_rotation::{ca_rotation_progress, generate_next_ca, start_ca_rotation};
pub use creation::{CreationProgress, EARLIER_CLUSTER_ADVICE, request_creation};
pub use discovery::{
    ClusterDiscovery, DiscoveryError, IssuedAdmission, find_member_seed, join, join_with_admission,
};
pub use enrol::{Enrolment, check_for_rollback, enrol_until_removed};
pub use former_ids::{FormerIds, IdEnd};
pub use healing_records::{enable_healing, removed_disks};
pub(crate) use identity::{IDENTITY_DIR, certificate_to_pem};
pub use identity::{IdentityFileError, NodeKey, ensure_identity, has_identity, run_renewals};
pub use identity::{StoredIdentity, ensure_ca, read_member_claim};
pub use join_handler::{MemberJoinHandler, issue_admission};
pub use keystead_raft::peer::{MemberState, StateAnswer, ask_for_state};
pub use machine_record::{OwnMachine, keep_machine_recorded};
