//! One Region: its Raft node, key material and signing keys. A process may serve several Regions,
//! which share nothing.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use keystead_api::{Error, ErrorCode, messages};
use keystead_crypto::cache::MaterialCache;
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_crypto::material::{KeyMaterial, MaterialBinding};
use keystead_crypto::seal::SealedRoot;
use keystead_crypto::{random, spec};
use keystead_net::workloads::Workload;
use keystead_nitro::Roots;
use keystead_oidc::Issuers;
use keystead_raft::{Node, ProposeError, Standing, Unavailable};
use keystead_state::proto::{self, command, outcome};
use keystead_state::{
    Command, Credential, IdentityUse, Key, KeyUse, Material, Outcome, RegionPeer, View,
    required_version,
};
use keystead_types::{
    AccessKeyId, AccountId, KeyArn, KeyId, KeySpec, KeyUsage, MaterialId, Origin, Region,
};
use quick_cache::Equivalent;
use quick_cache::sync::Cache;
use zeroize::Zeroizing;

use crate::backups::Schedule;
use crate::error::RegionError;
use crate::faults::Faults;
use crate::key_stores::{Backends, KeyStoreClients};
use crate::next_root::NextRootKey;
use crate::peer_queries::{PeerQueries, ReplicaDetails};
use crate::peer_status::PeerTracker;
use crate::quotas::Quotas;
use crate::security::Security;
use crate::sigv4::SigningKey;
use crate::slow_work::SlowWork;
use crate::throttle::{RequestQuotas, Throttle};
use crate::uses::{IdentityUses, KeyUses};

/// The capacity of the cache of unwrapped key material.
const CACHED_MATERIALS: usize = 10_000;
/// The capacity of the cache of signing keys. There is one per access key, day and service.
const CACHED_SIGNING_KEYS: usize = 10_000;
/// The associated data (AAD) of the cluster CA's sealed private key. It equals no access key id.
const AUTHORITY_BINDING: &[u8] = b"cluster authority";
/// The default interval at which key usage is reported to the replicated state.
const USE_REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// The default deadline for erasing deleted key material from disk.
const ERASE_WITHIN: Duration = Duration::from_secs(3600);

/// One Region, as this node serves it.
pub struct RegionServer {
    name: Region,
    node: Node,
    keyring: Arc<Keyring>,
    materials: MaterialCache,
    signing_keys: Cache<SigningKeyId, Arc<SigningKey>>,
    learner: bool,
    /// Whether other members have reported that this node was removed from the cluster.
    removed: AtomicBool,
    pub use_interval: Duration,
    pub erase_within: Duration,
    /// Key usage that has not been reported to the replicated state yet.
    pub uses: KeyUses,
    pub identity_uses: IdentityUses,
    /// The keys of token issuers.
    pub issuers: Issuers,
    /// The connections to custom key stores.
    pub key_stores: KeyStoreClients,
    /// The CAs of attestation documents, if any are configured.
    pub attestation: Option<Arc<Roots>>,
    /// Whether CreateKey accepts tags that set a key's id and material (development nodes only).
    pub allows_fixed_keys: bool,
    pub faults: Option<Arc<Faults>>,
    pub throttle: Throttle,
    pub quotas: Quotas,
    pub security: Security,
    workloads: Vec<Workload>,
    pub peer_tracker: PeerTracker,
    /// Client for queries to peer Regions.
    peer_queries: OnceLock<Weak<dyn PeerQueries>>,
    /// Threads for slow key generation, such as RSA.
    pub key_generation_pool: SlowWork,
    /// Threads for slow private key operations, such as RSA.
    pub private_key_pool: SlowWork,
    /// The data directory; `None` for an in-memory Region.
    pub folder: Option<PathBuf>,
    /// The schedule of automatic backups.
    pub backups: Option<Schedule>,
    /// The error of the last scheduled backup, if it failed.
    pub backup_failure: ArcSwapOption<String>,
    /// The root key that this node has prepared for a rotation.
    pub next_root: Mutex<Option<Arc<NextRootKey>>>,
    /// The root key, wrapped by a new seal whose shares the operator has not confirmed yet.
    pub next_seal: Mutex<Option<SealedRoot>>,
}

/// The attributes that wrapped key material is bound to, in addition to the material's id.
pub struct KeyAttributes {
    pub account: AccountId,
    pub id: KeyId,
    pub spec: KeySpec,
    pub usage: KeyUsage,
    pub origin: Origin,
}

