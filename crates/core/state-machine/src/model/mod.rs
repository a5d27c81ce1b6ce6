//! The in-memory model of the state. Its types cannot hold invalid values.

mod account;
pub(crate) mod aws_policies;
mod clock_leaps;
mod cluster;
mod grant;
mod iam;
mod identity_use;
mod key;
mod key_versions;
mod multi_region;
mod pairs;
mod policy;
mod regions;
mod related_keys;

pub use account::{AccessKey, Account};
pub use clock_leaps::{ClockLeap, ClockLeaps};
pub(crate) use cluster::Cluster;
pub use cluster::{DomainKey, StoredCa};
pub use grant::{Grant, GrantConstraints, GrantPrincipal};
pub use iam::{Group, ManagedPolicy, OidcProvider, Permissions, PolicyVersion, Role, User};
pub use identity_use::IdentityUse;
pub use key::{Alias, Key, KeyUse, Material, MaterialRotation, MaterialState, RotationSchedule};
pub use keystead_crypto::seal::WrappedRootKey;
pub use pairs::Pairs;
pub use policy::{Policy, policy_size};
pub use regions::{PeerStreams, RegionIdentity, RegionPeer};
pub(crate) use regions::{new_stream_id, stream_generation};
pub(crate) use related_keys::parse_optional_id;
pub use related_keys::{
    DiscardedChanges, MultiRegion, RefusedOffer, RelatedKeysSecret, Replica, Revision,
};
