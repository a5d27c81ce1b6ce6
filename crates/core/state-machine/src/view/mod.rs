//! The View: one immutable version of the state, with an index for every lookup and listing.

mod cursors;
mod directory;
mod grants;
mod iam;
mod keys;
mod principals;
mod regions;
mod requests;
mod stored_keys;

use std::sync::Arc;

use directory::IamDirectory;
use keystead_types::{
    AccessKeyId, AccountId, AliasName, ClusterId, Incarnation, KeyId, NodeId, Region, ServiceName,
    UnixMillis,
};
use regions::Regions;
use rpds::{HashTrieMapSync, RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::audit::Audit;
use crate::credential_registry::Registry;
use crate::digest::{RowHash, StateDigest};
use crate::erasures::Erasures;
use crate::forward_access_calls::ForwardedCalls;
use crate::grant_index::GrantIndex;
use crate::key_stores::KeyStores;
use crate::large_map::{LargeMap, LargeSet};
use crate::lineage::Lineage;
use crate::model::{
    AccessKey, Account, Alias, ClockLeaps, Cluster, DomainKey, IdentityUse, Key, KeyUse, Policy,
    StoredCa, WrappedRootKey,
};
use crate::operators::Operators;
use crate::people::People;
use crate::proto::{
    KmipClientRecord, MountRecord, RemovedKmipClientsRecord, RevocationAdviceRecord, SetupRecord,
};
use crate::request_results::ResultChunk;
use crate::stored_keys::StoredKeys;
use crate::strict_archive::StrictArchive;
use crate::tokens::Tokens;

pub(crate) use cursors::PeerCursors;
pub use directory::PolicyUse;
pub use iam::NamedPolicy;
pub(crate) use iam::default_version_policy;
pub use principals::PrincipalPolicies;

/// A version of the state. Cloning is cheap; a clone never changes.
#[derive(Debug, Clone, Default)]
pub struct View {
    pub(crate) applied_index: u64,
    pub(crate) last_change_index: u64,
    pub(crate) digest: StateDigest,
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) cluster_hash: RowHash,
    pub(crate) clock: UnixMillis,
    pub(crate) domain_keys: RedBlackTreeMapSync<u32, Arc<DomainKey>>,
    pub(crate) ca: Option<Arc<StoredCa>>,
    pub(crate) accounts: RedBlackTreeMapSync<AccountId, Account>,
    pub(crate) access_keys: HashTrieMapSync<AccessKeyId, Arc<AccessKey>>,
    pub(crate) policies: HashTrieMapSync<[u8; 32], InternedPolicy>,
    pub(crate) keys: LargeMap<KeyId, KeyEntry>,
    pub(crate) last_key_uses: LargeMap<KeyId, KeyUse>,
    /// The last use of each stored credential and role, by `Credential::use_id` or role id.
    pub(crate) last_identity_uses: HashTrieMapSync<Arc<str>, IdentityUse>,
    pub(crate) keys_by_account: LargeSet<(AccountId, KeyId)>,
    pub(crate) key_counts: HashTrieMapSync<AccountId, usize>,
    pub(crate) aliases: LargeMap<(AccountId, AliasName), Alias>,
    pub(crate) aliases_by_key: LargeSet<(KeyId, AliasName)>,
    pub(crate) keys_by_deletion_time: RedBlackTreeSetSync<(UnixMillis, KeyId)>,
    pub(crate) keys_by_rotation_time: RedBlackTreeSetSync<(UnixMillis, KeyId)>,
    pub(crate) keys_by_material_expiry: RedBlackTreeSetSync<(UnixMillis, KeyId)>,
    pub(crate) key_stores: KeyStores,
    pub(crate) erasures: Erasures,
    pub(crate) audit: Audit,
    pub(crate) strict_archive: StrictArchive,
    pub(crate) setup: Option<Arc<SetupRecord>>,
    pub(crate) revocation_advice: Option<Arc<RevocationAdviceRecord>>,
    pub(crate) lineage: Lineage,
    pub(crate) last_tenure_hash: RowHash,
    pub(crate) operators: Operators,
    pub(crate) forwarded_calls: ForwardedCalls,
    pub(crate) tokens: Tokens,
    pub(crate) registry: Registry,
    pub(crate) people: People,
    /// The declared mounts of the transit API, by account number and name.
    pub(crate) mounts: RedBlackTreeMapSync<(u64, String), MountRecord>,
    pub(crate) stored_keys: StoredKeys,
    /// The enrolled certificates, by account number and fingerprint.
    pub(crate) kmip_clients: RedBlackTreeMapSync<(u64, [u8; 32]), Arc<KmipClientRecord>>,
    /// By account number.
    pub(crate) removed_kmip_clients: RedBlackTreeMapSync<u64, Arc<RemovedKmipClientsRecord>>,
    pub(crate) iam: IamDirectory,
    pub(crate) regions: Regions,
    pub(crate) grants: GrantIndex,
    /// Results of commands are stored to answer retries. This maps a request id to its log index.
    pub(crate) request_log_indexes: LargeMap<[u8; 32], u64>,
    /// The stored results, in chunks of consecutive log entries, by chunk number (oldest first).
    pub(crate) request_chunks: RedBlackTreeMapSync<u64, Arc<ResultChunk>>,
}

