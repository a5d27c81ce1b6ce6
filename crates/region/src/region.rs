//! One Region: its Raft node, keyring, caches and settings. A process may serve several Regions,
//! which share nothing.

use std::sync::Arc;
use std::time::Instant;

use keystead_api::{Error, ErrorCode, messages};
use keystead_crypto::cache::MaterialCache;
use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_crypto::random;
use keystead_net::workloads::WorkloadMapping;
use keystead_oidc::Issuers;
use keystead_raft::{Node, ProposeError, Unavailable};
use keystead_state::proto::{command, outcome};
use keystead_state::{
    AccessKey, Command, IdentityUse, Key, KeyUse, Outcome, View, required_version,
};
use keystead_types::{KeyArn, KeyId, Region};
use zeroize::Zeroizing;

use crate::error::RegionError;
use crate::faults::Faults;
use crate::peer_status::PeerTracker;
use crate::quotas::Quotas;
use crate::security::SecuritySettings;
use crate::signing_keys::SigningKeys;
use crate::slow_work::SlowWorkPool;
use crate::throttle::{RequestQuotas, Throttle};
use crate::uses::{IdentityUseTracker, KeyUseTracker};

const MATERIAL_CACHE_CAPACITY: usize = 10_000;

/// One Region, as this node serves it.
pub struct RegionServer {
    name: Region,
    node: Node,
    keyring: Arc<Keyring>,
    pub(crate) material_cache: MaterialCache,
    pub signing_keys: SigningKeys,
    /// Threads for slow key generation, such as RSA.
    pub key_generation_pool: SlowWorkPool,
    /// Key usage that has not been reported to the replicated state yet.
    pub key_uses: KeyUseTracker,
    pub identity_uses: IdentityUseTracker,
    pub throttle: Throttle,
    pub peer_tracker: PeerTracker,
    pub settings: RequestSettings,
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
    /// Injected faults. Set only on development nodes. If it is set, CreateKey also lets tests
    /// choose the key id and the key material.
    pub dev_faults: Option<Arc<Faults>>,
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
            key_generation_pool: SlowWorkPool::in_background(),
            key_uses: KeyUseTracker::new(),
            identity_uses: IdentityUseTracker::new(),
            throttle: Throttle::new(RequestQuotas::default()),
            peer_tracker: PeerTracker::new(),
            settings: RequestSettings::default(),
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

    /// Proposes a command through the leader, and waits until it is applied.
    ///
    /// # Errors
    /// The cluster version is too old for the command, or the command was not acknowledged.
    pub async fn propose(&self, command: Command) -> Result<AppliedCommand, Error> {
        let view = self.view();
        if view.is_initialised() && !is_supported(&command, view.cluster_version()) {
            return Err(messages::cluster_version_too_old());
        }
        match self.node.propose(command).await {
            Ok((outcome, index)) => Ok(AppliedCommand { outcome, index }),
            Err(ProposeError::Diverged) => Err(unavailable_error(&Unavailable::Diverged)),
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
    pub async fn propose_system(
        &self,
        operation: command::Operation,
    ) -> Result<AppliedCommand, Error> {
        self.propose(Command {
            // The id makes retries safe during a leader election.
            request_id: random::bytes::<32>().map_err(|_| messages::internal())?.to_vec(),
            principal: "system".into(),
            authorised_at: u64::MAX,
            version: match operation {
                // All members of a new cluster support this node's version, so start with that.
                command::Operation::Initialise(_) => self.node.max_cluster_version(),
                _ => required_version(&operation),
            },
            operation: Some(operation),
            ..Command::default()
        })
        .await
    }

    /// Proposes a system command, waits until it is applied, and turns a rejection into an error.
    pub async fn propose_system_checked(
        &self,
        operation: command::Operation,
    ) -> Result<(), RegionError> {
        match self.propose_system(operation).await?.outcome.result {
            Some(outcome::Result::Rejected(no)) => Err(RegionError::Rejected(no.reason())),
            _ => Ok(()),
        }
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

    /// Returns the last known use of a key. Uses on other nodes appear only once they are reported.
    pub fn last_use(&self, view: &View, key: &KeyId) -> Option<KeyUse> {
        let (reported, noted) = (view.last_use(key).copied(), self.key_uses.latest_use(key));
        reported.into_iter().chain(noted).max_by_key(|known| known.at)
    }

    /// Returns the last known use of the access key or role with this id.
    pub fn last_identity_use(&self, view: &View, id: &str) -> Option<IdentityUse> {
        let (reported, noted) =
            (view.last_identity_use(id).cloned(), self.identity_uses.latest_use(&id.into()));
        reported.into_iter().chain(noted).max_by_key(|known| known.used_at)
    }
}

fn unavailable_error(error: &Unavailable) -> Error {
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

/// Logs that `what` cannot be decrypted, and returns an internal error that does not say why.
pub fn decryption_error(what: &str) -> Error {
    tracing::error!(what, "cannot be opened with this region's keys");
    messages::internal()
}
