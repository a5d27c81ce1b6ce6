//! A member of a cluster, as recorded in the Raft membership.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Member {
    /// The name that the operator configured. A member that lost its disk rejoins with the same
    /// name and a new node id.
    pub name: String,
    /// The host and port at which other members reach this member.
    pub address: String,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.address)
    }
}