/// The cache key of a signing key. `version` changes when the secret changes.
#[derive(Clone, Hash, PartialEq, Eq)]
struct SigningKeyId<Text = Box<str>> {
    access_key_id: AccessKeyId,
    version: u64,
    date: Text,
    region: Text,
    service: Text,
}

/// Allows lookups with borrowed strings, because every request does a lookup.
impl Equivalent<SigningKeyId> for SigningKeyId<&str> {
    fn equivalent(&self, owned: &SigningKeyId) -> bool {
        (&self.access_key_id, self.version) == (&owned.access_key_id, owned.version)
            && [self.date, self.region, self.service]
                == [&*owned.date, &*owned.region, &*owned.service]
    }
}

impl From<&SigningKeyId<&str>> for SigningKeyId {
    fn from(id: &SigningKeyId<&str>) -> Self {
        Self {
            access_key_id: id.access_key_id.clone(),
            version: id.version,
            date: id.date.into(),
            region: id.region.into(),
            service: id.service.into(),
        }
    }
}

/// The outcome and log index of an applied command.
pub struct Applied {
    pub outcome: Outcome,
    pub index: u64,
}

impl RegionServer {
    /// Creates a Region from a running Raft node and the keyring of its root key.
    pub fn new(name: Region, node: Node, keyring: Arc<Keyring>) -> Self {
        Self {
            learner: false,
            removed: AtomicBool::new(false),
            use_interval: USE_REPORT_INTERVAL,
            erase_within: ERASE_WITHIN,
            uses: KeyUses::new(),
            identity_uses: IdentityUses::new(),
            name,
            node,
            keyring,
            materials: MaterialCache::new(CACHED_MATERIALS),
            signing_keys: Cache::new(CACHED_SIGNING_KEYS),
            issuers: Issuers::default(),
            key_stores: KeyStoreClients::default(),
            attestation: None,
            allows_fixed_keys: false,
            faults: None,
            throttle: Throttle::new(RequestQuotas::default()),
            quotas: Quotas::default(),
            security: Security::default(),
            workloads: Vec::new(),
            peer_tracker: PeerTracker::new(),
            peer_queries: OnceLock::new(),
            key_generation_pool: SlowWork::in_background(),
            private_key_pool: SlowWork::on_all_cores(),
            folder: None,
            backups: None,
            backup_failure: ArcSwapOption::default(),
            next_root: Mutex::default(),
            next_seal: Mutex::default(),
        }
    }

    /// Makes the node a permanent learner, without a vote.
    #[must_use]
    pub fn as_learner(self) -> Self {
        Self { learner: true, ..self }
    }

    /// Sets how often key usage is reported.
    #[must_use]
    pub fn with_use_interval(self, use_interval: Duration) -> Self {
        Self { use_interval, ..self }
    }

    /// Sets the deadline for erasing deleted key material from disk.
    #[must_use]
    pub fn with_erase_within(self, erase_within: Duration) -> Self {
        Self { erase_within, ..self }
    }

    /// Sets the quotas of accounts.
    #[must_use]
    pub fn with_quotas(self, quotas: Quotas) -> Self {
        Self { throttle: Throttle::new(quotas.requests.clone()), quotas, ..self }
    }

    /// Sets which checks of the `[security]` section are enabled.
    #[must_use]
    pub fn with_security(self, security: Security) -> Self {
        Self { security, ..self }
    }

    /// Sets the data directory.
    #[must_use]
    pub fn in_folder(self, folder: &Path) -> Self {
        Self { folder: Some(folder.to_owned()), ..self }
    }

    /// Sets the schedule of automatic backups.
    #[must_use]
    pub fn with_backups(self, backups: Option<Schedule>) -> Self {
        Self { backups, ..self }
    }

    /// Sets the source of the keys of token issuers.
    #[must_use]
    pub fn with_issuers(self, issuers: Issuers) -> Self {
        Self { issuers, ..self }
    }

    /// Sets the proxies and HSMs that custom key stores may use.
    #[must_use]
    pub fn with_key_stores(self, backends: Backends) -> Self {
        Self { key_stores: KeyStoreClients::new(backends), ..self }
    }

    /// Sets the CAs of attestation documents.
    #[must_use]
    pub fn with_attestation(self, attestation: Option<Arc<Roots>>) -> Self {
        Self { attestation, ..self }
    }