#[derive(Debug, Clone)]
pub(crate) struct InternedPolicy {
    pub(crate) policy: Arc<Policy>,
    pub(crate) refcount: u64,
}

/// A key, and what it adds to the digest. A change thus need not encode and hash the old key.
#[derive(Debug, Clone)]
pub(crate) struct KeyEntry {
    pub(crate) key: Arc<Key>,
    pub(crate) hash: RowHash,
}

impl View {
    /// Returns the state before the first command.
    pub fn empty() -> Self {
        Self::default()
    }

    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// Returns an index after which the log has only bookkeeping, such as the use of keys. It is not
    /// stored, so members may differ in it, and `apply` must not read it.
    pub fn last_change_index(&self) -> u64 {
        self.last_change_index
    }

    /// Returns the digest of the state. Members that applied the same entries have equal digests.
    pub fn digest(&self) -> StateDigest {
        self.digest
    }

    /// Returns this state after a log entry that changes nothing (a blank or membership entry).
    #[must_use]
    pub fn with_applied_index(&self, applied: u64) -> Self {
        Self { applied_index: applied, last_change_index: applied, ..self.clone() }
    }

    pub fn is_initialised(&self) -> bool {
        self.cluster.is_some()
    }

    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.cluster.as_ref().map(|cluster| cluster.id)
    }

    /// Returns the cluster's incarnation, which changes with each recovery or restore.
    pub fn incarnation(&self) -> Incarnation {
        self.cluster.as_ref().map_or(Incarnation::FIRST, |cluster| cluster.incarnation)
    }

    pub fn region(&self) -> Option<&Region> {
        self.cluster.as_ref().map(|cluster| &cluster.region)
    }

    /// Returns the cluster version, which every member supports; 0 before initialisation.
    pub fn cluster_version(&self) -> u32 {
        self.cluster.as_ref().map_or(0, |cluster| cluster.version)
    }

    /// Returns the root key as wrapped by each seal.
    pub fn wrapped_root_keys(&self) -> &[WrappedRootKey] {
        self.cluster.as_ref().map_or(&[], |cluster| &cluster.wrapped_root_keys)
    }

    /// Returns the leaps of the replicated clock that no operator has confirmed.
    pub fn clock_leaps(&self) -> &ClockLeaps {
        static NONE: ClockLeaps = ClockLeaps::NONE;
        self.cluster.as_ref().map_or(&NONE, |cluster| &cluster.clock_leaps)
    }

    /// Returns the replicated clock without its unconfirmed leaps, for work that cannot be undone.
    pub fn certain_clock(&self) -> UnixMillis {
        self.clock_leaps().subtract_from(self.clock)
    }

    /// Returns by how much operators have set the replicated clock back, in all.
    pub fn clock_set_back_ms(&self) -> u64 {
        self.cluster.as_ref().map_or(0, |cluster| cluster.set_back_ms)
    }

    /// Returns when an operator last said that a restore drill had passed.
    pub fn last_drill(&self) -> Option<UnixMillis> {
        self.cluster.as_ref()?.last_drill
    }

    /// Returns when the cluster was raised to `COPY_PROOFS_VERSION`. That is zero before the raise,
    /// and in a cluster that began with this version.
    pub fn copy_proofs_since(&self) -> UnixMillis {
        self.cluster.as_ref().map_or(UnixMillis(0), |cluster| cluster.copy_proofs_since)
    }

    /// Returns the replicated clock as if it had never been set back. It orders sessions and their
    /// revocations.
    pub fn session_clock(&self) -> UnixMillis {
        self.clock.plus(self.clock_set_back_ms())
    }

    /// Returns the replicated clock.
    pub fn clock(&self) -> UnixMillis {
        self.clock
    }

    pub fn domain_key(&self, epoch: u32) -> Option<&DomainKey> {
        self.domain_keys.get(&epoch).map(|key| &**key)
    }

    /// Returns all domain keys, ordered by epoch.
    pub fn domain_keys(&self) -> impl Iterator<Item = &DomainKey> {
        self.domain_keys.values().map(|key| &**key)
    }

    /// Returns the node that used a join token; `None` if the token is unused or expired long ago.
    pub fn node_for_join_token(&self, token: &[u8]) -> Option<NodeId> {
        let used = &self.cluster.as_ref()?.used_join_tokens;
        used.iter().find(|used| used.id == token).map(|used| NodeId(used.node_id))
    }

    /// Returns the CA that signs the certificates of members, if there is one.
    pub fn ca(&self) -> Option<&StoredCa> {
        self.ca.as_deref()
    }

    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    pub fn strict_archive(&self) -> &StrictArchive {
        &self.strict_archive
    }

    /// Returns the cluster's machines and settings, once a member has reported its own.
    pub fn setup(&self) -> Option<&SetupRecord> {
        self.setup.as_deref()
    }

    pub fn operators(&self) -> &Operators {
        &self.operators
    }

    pub fn lineage(&self) -> &Lineage {
        &self.lineage
    }

    pub fn account(&self, id: AccountId) -> Option<&Account> {
        self.accounts.get(&id)
    }

    pub fn service_account(&self, name: &ServiceName) -> Option<&Account> {
        self.accounts().find(|account| account.service.as_ref() == Some(name))
    }

    /// Returns all accounts, ordered by id.
    pub fn accounts(&self) -> impl Iterator<Item = &Account> {
        self.accounts.values()
    }

    pub fn access_key(&self, id: &AccessKeyId) -> Option<&Arc<AccessKey>> {
        self.access_keys.get(id)
    }

    pub fn access_key_by_text(&self, id: &str) -> Option<&Arc<AccessKey>> {
        self.access_keys.get(id)
    }

    pub fn tokens(&self) -> &Tokens {
        &self.tokens
    }

    pub fn mount(&self, account: AccountId, name: &str) -> Option<&MountRecord> {
        self.mounts.get(&(account.number(), name.to_owned()))
    }

    pub fn mounts_of(&self, account: AccountId) -> impl Iterator<Item = &MountRecord> {
        let from_account = self.mounts.range((account.number(), String::new())..);
        from_account.map(|(_, mount)| mount).take_while(move |one| one.account == account.number())
    }

    pub fn people(&self) -> &People {
        &self.people
    }

    /// Returns about how many rows [`View::rows`] yields. A few rows are not counted.
    pub fn approx_row_count(&self) -> usize {
        let small = self.domain_keys.size() + self.accounts.size() + self.access_keys.size();
        let others = self.policies.size() + self.aliases.len() + self.request_chunks.size();
        let directory = &self.iam;
        let iam = directory.users.size() + directory.groups.size() + directory.roles.size();
        let iam = iam + directory.oidc_providers.size() + self.last_identity_uses.size();
        let iam = iam + self.registry.row_count() + self.people.count();
        let keys = self.keys.len() + self.last_key_uses.len() + self.grants.len();
        let keys = keys + self.key_stores.by_id.size() + self.stored_keys.count();
        let reported =
            self.erasures.row_count() + self.forwarded_calls.count() + self.tokens.count();
        let reported = reported + self.audit.changes.len() + self.audit.anchors.size();
        let regions = 2 * self.regions.peers.size() + self.regions.outbox.size();
        small + others + iam + directory.policies.size() + keys + reported + regions
    }

    /// Returns the number of stored policies. Equal documents count once.
    pub fn policy_count(&self) -> usize {
        self.policies.size()
    }
}
