//! Errors of changes to the seals or the root key.

use keystead_crypto::CryptoError;
use keystead_crypto::seal::SealError;
use keystead_raft::Unavailable;
use keystead_region::error::RegionError;
use tokio::task::JoinError;

use super::SecretError;

#[derive(Debug, thiserror::Error)]
pub enum SealChangeError {
    /// The cluster did not confirm the commit, or the state machine rejected the change.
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
    /// This node has no such prepared seal: another node prepared it, or this node restarted.
    #[error("this seal no longer exists; nothing was changed: run the command again")]
    PreparedSealNotFound,
    /// The shares do not open the seal.
    #[error("not enough different shares")]
    TooFewShares,
    #[error("name {shares} different holders, one for each share; nothing was changed")]
    WrongHolders { shares: usize },
    #[error(
        "no share waits for you on this node; ask the node on which the seal or the rotation was begun"
    )]
    NoShareWaits,
    #[error("the holder {0} is excluded; nothing was changed")]
    HolderExcluded(String),
    #[error(
        "shares that {0} has asked for still wait on this node; use another node, or restart it"
    )]
    OtherHandover(String),
    #[error("this is not your new share")]
    OtherShare,
    #[error("these holders have not collected their shares: {}", .0.join(", "))]
    HoldersAwaited(Vec<String>),
    /// None of the seals that would remain is open on this node, a passphrase or shares.
    #[error(
        "the remaining seals could not open this node; nothing was changed: add another seal \
        first, or run this on a node that can use one of them"
    )]
    NoUsableSealLeft,
    /// The read barrier failed, so the node may not have the latest state.
    #[error("{0}; nothing was changed")]
    Unavailable(#[from] Unavailable),
    /// This node has no such prepared root key: another node prepared it, or this node restarted.
    #[error("the root key has changed meanwhile; nothing was changed: run the command again")]
    PreparedRootKeyNotFound,
    /// The members changed after the next root key was prepared. A removed member may know the key.
    #[error("the members have changed meanwhile; nothing was changed: run the command again")]
    MembersChanged,
    /// The members that received the next root key are no majority. The others would be sealed.
    #[error(
        "cannot reach enough members to distribute the new root key; nothing was changed: try \
        again when they are reachable"
    )]
    TooFewMembersReached,
    /// The cluster did not confirm the root key rotation, but may still commit it.
    #[error(
        "{0} The rotation may still complete: keep both the old and the new shares until `keystead \
        seal status` shows which seals exist"
    )]
    OutcomeUnknown(keystead_api::Error),
    #[error("a domain key cannot be read")]
    UnreadableDomainKey,
    /// No reachable member has opened the seal `id`, so none can wrap the next root key with it.
    #[error(
        "no node that runs has opened {id} by itself{}: start one that does, or remove it first \
         with `keystead seal remove {id}`; nothing was changed",
        .open_errors.iter().map(|error| format!(" ({error})")).collect::<String>()
    )]
    SealNotOpenOnAnyNode {
        id: String,
        /// Why this node failed to open its configured seals.
        open_errors: Vec<SealError>,
    },
    /// The seal `id` is a passphrase or shares. A rotation must replace it with a new such seal.
    #[error("{remedy}, or remove {id} first; nothing was changed")]
    NeedsManualSeal {
        id: String,
        /// The advice for the operator.
        remedy: &'static str,
    },
}
