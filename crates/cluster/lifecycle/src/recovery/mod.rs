//! Begins a new incarnation from a state that has survived. The crate `recovery` decides which state.
//!
//! ```text
//! disk of a node ─┐                                     ┌─► seals added, all sessions revoked
//!                 ├─► RecoverySource ─► new incarnation ┤
//! backup, archive ┘                                     └─► data directory of a one-node cluster
//! ```
//!
//! The recovered node gets a new id. Member certificates contain the incarnation, so nodes of
//! earlier incarnations are rejected when they connect.

mod data_dir;
mod error;
mod incarnation;
mod source;

pub use data_dir::{
    RecoveredNode, damaged_data, inspect, is_unfinished_recovery, leftover_data, set_aside,
    set_damaged_data_aside,
};
pub use error::RecoveryError;
pub use incarnation::{Beginning, NewIdentity};
pub use source::{RecoverySource, StoppedNode};
