//! One Region: its Raft node, keyring, caches and settings. A process may serve several Regions,
//! which share nothing.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use futures::future::BoxFuture;
use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::Event;
use keystead_crypto::cache::MaterialCache;
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_crypto::random;
use keystead_net::workloads::WorkloadMapping;
use keystead_oidc::Issuers;
use keystead_raft::{Node, Unavailable};
use keystead_state_machine::{AccessKey, Command, Key, Outcome, View};
use keystead_types::{AccountId, ChangeOutcome, KeyArn, Region};
use parking_lot::Mutex;
use zeroize::Zeroizing;

use crate::faults::Faults;
use crate::peer_status::PeerTracker;
use crate::quotas::Quotas;
use crate::security::SecuritySettings;
use crate::session_cache::SessionCache;
use crate::signing_keys::SigningKeys;
use crate::slow_work::SlowWorkPool;
use crate::throttle::{RequestQuotas, Throttle};
use crate::token_digests::TokenDigests;
use crate::use_source::UseSource;
use crate::uses::{IdentityUseTracker, KeyUseTracker};

const MATERIAL_CACHE_CAPACITY: usize = 10_000;

/// One Region, as this node serves it.
pub struct RegionServer {
    name: Region,
    node: Node,
    keyring: Arc<Keyring>,
    pub(crate) material_cache: MaterialCache,
    pub signing_keys: SigningKeys,
    pub token_digests: TokenDigests,
    pub sessions: SessionCache,
    /// Threads for slow key generation, such as RSA.
    pub key_generation_pool: SlowWorkPool,
    /// Key usage that has not been reported to the replicated state yet.
    pub key_uses: KeyUseTracker,
    pub identity_uses: IdentityUseTracker,
    /// Knows the unreported uses of the other members. It owns this Region, so the link is weak.
    pub use_source: OnceLock<Weak<dyn UseSource>>,
    pub throttle: Throttle,
    pub peer_tracker: PeerTracker,
    pub settings: RequestSettings,
    /// `None` if this node writes no archive. Other members may.
    pub archive: Option<ArchiveLink>,
    /// Audit events that no command could carry, because the cluster version is too old.
    pub(crate) unreplicated_events: Mutex<Vec<Event>>,
}

/// What requests and the audit trail need of this node's archive.
pub struct ArchiveLink {
    pub is_strict: bool,
    /// Asks whether a place may be about to get its first base.
    pub is_starting: Box<dyn Fn() -> bool + Send + Sync>,
    /// Asks whether a place would take a segment now.
    pub probe: Box<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>,
}

/// The settings of this node that decide which requests it accepts.
#[derive(Default)]
pub struct RequestSettings {
    pub quotas: Quotas,
    pub security: SecuritySettings,
    /// The public keys of OpenID Connect issuers, for verifying web identity tokens.
    pub issuers: Issuers,
    /// The mapping from SPIFFE workloads to roles.
    pub workloads: Vec<WorkloadMapping>,
    pub deployment: Deployment,
    pub development: Option<DevSettings>,
}

/// The settings of a node that `keystead cluster report` asks about.
#[derive(Default)]
pub struct Deployment {
    pub has_tls: bool,
    pub exports_metrics: bool,
}

/// What only development nodes have. On them, CreateKey lets tests choose the id and the material.
pub struct DevSettings {
    pub faults: Arc<Faults>,
    /// Set on a lenient node: it checks no signature, and takes an unknown caller for the root of
    /// this account.
    pub lenient_account: Option<AccountId>,
    pub shared_iam: Option<Arc<SharedIam>>,
}

/// One IAM for all Regions of a process. The home Region serves IAM and STS, and authenticates all
/// callers. The others get copies of its changes, with which they authorise.
#[derive(Default)]
pub struct SharedIam {
    pub(crate) home: OnceLock<Weak<RegionServer>>,
    pub(crate) region_names: Mutex<Vec<Region>>,
    pub(crate) copies: tokio::sync::Mutex<IamCopies>,
}

#[derive(Default)]
pub(crate) struct IamCopies {
    pub regions: Vec<Weak<RegionServer>>,
    /// All changes so far, for Regions that come later.
    pub changes: Vec<Command>,
}

pub struct AppliedCommand {
    pub outcome: Outcome,
    pub index: u64,
}

impl RegionServer {
    pub fn new(name: Region, node: Node, keyring: Arc<Keyring>) -> Self {
        Self {
            name,
            node,
            keyring,
            material_cache: MaterialCache::new(MATERIAL_CACHE_CAPACITY),
            signing_keys: SigningKeys::new(),
            token_digests: TokenDigests::new(),
            sessions: SessionCache::new(),
            key_generation_pool: SlowWorkPool::in_background(),
            key_uses: KeyUseTracker::new(),
            identity_uses: IdentityUseTracker::new(),
            use_source: OnceLock::new(),
            throttle: Throttle::new(RequestQuotas::default()),
            peer_tracker: PeerTracker::new(),
            settings: RequestSettings::default(),
            archive: None,
            unreplicated_events: Mutex::default(),
        }
    }

    #[must_use]
    pub fn with_settings(self, settings: RequestSettings) -> Self {
        Self { throttle: Throttle::new(settings.quotas.requests.clone()), settings, ..self }
    }

    pub fn name(&self) -> &Region {
        &self.name
    }

    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    pub fn key_arn(&self, key: &Key) -> KeyArn {
        KeyArn { region: self.name.clone(), account: key.account, id: key.id }
    }

    /// Returns this node's latest View without a read barrier, so it may lag behind the leader's.
    pub fn view(&self) -> Arc<View> {
        self.node.view()
    }

    /// Read barrier: waits for a View that includes all writes acknowledged before this call.
    pub async fn barrier(&self, deadline: Instant) -> Result<Arc<View>, Error> {
        self.node.barrier(deadline.into()).await.map_err(|error| unavailable_error(&error))
    }

    pub fn decrypt_access_key_secret(
        &self,
        credential: &AccessKey,
    ) -> Result<Zeroizing<Vec<u8>>, Error> {
        self.keyring
            .decrypt_value(
                Purpose::Credential,
                credential.id.as_str().as_bytes(),
                &credential.encrypted_secret,
            )
            .map_err(|_| decryption_error("an access key's secret"))
    }

    pub fn encrypt_access_key_secret(
        &self,
        access_key_id: &str,
        secret: &str,
    ) -> Result<Vec<u8>, Error> {
        self.keyring
            .encrypt_value(Purpose::Credential, access_key_id.as_bytes(), secret.as_bytes())
            .map_err(|_| messages::internal())
    }

    /// Returns 16 random bytes for an identifier.
    pub fn random_id(&self) -> Result<[u8; 16], Error> {
        random::bytes().map_err(|_| messages::internal())
    }
}

pub(crate) fn unavailable_error(error: &Unavailable) -> Error {
    let text = format!("The request was not carried out: {error}.");
    match error {
        Unavailable::Diverged | Unavailable::Forked => {
            Error::new(ErrorCode::ServiceUnavailableException, text)
        }
        _ => Error::new(ErrorCode::KMSInternalException, text).with_outcome(ChangeOutcome::NotDone),
    }
}

/// Logs that `what` cannot be decrypted, and returns an internal error that does not say why.
pub fn decryption_error(what: &str) -> Error {
    tracing::error!(what, "cannot be opened with this region's keys");
    messages::internal()
}
