//! One Region: its node, its keys' material, its signing keys. A process may serve several; they
//! share nothing.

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
    least_version,
};
use keystead_types::{
    AccessKeyId, AccountId, KeyArn, KeyId, KeySpec, KeyUsage, MaterialId, Origin, Region,
};
use quick_cache::Equivalent;
use quick_cache::sync::Cache;
use zeroize::Zeroizing;

use crate::ask_peers::{AskPeers, ReplicaStanding};
use crate::backups::Schedule;
use crate::error::RegionError;
use crate::faults::Faults;
use crate::key_stores::{Backends, Links};
use crate::next_root::NextRootKey;
use crate::peer_news::PeersHeard;
use crate::quotas::Quotas;
use crate::security::Security;
use crate::sigv4::SigningKey;
use crate::slow_work::SlowWork;
use crate::throttle::{RequestQuotas, Throttle};
use crate::uses::{IdentityUses, KeyUses};

/// Unwrapped materials kept at most.
const CACHED_MATERIALS: usize = 10_000;
/// Signing keys kept at most; one per access key, day and service.
const CACHED_SIGNING_KEYS: usize = 10_000;
/// What the sealed key of the authority is bound to: no access key has this id.
const AUTHORITY_BINDING: &[u8] = b"cluster authority";
/// How often the state is told of uses of keys, unless said otherwise.
const USE_INTERVAL: Duration = Duration::from_secs(60);
/// Within what time lost material is off the disk, unless said otherwise.
const ERASE_WITHIN: Duration = Duration::from_secs(3600);

/// A served Region.
pub struct RegionServer {
    name: Region,
    node: Node,
    keyring: Arc<Keyring>,
    materials: MaterialCache,
    signing_keys: Cache<SigningKeyId, Arc<SigningKey>>,
    learner: bool,
    /// Whether the others told this node that it is no member any more.
    removed: AtomicBool,
    pub use_interval: Duration,
    pub erase_within: Duration,
    /// When keys were last used, as far as the state is not told of it.
    pub uses: KeyUses,
    pub identity_uses: IdentityUses,
    /// The keys of token issuers.
    pub issuers: Issuers,
    /// The connections to custom key stores.
    pub key_stores: Links,
    /// The CAs of attestation documents, if any are configured.
    pub attestation: Option<Arc<Roots>>,
    /// Whether tags of CreateKey may fix a key's id and material: on development nodes only.
    pub takes_fixed_keys: bool,
    pub faults: Option<Arc<Faults>>,
    pub throttle: Throttle,
    pub quotas: Quotas,
    pub security: Security,
    workloads: Vec<Workload>,
    /// What this process has heard of its peers.
    pub peers_heard: PeersHeard,
    /// By whom the peers are asked.
    asked: OnceLock<Weak<dyn AskPeers>>,
    /// Where keys are generated that take long to find.
    pub generation: SlowWork,
    /// Where private keys are used that take long to use.
    pub private_keys: SlowWork,
    /// The data folder, where there is one.
    pub folder: Option<PathBuf>,
    /// The backups that this node makes by itself.
    pub backups: Option<Schedule>,
    /// Why the last of them failed, if it did.
    pub backup_failure: ArcSwapOption<String>,
    /// What this node prepared for the next root key.
    pub next_root: Mutex<Option<Arc<NextRootKey>>>,
    /// The root key under a new seal whose shares are not confirmed yet.
    pub next_seal: Mutex<Option<SealedRoot>>,
}

/// What wrapped material is bound to, beside its id.
pub struct MaterialOf {
    pub account: AccountId,
    pub id: KeyId,
    pub spec: KeySpec,
    pub usage: KeyUsage,
    pub origin: Origin,
}

/// What a signing key depends on. The version changes with the secret.
#[derive(Clone, Hash, PartialEq, Eq)]
struct SigningKeyId<Text = Box<str>> {
    access_key_id: AccessKeyId,
    version: u64,
    date: Text,
    region: Text,
    service: Text,
}

/// Looked up by borrowed texts: this is done for every request.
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

/// A command that was applied.
pub struct Applied {
    pub outcome: Outcome,
    pub index: u64,
}

