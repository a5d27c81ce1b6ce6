//! The cluster versions from which commands, records and rules exist.

/// The highest cluster version that this build supports. A cluster version defines which commands
/// and records may be used. Release 0.1.0 supports up to version 8, 0.2.0 up to version 9, 0.3.0 up
/// to version 10, 0.4.0 up to version 11, 0.5.0 up to version 12, and 0.6.0 up to version 13.
pub const CLUSTER_VERSION: u32 = 14;
/// From this cluster version, policy evaluation follows the AWS documentation, including in the
/// state machine. The version also adds AWS managed policies and federated users. It makes tag keys
/// case-sensitive on policies and OIDC providers.
pub const AWS_POLICY_RULES_VERSION: u32 = 9;
/// From this cluster version, reactivating an access key or resuming a suspended account does not
/// make its earlier sessions valid again.
pub const SESSION_CUTOFF_VERSION: u32 = 9;
/// From this cluster version, an operator can fail over from a lost Region. Also, connecting a peer
/// Region requests a full sync from that peer. Keys stay usable during this sync.
pub const FAILOVER_VERSION: u32 = 9;
/// The cluster version from which the members' certificate authority can be replaced.
pub const CA_ROTATION_VERSION: u32 = 9;
/// The cluster version from which the state records when access keys and roles were last used.
pub const IAM_LAST_USED_VERSION: u32 = 9;
/// The cluster version from which custom key stores exist.
pub const KEY_STORES_VERSION: u32 = 9;
/// From this cluster version, a change commits with its audit record, and checkpoints are anchored.
pub const AUDIT_VERSION: u32 = 10;
/// From this cluster version, changes of a key's tags need not make each other stale.
pub const CONCURRENT_TAGS_VERSION: u32 = 10;
/// IAM's policies can have `ForAllValues` on any key, and sessions keep the claims of OIDC tokens.
pub const IAM_CONDITIONS_VERSION: u32 = 10;
/// From this cluster version, every member can open a passphrase seal with PBKDF2.
pub const PBKDF2_VERSION: u32 = 10;
/// From this cluster version, a leap of the clock holds work that cannot be undone.
pub const CLOCK_LEAP_VERSION: u32 = 11;
/// From this cluster version, a `RewrapMaterials` that is rejected has changed no key.
pub const ATOMIC_REWRAP_VERSION: u32 = 11;
/// From this cluster version, the signature in a URL is no part of a request's id. All members must
/// compute the same id, or a retry on another member would take effect again.
pub const PRESIGNED_RETRY_VERSION: u32 = 11;
/// From this cluster version, an operator can add keys from another history of the cluster.
pub const SALVAGE_VERSION: u32 = 11;
/// From this cluster version, a salvage can repeat revocations with their original times, and the
/// state records those that it has left.
pub const REPEATED_REVOCATIONS_VERSION: u32 = 14;
/// From this cluster version, new key material can wait for the archive.
pub const STRICT_ARCHIVE_VERSION: u32 = 11;
/// From this cluster version, the state lists the members' trails and counts key usage, and a new root
/// key retires the keys that sign the trail.
pub const TRAILS_VERSION: u32 = 11;
/// From this cluster version, one command can create a key with its alias.
pub const NAMED_KEYS_VERSION: u32 = 11;
/// From this cluster version, a key can have key material that came from Vault.
pub const VAULT_MATERIAL_VERSION: u32 = 11;
/// From this cluster version, the state has the time of the last restore drill.
pub const DRILL_VERSION: u32 = 11;
/// From this cluster version, the state records which history it continues.
pub const LINEAGE_VERSION: u32 = 12;
/// From this cluster version, key material can be retired.
pub const RETIRED_MATERIAL_VERSION: u32 = 12;
/// From this cluster version, an operator can acknowledge a gap of the audit trail.
pub const ACKNOWLEDGED_GAPS_VERSION: u32 = 12;
/// From this cluster version, the lockout check knows which claims of a session are unknown.
pub const UNKNOWN_CLAIMS_VERSION: u32 = 12;
/// From this cluster version, the id of a key that `keystead migrate` creates proves its creator.
pub const COPY_PROOFS_VERSION: u32 = 12;
/// From this cluster version, operators can be excluded, and put under dual control.
pub const OPERATORS_VERSION: u32 = 12;
/// From this cluster version, the cluster renews the certificates of nodes and operators.
pub const RENEWAL_VERSION: u32 = 13;
/// From this cluster version, the state can give up the machines' issuers, and has their certificates.
pub const LOCAL_ISSUERS_VERSION: u32 = 14;
/// From this cluster version, credentials record their origins, and each kind can be revoked.
pub const CREDENTIALS_VERSION: u32 = 13;
/// From this cluster version, the state has the tokens, the mounts and the key settings of the transit
/// API, signing keys have versions, and the counts of a key's uses name its key material.
pub const TRANSIT_VERSION: u32 = 12;
/// From this cluster version, the state has stored keys, and the certificates of KMIP clients.
pub const STORED_KEYS_VERSION: u32 = 12;
/// From this cluster version, the state remembers the certificates of removed KMIP clients.
pub const REMOVED_KMIP_CLIENTS_VERSION: u32 = 14;
/// From this cluster version, a version in KV can be hidden or imported, and keeps its number.
pub const KV_DETAILS_VERSION: u32 = 13;
/// From this cluster version, a path in KV can be deleted with its metadata.
pub const KV_DELETION_VERSION: u32 = 14;
/// From this cluster version, every member can read a certificate among the objects of KMIP.
pub const KMIP_CERTIFICATES_VERSION: u32 = 14;
/// From this cluster version, a salvage leaves each name of a stored key with one meaning.
pub const SALVAGED_NAMES_VERSION: u32 = 13;
/// From this cluster version, the state records the members' machines and settings.
pub const SETUP_VERSION: u32 = 13;
/// From this cluster version, the state lists former members and the disks that healing has removed, and
/// a new id keeps the accepted settings of its machine.
pub const FORMER_MEMBERS_VERSION: u32 = 14;
/// From this cluster version, members record their ports for other Regions, and the endpoints of a peer
/// follow its members.
pub const PEER_ENDPOINTS_VERSION: u32 = 14;
/// From this cluster version, a node's database may keep several records of changes in one row.
pub const ROW_BUNDLES_VERSION: u32 = 13;
/// From this cluster version, the state lists the people who sign in. Their sessions have their verified
/// names, and the counts of key usage and the indexes of the audit trail name them.
pub const PEOPLE_VERSION: u32 = 14;
/// From this cluster version, a revocation can spare a credential with its descendants, ends the tokens
/// that a session has made, and counts in its author's share of the account's room. It also ends what its
/// person has made through the account after a sign-in to another account.
pub const SPARING_VERSION: u32 = 14;
/// From this cluster version, a token's record says what the token depends on, and a new root key
/// removes the records of the tokens that it ends.
pub const TOKEN_STATUS_VERSION: u32 = 14;
/// From this cluster version, a group has room for the policies of `keystead key allow`. Also, every
/// member honours a condition on the change of an inline policy, and analyses earlier policies.
pub const KEY_USE_VERSION: u32 = 14;
/// From this cluster version, a reset of the clock also sets back the last uses and sign-ins.
pub const USES_SET_BACK_VERSION: u32 = 14;
/// From this cluster version, the answer to a repeated offer of a replica names that offer.
pub const ANSWERED_OFFERS_VERSION: u32 = 14;

/// The version that every release supports.
pub const FIRST_VERSION: u32 = 1;