    /// Lets test suites choose key ids and key material, and inject faults.
    #[must_use]
    pub fn for_development(self, faults: Arc<Faults>) -> Self {
        Self { allows_fixed_keys: true, faults: Some(faults), ..self }
    }

    /// Sets the mapping from SPIFFE workloads to roles.
    #[must_use]
    pub fn with_workloads(self, workloads: Vec<Workload>) -> Self {
        Self { workloads, ..self }
    }

    /// Returns the mapping from SPIFFE workloads to roles.
    pub fn workloads(&self) -> &[Workload] {
        &self.workloads
    }

    /// Returns whether the node is configured as a permanent learner.
    pub fn is_learner(&self) -> bool {
        self.learner
    }

    pub fn name(&self) -> &Region {
        &self.name
    }

    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// Returns the Raft node.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Returns whether the node has reached its intended role, voter or learner. A node that is
    /// still catching up serves requests, but no other node may be taken down in the meantime.
    pub fn is_full_member(&self) -> bool {
        match self.node.standing() {
            Standing::Voter => true,
            Standing::Learner => self.learner,
            Standing::Absent => false,
        }
    }

    /// Returns whether the node has learned that it was removed from its cluster.
    pub fn was_removed(&self) -> bool {
        self.removed.load(Ordering::Relaxed)
    }

    pub fn mark_removed(&self) {
        self.removed.store(true, Ordering::Relaxed);
    }

    /// Returns this node's latest View without a read barrier, so it may lag behind the leader's.
    pub fn view(&self) -> Arc<View> {
        self.node.view()
    }

    /// Read barrier: waits for a View that includes all writes acknowledged before this call.
    pub async fn barrier(&self, deadline: Instant) -> Result<Arc<View>, Error> {
        self.node.barrier(deadline.into()).await.map_err(|error| unavailable(&error))
    }

    /// Proposes a command through the leader, and waits until it is applied.
    ///
    /// # Errors
    /// The cluster version is too old for the command, or the command was not acknowledged.
    pub async fn propose(&self, command: Command) -> Result<Applied, Error> {
        let view = self.view();
        if view.is_initialised() && !is_supported(&command, view.cluster_version()) {
            return Err(messages::members_too_old());
        }
        match self.node.propose(command).await {
            Ok((outcome, index)) => Ok(Applied { outcome, index }),
            Err(ProposeError::Diverged) => Err(unavailable(&Unavailable::Diverged)),
            Err(ProposeError::DiskFull) => {
                let text = "This node is short of disk space and takes no changes.";
                Err(Error::new(ErrorCode::KMSInternalException, text))
            }
            Err(error) => {
                tracing::warn!(%error, region = %self.name, "a command was not acknowledged");
                let text = if error.may_take_effect() {
                    "The change was not acknowledged in time. It may have been made: check before you \
                     repeat it."
                        .to_owned()
                } else {
                    format!("Nothing was changed: {error}.")
                };
                Err(Error::new(ErrorCode::KMSInternalException, text))
            }
        }
    }

    /// Proposes a command on behalf of the system, not of a client.
    pub async fn propose_system(&self, operation: command::Operation) -> Result<Applied, Error> {
        self.propose(Command {
            // The id makes retries safe during a leader election.
            request_id: random::bytes::<32>().map_err(|_| messages::internal())?.to_vec(),
            principal: "system".into(),
            authorised_at: u64::MAX,
            version: match operation {
                // No member of a new cluster is older than this node, so use the highest version.
                command::Operation::Initialise(_) => self.node.max_cluster_version(),
                _ => required_version(&operation),
            },
            operation: Some(operation),
            ..Command::default()
        })
        .await
    }

    /// Proposes a system command, waits until it is applied, and turns a rejection into an error.
    ///
    /// # Errors
    /// [`RegionError::Unacknowledged`] or [`RegionError::Rejected`].
    pub async fn apply_system(&self, operation: command::Operation) -> Result<(), RegionError> {
        match self.propose_system(operation).await?.outcome.result {
            Some(outcome::Result::Rejected(no)) => Err(RegionError::Rejected(no.reason())),
            _ => Ok(()),
        }
    }

