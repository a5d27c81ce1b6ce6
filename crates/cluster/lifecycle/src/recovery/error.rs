//! Why a surviving state cannot be read, or cannot begin a new incarnation.

use std::io;

use keystead_crypto::CryptoError;
use keystead_raft::{NodeMetadataError, OpenError};
use keystead_region::error::RegionError;
use keystead_state_machine::{UnknownCommand, proto};
use keystead_types::KeyId;

use crate::backup::BackupError;

#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The node's surviving data cannot be read.
    #[error(transparent)]
    UnreadableData(#[from] RegionError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error("this node has no state of its cluster: there is nothing to recover from")]
    NoState,
    #[error("cannot read the state: {0}")]
    UnreadableState(io::Error),
    #[error("the material of key {0} cannot be unwrapped")]
    Material(KeyId),
    #[error("cannot write to the data directory: {0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Store(#[from] OpenError),
    /// The node's metadata could not be written to the store.
    #[error(transparent)]
    Metadata(#[from] NodeMetadataError),
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    /// The log contains a command that this release does not know.
    #[error(transparent)]
    UnknownCommand(#[from] UnknownCommand),
    #[error("cannot start a new timeline: {0}")]
    Rejected(proto::Reason),
}