impl RegionServer {
    /// A Region on a started node, with the keyring of its root key.
    pub fn new(name: Region, node: Node, keyring: Arc<Keyring>) -> Self {
        Self {
            learner: false,
            removed: AtomicBool::new(false),
            use_interval: USE_INTERVAL,
            erase_within: ERASE_WITHIN,
            uses: KeyUses::new(),
            identity_uses: IdentityUses::new(),
            name,
            node,
            keyring,
            materials: MaterialCache::new(CACHED_MATERIALS),
            signing_keys: Cache::new(CACHED_SIGNING_KEYS),
            issuers: Issuers::default(),
            key_stores: Links::default(),
            attestation: None,
            takes_fixed_keys: false,
            faults: None,
            throttle: Throttle::new(RequestQuotas::default()),
            quotas: Quotas::default(),
            security: Security::default(),
            workloads: Vec::new(),
            peers_heard: PeersHeard::new(),
            asked: OnceLock::new(),
            generation: SlowWork::in_background(),
            private_keys: SlowWork::on_all_cores(),
            folder: None,
            backups: None,
            backup_failure: ArcSwapOption::default(),
            next_root: Mutex::default(),
            next_seal: Mutex::default(),
        }
    }

    /// The same, whose node shall stay without a vote.
    #[must_use]
    pub fn as_learner(self) -> Self {
        Self { learner: true, ..self }
    }

    /// The same, which tells the state of uses of keys so often.
    #[must_use]
    pub fn with_use_interval(self, use_interval: Duration) -> Self {
        Self { use_interval, ..self }
    }

    /// The same, which has lost material off its disk within this time.
    #[must_use]
    pub fn with_erase_within(self, erase_within: Duration) -> Self {
        Self { erase_within, ..self }
    }

    /// The same, whose accounts have these quotas.
    #[must_use]
    pub fn with_quotas(self, quotas: Quotas) -> Self {
        Self { throttle: Throttle::new(quotas.requests.clone()), quotas, ..self }
    }

    /// Sets the checks of `[security]`.
    #[must_use]
    pub fn with_security(self, security: Security) -> Self {
        Self { security, ..self }
    }

    /// Sets the data folder.
    #[must_use]
    pub fn in_folder(self, folder: &Path) -> Self {
        Self { folder: Some(folder.to_owned()), ..self }
    }

    /// The same, which makes backups by itself.
    #[must_use]
    pub fn with_backups(self, backups: Option<Schedule>) -> Self {
        Self { backups, ..self }
    }

    /// The same, which has the keys of token issuers from here.
    #[must_use]
    pub fn with_issuers(self, issuers: Issuers) -> Self {
        Self { issuers, ..self }
    }

    /// Sets the proxies and HSMs that custom key stores may use.
    #[must_use]
    pub fn with_key_stores(self, backends: Backends) -> Self {
        Self { key_stores: Links::new(backends), ..self }
    }

    /// Sets the CAs of attestation documents.
    #[must_use]
    pub fn with_attestation(self, attestation: Option<Arc<Roots>>) -> Self {
        Self { attestation, ..self }
    }

    /// Lets test suites fix keys and inject faults.
    #[must_use]
    pub fn for_development(self, faults: Arc<Faults>) -> Self {
        Self { takes_fixed_keys: true, faults: Some(faults), ..self }
    }

    /// The same, in which these workloads have roles.
    #[must_use]
    pub fn with_workloads(self, workloads: Vec<Workload>) -> Self {
        Self { workloads, ..self }
    }

    /// The workloads that have roles.
    pub fn workloads(&self) -> &[Workload] {
        &self.workloads
    }

    /// Whether the node shall stay without a vote.
    pub fn is_learner(&self) -> bool {
        self.learner
    }

    /// The Region's name.
    pub fn name(&self) -> &Region {
        &self.name
    }

    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// Its node.
    pub fn node(&self) -> &Node {
        &self.node
    }

    /// Whether the node is what it shall be in its cluster. One that still catches up serves, but
    /// nobody should rely on it: while it does, another one may not be taken away.
    pub fn is_full_member(&self) -> bool {
        match self.node.standing() {
            Standing::Voter => true,
            Standing::Learner => self.learner,
            Standing::Absent => false,
        }
    }

    /// Whether the node was a member of its cluster and is none any more, as far as it knows.
    pub fn was_removed(&self) -> bool {
        self.removed.load(Ordering::Relaxed)
    }

    pub fn note_removed(&self) {
        self.removed.store(true, Ordering::Relaxed);
    }

    /// The newest View of this node; confirmed by nobody.
    pub fn view(&self) -> Arc<View> {
        self.node.view()
    }

