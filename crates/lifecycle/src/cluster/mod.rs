//! Cluster membership: the certificate authority (CA), this node's certificate, and joining.
//!
//! ```text
//! empty folder ─► assemble: ask the seeds ─► join (a member signs) or found (nobody is there)
//!              ─► formatted, with a certificate ─► start ─► enrol: learner ─► voter
//! ```

mod assemble;
mod authority;
mod enrol;
mod host;
mod identity;
mod new_authority;
pub mod token;

pub use crate::ticket::Ticket;
pub use assemble::{AssembleError, Assembly, IssuedAdmission, admit_self, find_member_seed, join};
pub use authority::{Authority, AuthorityError};
pub use enrol::{ask_who_joined, enrol};
pub use host::{MemberHost, admission};
pub use identity::ensure_authority;
pub use identity::{Credentials, IdentityFileError, ensure_identity, has_identity, run_renewals};
pub(crate) use new_authority::advance_authority;
pub use new_authority::{authority_progress, rotate_authority};