    /// Returns the unwrapped material of a key, from the cache or by unwrapping it. The View, not
    /// the cache, decides whether the material may be used.
    pub fn material(
        &self,
        view: &View,
        key: &Key,
        material: &Material,
    ) -> Result<Arc<KeyMaterial>, Error> {
        if !material.is_present() {
            // The deleted material may still be cached.
            self.materials.remove(key.id, material.id);
            let (region, account, id) = (self.name.clone(), key.account, key.id);
            return Err(messages::pending_import(KeyArn { region, account, id }));
        }
        let binding = binding(key.account, key.id, material, key.spec, key.usage);
        let unwrap = || {
            self.load_domain_keys(view)?;
            self.keyring
                .unwrap_material(&binding, &material.wrapped)
                .map_err(|_| decryption_error("key material"))
        };
        self.materials.get_or_insert_with(key.id, material.id, unwrap)
    }

    /// Generates material for a key, and wraps it with the current domain key.
    pub async fn new_material(
        &self,
        view: &View,
        account: AccountId,
        id: KeyId,
        spec: KeySpec,
        usage: KeyUsage,
    ) -> Result<proto::MaterialRecord, Error> {
        let generate = move || KeyMaterial::generate(spec);
        let material = if spec::of(spec).slow {
            self.key_generation_pool.run(account, generate).await?
        } else {
            generate()
        };
        let material = material.map_err(|_| messages::internal())?;
        let origin = Origin::AwsKms;
        self.wrap_material(view, &KeyAttributes { account, id, spec, usage, origin }, &material)
    }

    /// Wraps the given key material with the current domain key.
    pub fn wrap_material(
        &self,
        view: &View,
        key: &KeyAttributes,
        material: &KeyMaterial,
    ) -> Result<proto::MaterialRecord, Error> {
        let KeyAttributes { account, id, spec, usage, origin } = *key;
        let material_id = material.id(&id, spec).map_err(|_| messages::internal())?;
        let binding = MaterialBinding { account, key_id: id, material_id, spec, usage, origin };
        Ok(proto::MaterialRecord {
            id: material_id.bytes().to_vec(),
            wrapped: self.wrap_with_binding(view, &binding, material)?,
            origin: origin.code().into(),
            state: proto::MaterialState::Current.into(),
            ..Default::default()
        })
    }

    /// Wraps key material whose id is already in `binding` with the current domain key.
    pub fn wrap_with_binding(
        &self,
        view: &View,
        binding: &MaterialBinding,
        material: &KeyMaterial,
    ) -> Result<Vec<u8>, Error> {
        self.load_domain_keys(view)?;
        self.keyring.wrap_material(binding, material).map_err(|_| messages::internal())
    }

    /// Removes deleted key material from the cache.
    pub fn evict_material(&self, key: KeyId, material: MaterialId) {
        self.materials.remove(key, material);
    }

    /// Removes all key material from the cache that is no longer present in `view`.
    pub fn evict_deleted_material(&self, view: &View) {
        self.materials.retain(|key, material| {
            let key = view.key(key);
            key.is_some_and(|key| {
                key.materials.iter().any(|one| one.id == *material && one.is_present())
            })
        });
    }

    /// Decrypts the secret of an access key.
    pub fn secret(&self, credential: &Credential) -> Result<Zeroizing<Vec<u8>>, Error> {
        self.keyring
            .open_value(
                Purpose::Credential,
                credential.id.as_str().as_bytes(),
                &credential.sealed_secret,
            )
            .map_err(|_| decryption_error("an access key's secret"))
    }

    /// Seals the secret of an access key.
    pub fn seal_secret(&self, access_key_id: &str, secret: &str) -> Result<Vec<u8>, Error> {
        self.keyring
            .seal_value(Purpose::Credential, access_key_id.as_bytes(), secret.as_bytes())
            .map_err(|_| messages::internal())
    }

    /// Seals the private key of the cluster's CA.
    pub fn seal_authority_key(&self, key: &[u8]) -> Result<Vec<u8>, Error> {
        self.keyring
            .seal_value(Purpose::Credential, AUTHORITY_BINDING, key)
            .map_err(|_| messages::internal())
    }

