//! Asks a cluster about its audit trail, for the commands and the console. Every answer comes with its
//! [`Coverage`].

mod coverage;
pub mod csv;
mod search;
mod spared;
mod trace;
mod transport;
mod usage;
mod verification;

pub use coverage::{Coverage, gap_to_json};
pub use search::{SearchEnd, coverage_since, next_page, search};
pub use spared::notes_on_spared;
pub use trace::{Change, Credential, Start, Trace, made_credential, trace};
pub use transport::{Transport, ask};
pub use usage::{KeyUsage, UsageQuery, key_usage};
pub use verification::{Verified, verify_member};
