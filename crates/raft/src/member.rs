//! A member of a cluster, as recorded in the Raft membership.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The name and address of a member.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Member {
    /// The name its operators gave it. A member that lost its disk comes back as another node of
    /// the same name.
    pub name: String,
    /// The host and port at which other members reach this member.
    pub address: String,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.address)
    }
}
