//! The replicated state machine of a Region.
//!
//! A [`View`] is one version of the state; a clone is cheap and never changes. [`apply`] applies a
//! [`Command`] to a View, and returns the changed rows and the [`Outcome`]. It is deterministic: no
//! clock, no randomness, no I/O. The command carries every input that does not come from the state.
//!
//! ```text
//! Command ──► apply ──► Applied { outcome, changes }
//!               ▲                            │
//!               └──► View                    └──► rows on disk (encrypted by `raft`)
//! ```
#![forbid(unsafe_code)]

mod apply;
mod audit;
mod cluster_versions;
mod comparison;
mod credential_registry;
mod credentials;
mod differences;
mod digest;
mod erasures;
mod forward_access_calls;
mod grant_index;
mod key_events;
mod key_ref;
mod key_stores;
pub mod kv;
mod large_map;
mod lineage;
mod loader;
mod model;
mod operators;
mod people;
mod properties;
mod quotas;
mod reason;
mod record_id;
mod records;
mod redacted;
mod request_results;
mod rows;
pub mod salvage;
mod setup;
mod stored;
mod stored_keys;
mod strict_archive;
mod subject;
mod tokens;
mod transition;
mod usage;
mod view;
/// Commands, outcomes and stored records, generated from `proto/keystead/state/v1`.
#[allow(clippy::all, clippy::pedantic)]
pub mod proto {
    include!(concat!(env!("OUT_DIR"), "/keystead.state.v1.rs"));
}

pub use apply::{Applied, UnknownCommand, apply, preview_key};
pub use audit::{Audit, RESTORE_ORIGIN};
pub use cluster_versions::{
    AUDIT_VERSION, AWS_POLICY_RULES_VERSION, CLUSTER_VERSION, CONCURRENT_TAGS_VERSION,
    COPY_PROOFS_VERSION, CREDENTIALS_VERSION, FORMER_MEMBERS_VERSION, IAM_CONDITIONS_VERSION,
    KEY_USE_VERSION, KMIP_CERTIFICATES_VERSION, LINEAGE_VERSION, LOCAL_ISSUERS_VERSION,
    OPERATORS_VERSION, PEER_ENDPOINTS_VERSION, PEOPLE_VERSION, PRESIGNED_RETRY_VERSION,
    RENEWAL_VERSION, REPEATED_REVOCATIONS_VERSION, ROW_BUNDLES_VERSION, SALVAGE_VERSION,
    SETUP_VERSION, SPARING_VERSION, STORED_KEYS_VERSION, STRICT_ARCHIVE_VERSION, TRAILS_VERSION,
    TRANSIT_VERSION, UNKNOWN_CLAIMS_VERSION,
};
pub use comparison::Revocation;
pub use credentials::{
    Credential, CredentialMarker, CredentialStatus, RevocationPlan, kmip_use_id,
};
pub use differences::Difference;
pub use digest::StateDigest;
pub use erasures::{Erasures, MaterialDeletion};
pub use key_events::key_events;
pub use key_stores::{Backend, KeyStore, KeyStores};
pub use lineage::{IncarnationClaim, Lineage};
pub use loader::{LOAD_PHASES, ParsedRow, RowParser, ViewLoader};
pub use model::{
    AccessKey, Account, Alias, ClockLeap, ClockLeaps, DiscardedChanges, DomainKey, Grant,
    GrantConstraints, GrantPrincipal, Group, IdentityUse, Key, KeyUse, ManagedPolicy, Material,
    MaterialRotation, MaterialState, MultiRegion, OidcProvider, Pairs, PeerStreams, Permissions,
    Policy, PolicyVersion, RefusedOffer, RegionIdentity, RegionPeer, RelatedKeysSecret, Replica,
    Revision, Role, RotationSchedule, User, WrappedRootKey, policy_size,
};
pub use operators::{ApprovingShares, Operators, is_in_shares};
pub use people::People;
pub use properties::{Flag, required_version};
pub use proto::{Command, Outcome, StreamCursors};
pub use quotas::Quotas;
pub use record_id::RecordId;
pub use records::UnreadableState;
pub use rows::{ROW_TAGS, RowChange, is_change_record};
pub use stored_keys::{Age, Amount, StoredKeys, may_share_name};
pub use strict_archive::{StrictArchive, UnarchivedMaterial};
pub use tokens::Tokens;
pub use usage::UsageCounts;
pub use view::{NamedPolicy, PolicyUse, PrincipalPolicies, View};

