//! Errors of changes to the seals or the root key.

use keystead_crypto::CryptoError;
use keystead_crypto::seal::SealError;
use keystead_raft::Unavailable;
use keystead_region::error::RegionError;
use tokio::task::JoinError;

use super::SecretError;

#[derive(Debug, thiserror::Error)]
pub enum SealChangeError {
    /// The change was not acknowledged, or the state rejected it.
    #[error(transparent)]
    Region(#[from] RegionError),
    /// A seal cannot be created or opened.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The cryptographic library or the random generator failed.
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    /// A share or a passphrase is wrong.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The blocking task was cancelled.
    #[error(transparent)]
    Cancelled(#[from] JoinError),
    #[error("{0} is already a seal of the root key")]
    SealExists(String),
    /// The seal was prepared on another node, or before this node started.
    #[error("this seal no longer exists; nothing was changed: run the command again")]
    PreparedSealNotFound,
    /// The shares do not open the seal.
    #[error("not enough different shares")]
    TooFewShares,
    /// The node has opened none of the seals that would remain.
    #[error(
        "the remaining seals could not open this node; nothing was changed: add another seal \
        first, or run this on a node that can use one of them"
    )]
    NoUsableSealLeft,
    /// The read barrier failed, so the node may not have the latest state.
    #[error("{0}; nothing was changed")]
    Unavailable(#[from] Unavailable),
    /// The root key was prepared on another node, or before this node started.
    #[error("the root key has changed meanwhile; nothing was changed: run the command again")]
    PreparedRootKeyNotFound,
    /// The membership changed after the preparation. A removed member may know the next root key.
    #[error("the members have changed meanwhile; nothing was changed: run the command again")]
    MembersChanged,
    /// Too few members received the next root key: a majority would be left sealed.
    #[error(
        "cannot reach enough members to distribute the new root key; nothing was changed: try \
        again when they are reachable"
    )]
    TooFewMembersReached,
    /// The change was not acknowledged, but may still be committed.
    #[error(
        "{0} The rotation may still complete: keep both the old and the new shares until `keystead \
        seal status` shows which seals exist"
    )]
    OutcomeUnknown(keystead_api::Error),
    #[error("a domain key cannot be read")]
    UnreadableDomainKey,
    /// No member can wrap the next root key with one of the remaining seals.
    #[error(
        "no node that runs has opened {id} by itself{}: start one that does, or remove it first; \
         nothing was changed",
        .open_errors.iter().map(|error| format!(" ({error})")).collect::<String>()
    )]
    SealNotOpenOnAnyNode {
        id: String,
        /// Why this node failed to open its configured seals.
        open_errors: Vec<SealError>,
    },
    /// The next root key needs a new passphrase or new shares to replace this manual seal.
    #[error("{remedy}, or remove {id} first; nothing was changed")]
    NeedsManualSeal {
        id: String,
        /// The advice for the operator.
        remedy: &'static str,
    },
}