    /// Decrypts the private key of the cluster's CA.
    pub fn open_authority_key(&self, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, Error> {
        self.keyring
            .open_value(Purpose::Credential, AUTHORITY_BINDING, sealed)
            .map_err(|_| decryption_error("the key of the cluster's authority"))
    }

    /// Returns the signing key of an access key for one day, Region and service.
    pub fn signing_key(
        &self,
        credential: &Credential,
        date: &str,
        region: &str,
        service: &str,
    ) -> Result<Arc<SigningKey>, Error> {
        let (access_key_id, version) = (credential.id.clone(), credential.version);
        let id = SigningKeyId { access_key_id, version, date, region, service };
        if let Some(known) = self.signing_keys.get(&id) {
            return Ok(known);
        }
        self.signing_keys.get_or_insert_with(&SigningKeyId::from(&id), || {
            let secret = self.secret(credential)?;
            let secret = std::str::from_utf8(&secret).map_err(|_| messages::internal())?;
            Ok(Arc::new(SigningKey::derive(secret, date, region, service)))
        })
    }

    /// Returns 16 random bytes for an identifier.
    pub fn entropy(&self) -> Result<[u8; 16], Error> {
        random::bytes().map_err(|_| messages::internal())
    }

    /// Loads the domain keys of `view` into the keyring, unless they are already loaded.
    pub fn load_domain_keys(&self, view: &View) -> Result<(), Error> {
        let newest = view.domain_keys().map(|key| key.epoch).max();
        if self.keyring.domain_epoch() >= newest {
            return Ok(());
        }
        for key in view.domain_keys() {
            self.keyring
                .add_domain_key(key.epoch, &key.wrapped)
                .map_err(|_| decryption_error("a domain key"))?;
        }
        Ok(())
    }

    /// Generates and wraps new material for an existing key.
    pub async fn next_material(
        &self,
        view: &View,
        key: &Key,
    ) -> Result<proto::MaterialRecord, Error> {
        self.new_material(view, key.account, key.id, key.spec, key.usage).await
    }

    /// Sets the client for queries to peer Regions. Only the first call has an effect.
    pub fn set_peer_queries(&self, peer_queries: Weak<dyn PeerQueries>) {
        let _ = self.peer_queries.set(peer_queries);
    }

    /// Returns a peer's replica of `key`, or `None` if the peer's release lacks this query.
    ///
    /// # Errors
    /// A message that explains why the query failed.
    pub async fn describe_replica(
        &self,
        view: &View,
        peer: &RegionPeer,
        key: KeyId,
    ) -> Result<Option<ReplicaDetails>, String> {
        let peer_queries = self.peer_queries.get().and_then(Weak::upgrade);
        peer_queries.ok_or("there is no way to it")?.describe_replica(view, peer, key).await
    }

    pub async fn is_peer_reachable(&self, view: &View, peer: &RegionPeer) -> bool {
        match self.peer_queries.get().and_then(Weak::upgrade) {
            Some(peer_queries) => peer_queries.is_reachable(view, peer).await,
            None => false,
        }
    }

    /// Returns the last known use of a key. Other nodes report their uses once per interval.
    pub fn last_use(&self, view: &View, key: &KeyId) -> Option<KeyUse> {
        let (reported, noted) = (view.last_use(key).copied(), self.uses.of(key));
        reported.into_iter().chain(noted).max_by_key(|known| known.at)
    }

    /// Returns the last known use of the access key or role with this id.
    pub fn last_identity_use(&self, view: &View, id: &str) -> Option<IdentityUse> {
        let (reported, noted) =
            (view.last_identity_use(id).cloned(), self.identity_uses.of(&id.into()));
        reported.into_iter().chain(noted).max_by_key(|known| known.at)
    }
}

pub fn binding(
    account: AccountId,
    key_id: KeyId,
    material: &Material,
    spec: KeySpec,
    usage: KeyUsage,
) -> MaterialBinding {
    let (material_id, origin) = (material.id, material.origin);
    MaterialBinding { account, key_id, material_id, spec, usage, origin }
}

fn unavailable(error: &Unavailable) -> Error {
    let text = format!("The request was not carried out: {error}.");
    match error {
        Unavailable::Diverged => Error::new(ErrorCode::ServiceUnavailableException, text),
        _ => Error::new(ErrorCode::KMSInternalException, text),
    }
}

/// Returns whether all members of a cluster of this version understand the command. `RaiseVersion`
/// always passes, because all members have already reported that they support the new version.
fn is_supported(command: &Command, cluster_version: u32) -> bool {
    let raises = matches!(command.operation, Some(command::Operation::RaiseVersion(_)));
    raises || command.version <= cluster_version
}

/// Logs that `what` cannot be decrypted, and returns an internal error without that detail.
pub fn decryption_error(what: &str) -> Error {
    tracing::error!(what, "cannot be opened with this region's keys");
    messages::internal()
}
