//! The evidence that a cluster has a second history. A node stores it, and tells its members.

use std::fmt;

use keystead_types::Incarnation;
use prost::Message;

use crate::advice::RECOVERY_ADVICE;

/// The cluster has another history besides that of this node.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Fork {
    /// The name of the member whose answer showed that, or the location of an archive.
    #[prost(string, tag = "1")]
    pub witness: String,
    #[prost(bool, tag = "2")]
    pub is_archive: bool,
    /// The incarnation that has replaced this one, as the archive shows.
    #[prost(fixed64, optional, tag = "3")]
    pub successor: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForkCause {
    /// Members have committed different entries at the same log index.
    Members,
    /// The archive has changes that the cluster lacks.
    Archive,
    /// Another incarnation has replaced this one.
    Successor,
}

impl Fork {
    pub(crate) fn shown_by(member: String) -> Self {
        Self { witness: member, is_archive: false, successor: None }
    }

    pub fn cause(&self) -> ForkCause {
        match self.successor {
            Some(_) => ForkCause::Successor,
            None if self.is_archive => ForkCause::Archive,
            None => ForkCause::Members,
        }
    }
}

impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let witness = &self.witness;
        match self.successor.map(Incarnation) {
            Some(successor) => write!(
                f,
                "this cluster was replaced: the archive in {witness} shows that timeline \
                 {successor} has taken its place. If that was only a test restore, you must choose \
                 this node's history"
            )?,
            None if self.is_archive => write!(
                f,
                "this cluster was rolled back: its archive in {witness} has changes that it lacks"
            )?,
            None => write!(
                f,
                "disks of this cluster were rolled back, and its members now have different \
                 histories, as {witness} has shown"
            )?,
        }
        write!(f, ". {RECOVERY_ADVICE}")
    }
}
