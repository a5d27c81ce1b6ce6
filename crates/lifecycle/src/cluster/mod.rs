//! Cluster membership: the certificate authority (CA), this node's certificate, and joining.
//!
//! ```text
//! no data yet ─► discovery: ask the seeds ─► join (a member signs) or create (no cluster found)
//!             ─► formatted, with a certificate ─► start ─► enrol: learner ─► voter
//! ```

mod authority;
mod discovery;
mod enrol;
mod host;
mod identity;
mod new_authority;
pub mod token;

pub use crate::ticket::Ticket;
pub use authority::{Authority, AuthorityError};
pub use discovery::{
    ClusterDiscovery, DiscoveryError, IssuedAdmission, find_member_seed, join, join_with_admission,
};
pub use enrol::{Enrolment, check_for_rollback, enrol};
pub use host::{MemberHost, admission};
pub use identity::ensure_authority;
pub use identity::{Credentials, IdentityFileError, ensure_identity, has_identity, run_renewals};
pub(crate) use new_authority::advance_authority;
pub use new_authority::{authority_progress, rotate_authority};