/// Limits that depend on stored data, so that only the state machine can enforce them.
pub mod limits {
    /// The maximum number of keys per account, in any key state.
    pub const KEYS_PER_ACCOUNT: usize = 100_000;
    pub const KEY_STORES_PER_ACCOUNT: usize = 10;
    pub const ALIASES_PER_KEY: usize = 50;
    pub const GRANTS_PER_KEY: usize = 50_000;
    /// The maximum number of on-demand rotations per key.
    pub const MAX_ON_DEMAND_ROTATIONS: usize = 25;
    /// The maximum number of versions from Vault per key.
    pub const VAULT_VERSIONS_PER_KEY: usize = 1000;
    /// The highest number of a version from Vault. The key's own versions follow it, and clients
    /// keep these numbers in 32 bits. Release 0.4.0 accepted higher numbers.
    pub const MAX_VAULT_VERSION: u32 = 1_000_000_000;
    /// The transit API rotates a key on demand until it has this many versions of its own.
    pub const VERSIONS_PER_KEY: usize = 2000;
    /// The same for a signing key, including its versions from Vault.
    pub const VERSIONS_PER_KEY_PAIR: usize = 500;
    /// The periods of automatic rotation that the transit API can set, in days.
    pub const TRANSIT_ROTATION_DAYS: std::ops::RangeInclusive<u32> = 1..=2560;
    /// The maximum number of stored tokens of one user, one role or one root.
    pub const TOKENS_PER_HOLDER: usize = 125_000;
    pub const TOKENS_PER_ACCOUNT: usize = 250_000;
    pub const TOKENS_PER_REGION: usize = 500_000;
    /// The maximum length of a chain of parents and children.
    pub const TOKEN_DEPTH: usize = 10;
    pub const TOKEN_RECORD_BYTES: usize = 2048;
    pub const MOUNTS_PER_ACCOUNT: usize = 1000;
    /// What one KMS key may have, including the destroyed keys that can still be restored.
    pub const STORED_KEYS_PER_KEY: crate::Amount =
        crate::Amount { count: 1_000_000, bytes: 1 << 30 };
    /// What one account may have, including the records of erased keys.
    pub const STORED_KEYS_PER_ACCOUNT: crate::Amount =
        crate::Amount { count: 2_000_000, bytes: 2 << 30 };
    /// The maximum size of one stored key, with its ciphertext, its names and its details.
    pub const STORED_KEY_BYTES: u64 = 64 * 1024;
    pub const STORED_KEY_ID_BYTES: usize = 256;
    /// For how long a destroyed key can be restored.
    pub const STORED_KEY_WAITING_DAYS: u64 = 30;
    /// The maximum number of enrolled certificates.
    pub const KMIP_CLIENTS_PER_ACCOUNT: usize = 5_000;
    /// The state remembers this many removed certificates, so that their return is audited.
    pub const REMOVED_KMIP_CLIENTS_PER_ACCOUNT: usize = 1_000;
    /// The maximum number of known certificates of users and roles. Operators have as many.
    pub const CERTIFICATES_PER_ACCOUNT: usize = 100_000;
    /// How many links the origin of an access key or an enrolment keeps.
    pub const ANCESTORS_PER_CREDENTIAL: usize = 64;
    /// An account can revoke so many sessions, and as many other subjects. Operators have no limit.
    pub const REVOCATIONS_PER_ACCOUNT: usize = 100_000;
    /// Beyond so many people of one provider in one account, the earliest last sign-in is forgotten.
    pub const PEOPLE_PER_PROVIDER: usize = 100_000;
    /// How many roles the record of a person keeps.
    pub const ROLES_PER_PERSON: usize = 16;
    /// A session lasts for at most 36 hours. The rest is for a node whose clock was ahead.
    pub const SESSION_REVOCATION_RETENTION_MS: u64 = 7 * 24 * 60 * 60 * 1000;
    pub const TAGS_PER_KEY: usize = 50;
    /// Beyond this many acknowledgements of audit gaps, the oldest is forgotten.
    pub const ACKNOWLEDGED_GAPS: usize = 200;
    pub const EXTENTS_PER_GAP: usize = 16;
    pub const GAP_REASON_BYTES: usize = 500;
    /// The maximum number of last-use records of keys in one `RecordKeyUses` command.
    pub const KEY_USES_PER_COMMAND: usize = 2_000;
    /// How far a key's last-use time may be ahead of the replicated clock, in milliseconds.
    pub const MAX_KEY_USE_SKEW_MS: u64 = 5 * 60 * 1000;
    /// How long the state remembers that key material was deleted or expired, in milliseconds.
    pub const DELETION_RECORD_RETENTION_MS: u64 = 366 * 24 * 60 * 60 * 1000;
    /// How long a request's result is kept to answer retries, in milliseconds.
    pub const REQUEST_RESULT_RETENTION_MS: u64 = 10 * 60 * 1000;
    pub const MAX_REQUEST_RESULTS: usize = 200_000;
    /// How long a service's GetForwardAccessToken call is remembered after it was signed, in
    /// milliseconds. Nodes accept a call for only half that time, as their clocks may be wrong.
    pub const FORWARDED_CALL_RETENTION_MS: u64 = 10 * 60 * 1000;
    /// The maximum number of GetForwardAccessToken calls that are stored to detect replays.
    pub const MAX_FORWARDED_CALLS: usize = 1_000_000;
    pub const USERS_PER_ACCOUNT: usize = 5_000;
    pub const GROUPS_PER_ACCOUNT: usize = 300;
    pub const ROLES_PER_ACCOUNT: usize = 1_000;
    pub const OIDC_PROVIDERS_PER_ACCOUNT: usize = 100;
    pub const CLIENT_IDS_PER_PROVIDER: usize = 100;
    pub const POLICIES_PER_ACCOUNT: usize = 1_500;
    pub const GROUPS_PER_USER: usize = 10;
    /// The maximum number of managed policies attached to one user, group or role.
    pub const MAX_ATTACHED_POLICIES: usize = 10;
    /// The maximum number of versions that a managed policy has at one time.
    pub const MAX_POLICY_VERSIONS: usize = 5;
    /// The maximum number of tags per user, role, managed policy or OIDC provider.
    pub const TAGS_PER_ENTITY: usize = 50;
    /// The maximum number of access keys per user or account root.
    pub const ACCESS_KEYS_PER_OWNER: usize = 2;
    /// The maximum total [`policy_size`](crate::policy_size) of a user's inline policies.
    pub const MAX_USER_INLINE_CHARS: usize = 2_048;
    /// The maximum total size of a group's inline policies.
    pub const MAX_GROUP_INLINE_CHARS: usize = 5_120;
    /// This and the id of a key make the name of the inline policy that gives the use of that key.
    pub const KEY_USE_POLICY_PREFIX: &str = "use-key-";
    /// So many policies with such a name do not count towards [`MAX_GROUP_INLINE_CHARS`].
    pub const KEY_USE_POLICIES_PER_GROUP: usize = 1_000;
    /// A larger policy with such a name counts like any other.
    pub const MAX_KEY_USE_POLICY_CHARS: usize = 512;
    /// The maximum total size of a role's inline policies.
    pub const MAX_ROLE_INLINE_CHARS: usize = 10_240;
    /// The allowed range for a role's maximum session duration, in seconds.
    pub const ROLE_SESSION_SECONDS: std::ops::RangeInclusive<u32> = 3_600..=43_200;
    /// The maximum size of a managed policy version. Crate `iam` checks it, before proposing.
    pub const MAX_MANAGED_POLICY_CHARS: usize = 6_144;
}