    /// A View that includes everything acknowledged before this call.
    pub async fn barrier(&self, deadline: Instant) -> Result<Arc<View>, Error> {
        self.node.barrier(deadline.into()).await.map_err(|error| unavailable(&error))
    }

    /// Proposes a command, through whichever node leads, and waits until it is applied.
    ///
    /// # Errors
    /// A member would not understand it, or it was not acknowledged.
    pub async fn propose(&self, command: Command) -> Result<Applied, Error> {
        let view = self.view();
        if view.is_initialised() && !is_understood(&command, view.cluster_version()) {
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
                let text = if error.is_open() {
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

    /// Proposes a command of the system's own.
    pub async fn propose_system(&self, operation: command::Operation) -> Result<Applied, Error> {
        self.propose(Command {
            // So that it may be tried again while the region looks for a leader.
            request_id: random::bytes::<32>().map_err(|_| messages::internal())?.to_vec(),
            principal: "system".into(),
            authorised_at: u64::MAX,
            version: match operation {
                // A new cluster has no member that knows less than this node.
                command::Operation::Initialise(_) => self.node.understands(),
                _ => least_version(&operation),
            },
            operation: Some(operation),
            ..Command::default()
        })
        .await
    }

    /// Proposes a command of the system's own, and waits until the state has taken it.
    ///
    /// # Errors
    /// [`RegionError::Unacknowledged`] or [`RegionError::Rejected`].
    pub async fn carry_out(&self, operation: command::Operation) -> Result<(), RegionError> {
        match self.propose_system(operation).await?.outcome.result {
            Some(outcome::Result::Rejected(no)) => Err(RegionError::Rejected(no.reason())),
            _ => Ok(()),
        }
    }

    /// The unwrapped material of a key, from the cache or by its wrap. That it is in the cache
    /// says nothing about whether it may be used: the View does.
    pub fn material(
        &self,
        view: &View,
        key: &Key,
        material: &Material,
    ) -> Result<Arc<KeyMaterial>, Error> {
        if !material.is_present() {
            // It may be in the cache for a while yet.
            self.materials.remove(key.id, material.id);
            let (region, account, id) = (self.name.clone(), key.account, key.id);
            return Err(messages::pending_import(KeyArn { region, account, id }));
        }
        let binding = binding(key.account, key.id, material, key.spec, key.usage);
        let unwrap = || {
            self.load_domain_keys(view)?;
            self.keyring
                .unwrap_material(&binding, &material.wrapped)
                .map_err(|_| unreadable("key material"))
        };
        self.materials.get_or_insert_with(key.id, material.id, unwrap)
    }

    /// New material for a key, wrapped under the current domain key.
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
            self.generation.run(account, generate).await?
        } else {
            generate()
        };
        let material = material.map_err(|_| messages::internal())?;
        let origin = Origin::AwsKms;
        self.wrap_material(view, &MaterialOf { account, id, spec, usage, origin }, &material)
    }

    /// Material that is given, wrapped under the current domain key.
    pub fn wrap_material(
        &self,
        view: &View,
        key: &MaterialOf,
        material: &KeyMaterial,
    ) -> Result<proto::MaterialRecord, Error> {
        let MaterialOf { account, id, spec, usage, origin } = *key;
        let material_id = material.id(&id, spec).map_err(|_| messages::internal())?;
        let binding = MaterialBinding { account, key_id: id, material_id, spec, usage, origin };
        Ok(proto::MaterialRecord {
            id: material_id.bytes().to_vec(),
            wrapped: self.wrap_bound(view, &binding, material)?,
            origin: origin.code().into(),
            state: proto::MaterialState::Current.into(),
            ..Default::default()
        })
    }

    /// The wrap of material that has an id, under the current domain key.
    pub fn wrap_bound(
        &self,
        view: &View,
        binding: &MaterialBinding,
        material: &KeyMaterial,
    ) -> Result<Vec<u8>, Error> {
        self.load_domain_keys(view)?;
        self.keyring.wrap_material(binding, material).map_err(|_| messages::internal())
    }

    /// Forgets unwrapped material that is no more.
    pub fn forget_material(&self, key: KeyId, material: MaterialId) {
        self.materials.remove(key, material);
    }

    /// Forgets all unwrapped material of keys that a View does not have any more.
    pub fn forget_lost_material(&self, view: &View) {
        self.materials.retain(|key, material| {
            let key = view.key(key);
            key.is_some_and(|key| {
                key.materials.iter().any(|one| one.id == *material && one.is_present())
            })
        });
    }

    /// The secret of an access key.
    pub fn secret(&self, credential: &Credential) -> Result<Zeroizing<Vec<u8>>, Error> {
        self.keyring
            .open_value(
                Purpose::Credential,
                credential.id.as_str().as_bytes(),
                &credential.sealed_secret,
            )
            .map_err(|_| unreadable("an access key's secret"))
    }

    /// A secret, sealed for an access key.
    pub fn seal_secret(&self, access_key_id: &str, secret: &str) -> Result<Vec<u8>, Error> {
        self.keyring
            .seal_value(Purpose::Credential, access_key_id.as_bytes(), secret.as_bytes())
            .map_err(|_| messages::internal())
    }

    /// The private key of the cluster's authority, sealed.
    pub fn seal_authority_key(&self, key: &[u8]) -> Result<Vec<u8>, Error> {
        self.keyring
            .seal_value(Purpose::Credential, AUTHORITY_BINDING, key)
            .map_err(|_| messages::internal())
    }

    /// The same key, opened.
    pub fn open_authority_key(&self, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, Error> {
        self.keyring
            .open_value(Purpose::Credential, AUTHORITY_BINDING, sealed)
            .map_err(|_| unreadable("the key of the cluster's authority"))
    }

    /// The signing key of an access key for one day, Region and service.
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

    /// Sixteen random bytes, for an identifier.
    pub fn entropy(&self) -> Result<[u8; 16], Error> {
        random::bytes().map_err(|_| messages::internal())
    }

    /// Makes the domain keys of a View usable here, unless they are already.
    pub fn load_domain_keys(&self, view: &View) -> Result<(), Error> {
        let newest = view.domain_keys().map(|key| key.epoch).max();
        if self.keyring.current_epoch() >= newest {
            return Ok(());
        }
        for key in view.domain_keys() {
            self.keyring
                .add_domain_key(key.epoch, &key.wrapped)
                .map_err(|_| unreadable("a domain key"))?;
        }
        Ok(())
    }

    /// New material for a key that has some.
    pub async fn next_material(
        &self,
        view: &View,
        key: &Key,
    ) -> Result<proto::MaterialRecord, Error> {
        self.new_material(view, key.account, key.id, key.spec, key.usage).await
    }

    /// Says by whom peers are asked; the first word counts.
    pub fn ask_peers_by(&self, asked: Weak<dyn AskPeers>) {
        let _ = self.asked.set(asked);
    }

    /// Asks a peer about its replica of a key. `None` if its release cannot be asked.
    ///
    /// # Errors
    /// A sentence about why there is no answer.
    pub async fn ask_about(
        &self,
        view: &View,
        peer: &RegionPeer,
        key: KeyId,
    ) -> Result<Option<ReplicaStanding>, String> {
        let asked = self.asked.get().and_then(Weak::upgrade);
        asked.ok_or("there is no way to it")?.ask_about(view, peer, key).await
    }

    /// Whether a peer answers now.
    pub async fn reaches(&self, view: &View, peer: &RegionPeer) -> bool {
        match self.asked.get().and_then(Weak::upgrade) {
            Some(asked) => asked.answers(view, peer).await,
            None => false,
        }
    }

    /// The last known use of a key. Other nodes report theirs once an interval.
    pub fn last_use(&self, view: &View, key: &KeyId) -> Option<KeyUse> {
        let (told, noted) = (view.last_use(key).copied(), self.uses.of(key));
        told.into_iter().chain(noted).max_by_key(|known| known.at)
    }

    /// The last known use of an access key or a role, by its id.
    pub fn last_identity_use(&self, view: &View, id: &str) -> Option<IdentityUse> {
        let (told, noted) =
            (view.last_identity_use(id).cloned(), self.identity_uses.of(&id.into()));
        told.into_iter().chain(noted).max_by_key(|known| known.at)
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

/// Whether the members of a cluster of this version understand a command. What raises the version
/// they have all said that they understand.
fn is_understood(command: &Command, cluster_version: u32) -> bool {
    let raises = matches!(command.operation, Some(command::Operation::RaiseVersion(_)));
    raises || command.version <= cluster_version
}

/// The error when a caller's own data cannot be opened; told to nobody but the log.
pub fn unreadable(what: &str) -> Error {
    tracing::error!(what, "cannot be opened with this region's keys");
    messages::internal()
}
