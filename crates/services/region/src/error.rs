//! Errors of a Region.

use keystead_crypto::CryptoError;
use keystead_crypto::seal::SealError;
use keystead_raft::{InitialiseError, NodeMetadataError, OpenError, StartError};
use keystead_state_machine::proto::Reason;
use keystead_types::{AccountId, ChangeOutcome, Region};

/// An error while starting a Region, or while running a command of the operator or the node.
#[derive(Debug, thiserror::Error)]
pub enum RegionError {
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The node's metadata, such as the data directory's format version, cannot be used.
    #[error(transparent)]
    Metadata(#[from] NodeMetadataError),
    /// The root key cannot be unwrapped.
    #[error(transparent)]
    Seal(#[from] SealError),
    #[error("the data directory belongs to Region {found}, not {wanted}")]
    RegionMismatch { found: Region, wanted: Region },
    #[error("the data directory is empty; run `keystead cluster init` first")]
    NotInitialised,
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Initialise(#[from] InitialiseError),
    /// The cryptographic library or the random generator failed.
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    #[error("cannot use the data directory")]
    Io(#[from] std::io::Error),
    /// The cluster did not acknowledge a command. See [`RegionError::may_take_effect`].
    #[error(transparent)]
    Unacknowledged(#[from] keystead_api::Error),
    /// The state machine rejected a command.
    #[error("{0}")]
    Rejected(Reason),
    #[error("account {0} exists with another access key")]
    AccountExists(AccountId),
    /// The signing keys that a peer Region supplied are invalid.
    #[error("the signing keys of the other region cannot be read")]
    InvalidPeerKeys,
    #[error("there is no account {0}")]
    AccountNotFound(AccountId),
    #[error("there is no user {0} in account {1}")]
    UserNotFound(String, AccountId),
    #[error("there is no role {0} in account {1}")]
    RoleNotFound(String, AccountId),
}

impl RegionError {
    /// Whether the change may have been made, or may still be made.
    pub fn may_take_effect(&self) -> bool {
        let Self::Unacknowledged(error) = self else { return false };
        matches!(error.outcome(), Some(ChangeOutcome::Unknown | ChangeOutcome::Done))
    }
}
