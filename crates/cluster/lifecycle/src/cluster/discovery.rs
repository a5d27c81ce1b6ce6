//! Finds the cluster for a new node, that is, a node with an empty data directory. The node joins
//! an existing cluster, or creates one as soon as the configured number of new nodes is present.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, join_all};
use keystead_crypto::keyring::RootKey;
use keystead_crypto::random;
use keystead_crypto::region::ReceiverKeys;
use keystead_crypto::seal::{self, WrappedRootKey};
use keystead_raft::peer::join::{
    self, Admission, Creation, EarlierCluster, Greeting, JoinHandler, JoinRequestError, JoinSecret,
    JoiningNode, root_key_aad,
};
use keystead_raft::peer::{PeerListener, resolve_addresses};
use keystead_raft::{NodeMetadata, RocksStore};
use keystead_region::error::RegionError;
use keystead_types::{NodeId, Region};
use zeroize::Zeroizing;

use super::ca::CaError;
use super::creation::{CreationRequest, EARLIER_CLUSTER_ADVICE, describe_earlier_cluster};
use super::identity::{IDENTITY_DIR, IdentityFileError, NodeKey};
use super::token;
use crate::boot::DATABASE_DIR;
use crate::join_credential::JoinCredential;
use crate::seals::AutomaticSeals;

/// How often the seed nodes are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// For this long it is normal that a new node finds no cluster. DNS may deny a new name for 30 s.
const NORMAL_WAIT: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    #[error("no seed accepted this node: {0}")]
    NoSeedAccepted(String),
    #[error("the join token belongs to another cluster")]
    OtherCluster,
    #[error("the cluster serves Region {found}, not {wanted}")]
    RegionMismatch { found: Region, wanted: Region },
    #[error(transparent)]
    Request(#[from] JoinRequestError),
    #[error(transparent)]
    FormatDataDir(#[from] RegionError),
    /// The certificate could not be stored.
    #[error(transparent)]
    IdentityFile(#[from] IdentityFileError),
    #[error(transparent)]
    KeyGeneration(#[from] CaError),
}

/// The settings with which a node with an empty data directory finds or creates its cluster.
pub struct ClusterDiscovery<'a> {
    pub region: &'a Region,
    pub data_dir: &'a Path,
    pub seals: &'a AutomaticSeals,
    pub name: &'a str,
    /// Addresses at which members may be reached.
    pub seeds: &'a [String],
    pub join_credential: &'a JoinCredential,
    /// The number of new nodes that must be present before they create a cluster.
    pub expected_nodes: Option<usize>,
    /// Whether they also wait for `keystead cluster create`.
    pub creates_on_request: bool,
}

/// The result of querying the seeds once.
#[derive(Debug, Clone, PartialEq, Eq)]
enum SearchResult {
    Joined,
    /// All expected nodes are new. The one whose name sorts first creates the cluster.
    NoCluster {
        is_first: bool,
    },
    /// All expected nodes are new, but one has found these files of an earlier cluster.
    LostCluster(String),
    /// The node must keep waiting, for this reason.
    Pending(String),
}

impl ClusterDiscovery<'_> {
    /// Waits until this node has joined a cluster (`true`) or must create one (`false`). Meanwhile,
    /// the node answers discovery requests from other new nodes. `earlier_cluster` looks for the
    /// files of an earlier cluster; creation waits for it, and joining does not.
    ///
    /// # Errors
    /// The cluster that was found cannot be joined.
    pub fn wait_for_cluster<'a>(
        &'a self,
        listener: PeerListener,
        earlier_cluster: BoxFuture<'a, Option<String>>,
    ) -> BoxFuture<'a, (PeerListener, Result<bool, DiscoveryError>)> {
        Box::pin(async move {
            let life = match random::bytes() {
                Ok(bytes) => u64::from_be_bytes(bytes),
                Err(error) => return (listener, Err(RegionError::from(error).into())),
            };
            let host = Arc::new(NonMemberJoinHandler {
                name: self.name.to_owned(),
                instance_id: life,
                ..NonMemberJoinHandler::default()
            });
            let mut outcome = Ok(false);
            let look_around = async {
                let found = earlier_cluster.await;
                host.earlier_cluster
                    .get_or_init(|| found.map_or(EarlierCluster::NotFound, EarlierCluster::Found));
                std::future::pending().await
            };
            let search = async {
                outcome = tokio::select! {
                    outcome = self.search(&host) => outcome,
                    never = look_around => never,
                };
            };
            let listener = listener
                .serve_greetings_until(self.join_credential.secret.clone(), host.clone(), search)
                .await;
            (listener, outcome)
        })
    }

    async fn search(&self, host: &NonMemberJoinHandler) -> Result<bool, DiscoveryError> {
        let (mut last_logged, mut warn_at) = (String::new(), Some(Instant::now() + NORMAL_WAIT));
        loop {
            let why = match self.query_seeds(host).await {
                Ok(SearchResult::Joined) => return Ok(true),
                Ok(SearchResult::NoCluster { .. })
                    if self.creates_on_request && !host.creation.is_current() =>
                {
                    "all nodes have empty data directories".to_owned()
                }
                Ok(SearchResult::NoCluster { is_first: true }) => return Ok(false),
                Ok(SearchResult::NoCluster { .. }) => "another node creates the cluster".to_owned(),
                Ok(SearchResult::LostCluster(why)) => {
                    if last_logged != why {
                        let advice = EARLIER_CLUSTER_ADVICE;
                        tracing::error!(%why, %advice, "refusing to create an empty cluster");
                    }
                    warn_at = None;
                    why
                }
                Ok(SearchResult::Pending(why)) => why,
                Err(error @ DiscoveryError::Request(_)) => error.to_string(),
                Err(error) => return Err(error),
            };
            if warn_at.take_if(|at| *at <= Instant::now()).is_some() {
                let first_start = if self.creates_on_request {
                    "run `keystead cluster create`"
                } else {
                    "start the other nodes"
                };
                let advice = format!(
                    "if disks were lost, keep every data directory, and run `keystead recover`. \
                    For a new, empty cluster, {first_start}"
                );
                tracing::warn!(%why, %advice, "this node has no data and finds no cluster to join");
            }
            if last_logged != why {
                tracing::info!(%why, "waiting for a cluster to join");
                last_logged = why;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn query_seeds(
        &self,
        host: &NonMemberJoinHandler,
    ) -> Result<SearchResult, DiscoveryError> {
        let mut new = BTreeMap::from([(self.name.to_owned(), host.greeting())]);
        let (mut refused, mut duplicate_name) = (None, None);
        for seed in &resolve_addresses(self.seeds).await {
            match join::greet(seed, &self.join_credential.secret).await {
                Ok(Greeting { is_member: true, .. }) => {
                    let Self { region, data_dir, seals, join_credential: ticket, .. } = self;
                    match join_via_seed(region, data_dir, seals, seed, ticket).await {
                        Ok(()) => return Ok(SearchResult::Joined),
                        // This member may be cut off from its cluster, so try the other seeds.
                        Err(DiscoveryError::Request(error)) => refused = Some(error),
                        Err(error) => return Err(error),
                    }
                }
                Ok(greeting) => {
                    let name = greeting.name.clone();
                    if new.get(&name).is_some_and(|other| other.instance_id != greeting.instance_id)
                    {
                        duplicate_name = Some(name.clone());
                    }
                    new.insert(name, greeting);
                }
                Err(error @ JoinRequestError::SecretMismatch) => refused = Some(error),
                Err(error) => tracing::debug!(%error, %seed, "a seed gave no answer"),
            }
        }
        if let Some(error) = refused {
            return Err(error.into());
        }
        if let Some(name) = duplicate_name {
            let why = format!("several new nodes have the name {name}: give each its own `name`");
            return Ok(SearchResult::Pending(why));
        }
        if self.expected_nodes.is_some_and(|expected| new.len() >= expected) {
            if !host.creation_despite_earlier_cluster.is_current() {
                if let Some(found) = describe_earlier_cluster(new.values()) {
                    return Ok(SearchResult::LostCluster(found));
                }
                if new.values().any(|node| node.earlier_cluster == EarlierCluster::Searching) {
                    let why = "the nodes look for the files of an earlier cluster";
                    return Ok(SearchResult::Pending(why.to_owned()));
                }
            }
            let is_first = new.first_key_value().is_some_and(|(first, _)| first == self.name);
            return Ok(SearchResult::NoCluster { is_first });
        }
        Ok(SearchResult::Pending("no seed is a member, and too few new nodes are there".to_owned()))
    }
}

/// Returns a seed that belongs to a cluster. A seed that rejects our secret counts as a member.
pub fn find_member_seed<'a>(
    seeds: &'a [String],
    ticket: Option<&'a JoinCredential>,
) -> BoxFuture<'a, Option<String>> {
    Box::pin(async move {
        // Without a join credential, send a dummy secret: a rejection reveals a member too.
        let other = JoinSecret::from_token(Vec::new(), &[0; 32]);
        let secret = ticket.map_or(&other, |ticket| &ticket.secret);
        let seeds = resolve_addresses(seeds).await;
        let asked = seeds.iter().map(|seed| async move {
            let answer = join::greet(seed, secret).await;
            let member = matches!(
                answer,
                Ok(Greeting { is_member: true, .. }) | Err(JoinRequestError::SecretMismatch)
            );
            member.then(|| seed.clone())
        });
        join_all(asked).await.into_iter().flatten().next()
    })
}

/// Joins the cluster through one of `seeds`, and sets up the empty data directory for a member.
///
/// # Errors
/// See [`DiscoveryError`]. Either everything was written, or nothing.
pub fn join<'a>(
    region: &'a Region,
    data_dir: &'a Path,
    seals: &'a AutomaticSeals,
    seeds: &'a [String],
    ticket: &'a JoinCredential,
) -> BoxFuture<'a, Result<(), DiscoveryError>> {
    Box::pin(async move {
        // Collect every error: if one seed consumes the token and then fails, later seeds only
        // report that the token is used.
        let mut refusals = Vec::new();
        for seed in &resolve_addresses(seeds).await {
            let why = match join::greet(seed, &ticket.secret).await {
                Ok(Greeting { is_member: true, .. }) => {
                    match join_via_seed(region, data_dir, seals, seed, ticket).await {
                        Err(DiscoveryError::Request(error)) => error.to_string(),
                        joined => return joined,
                    }
                }
                Ok(Greeting { name, .. }) => format!("{name} is no member itself"),
                Err(error) => error.to_string(),
            };
            refusals.push(format!("{seed}: {why}"));
        }
        if refusals.is_empty() {
            refusals.push("none was named".to_owned());
        }
        Err(DiscoveryError::NoSeedAccepted(refusals.join("; ")))
    })
}

async fn join_via_seed(
    region: &Region,
    data_dir: &Path,
    seals: &AutomaticSeals,
    seed: &str,
    ticket: &JoinCredential,
) -> Result<(), DiscoveryError> {
    let node_id = NodeId(u64::from_be_bytes(random::bytes().map_err(RegionError::from)?));
    let credentials = NodeKey::generate(node_id)?;
    let public_key = credentials.public_key().to_vec();
    let JoinCredential { secret, .. } = ticket;
    if !secret.is_token() {
        let applicant = JoiningNode { node_id, public_key, recipient_public_keys: Vec::new() };
        let admission = join::request_admission(seed, secret, applicant).await?;
        return init_member_data_dir(region, data_dir, seals, &credentials, admission);
    }
    let receiver = ReceiverKeys::generate().map_err(RegionError::from)?;
    let letter_keys = receiver.public_keys().to_vec();
    let applicant = JoiningNode { node_id, public_key, recipient_public_keys: letter_keys };
    let mut admission = join::request_admission(seed, secret, applicant).await?;
    if !token::matches_ca(ticket, &admission.ca_certificate) {
        return Err(DiscoveryError::OtherCluster);
    }
    let cluster = admission.cluster_identity.cluster;
    let root = receiver.decrypt(&root_key_aad(cluster, node_id), &admission.encrypted_root_key);
    let root = root.and_then(|root| RootKey::decode(&root));
    let root = root.map_err(|_| JoinRequestError::NoAnswer("its letter cannot be read".into()))?;
    // This node may be unable to open any seal of the cluster, so add this node's own seals.
    let own =
        seals.open_or_create(&admission.wrapped_root_keys, true).collect::<Result<Vec<_>, _>>();
    for seal in own.map_err(RegionError::from)? {
        if admission.wrapped_root_keys.iter().any(|known| seal.matches(known)) {
            continue;
        }
        let sealed = seal.wrap(&root, cluster).map_err(RegionError::from)?;
        join::add_seal(seed, secret, node_id, sealed.clone()).await?;
        admission.wrapped_root_keys.push(sealed);
    }
    init_member_data_dir(region, data_dir, seals, &credentials, admission)
}

fn init_member_data_dir(
    region: &Region,
    data_dir: &Path,
    seals: &AutomaticSeals,
    credentials: &NodeKey,
    admission: Admission,
) -> Result<(), DiscoveryError> {
    let node = credentials.node();
    if admission.region != *region {
        let (found, wanted) = (admission.region, region.clone());
        return Err(DiscoveryError::RegionMismatch { found, wanted });
    }
    let format = NodeMetadata {
        cluster_id: admission.cluster_identity.cluster,
        node_id: node,
        region: admission.region,
        wrapped_root_keys: admission.wrapped_root_keys,
        incarnation: admission.cluster_identity.incarnation,
    };
    // Fail now if the node has automatic seals but none unwraps the root key: it could not start.
    // A node without automatic seals can start, and waits for an operator to unseal it.
    if !seals.is_empty() {
        let (opened, failures) = seals.open_with_errors(&format.wrapped_root_keys);
        let root = seal::unseal(&opened, &format.wrapped_root_keys, format.cluster_id);
        root.map_err(|error| failures.into_iter().next().unwrap_or(error))
            .map_err(RegionError::from)?;
    }
    std::fs::create_dir_all(data_dir).map_err(RegionError::from)?;
    credentials.store(data_dir, &admission.certificate, &[&admission.ca_certificate])?;
    // A directory with metadata and no certificate would pass for a bootstrap that was interrupted.
    let synced = File::open(data_dir.join(IDENTITY_DIR)).and_then(|folder| folder.sync_all());
    synced.map_err(RegionError::from)?;
    // Write the node metadata last, because its presence means that the node has joined.
    let store = RocksStore::open(&data_dir.join(DATABASE_DIR)).map_err(RegionError::from)?;
    format.write(&store).map_err(RegionError::from)?;
    tracing::info!(%node, cluster = %format.cluster_id, "joined a cluster");
    Ok(())
}

/// A reply to a join request, issued in advance for a node that cannot send the request itself.
pub struct IssuedAdmission {
    pub node: NodeId,
    /// The private key of the new node, PKCS#8.
    pub private_key: Zeroizing<Vec<u8>>,
    /// The response that a join request would have returned.
    pub admission: Admission,
}

/// Like [`join`], but uses an admission that was issued in advance and contacts no seed.
pub fn join_with_admission(
    region: &Region,
    data_dir: &Path,
    seals: &AutomaticSeals,
    issued: IssuedAdmission,
) -> Result<(), DiscoveryError> {
    let credentials = NodeKey::load(issued.node, &issued.private_key)?;
    init_member_data_dir(region, data_dir, seals, &credentials, issued.admission)
}

/// Answers join protocol requests on a node that is not a member yet.
#[derive(Default)]
struct NonMemberJoinHandler {
    name: String,
    instance_id: u64,
    creation: CreationRequest,
    creation_despite_earlier_cluster: CreationRequest,
    earlier_cluster: OnceLock<EarlierCluster>,
}

#[tonic::async_trait]
impl JoinHandler for NonMemberJoinHandler {
    fn greeting(&self) -> Greeting {
        Greeting {
            name: self.name.clone(),
            is_member: false,
            instance_id: self.instance_id,
            setup: Vec::new(),
            earlier_cluster: self
                .earlier_cluster
                .get()
                .cloned()
                .unwrap_or(EarlierCluster::Searching),
        }
    }

    fn request_creation(&self, creation: Creation) {
        if creation == Creation::DespiteEarlierCluster {
            self.creation_despite_earlier_cluster.renew();
        }
        self.creation.renew();
    }

    fn token_secret(&self, _token: &[u8]) -> Option<JoinSecret> {
        None
    }

    async fn admit(&self, _: JoiningNode, _: Option<&[u8]>) -> Result<Admission, String> {
        Err("this node is no member itself".into())
    }

    async fn add_seal(&self, _: NodeId, _: &[u8], _: WrappedRootKey) -> Result<(), String> {
        Err("this node is no member itself".into())
    }

    async fn encrypt_root_key_for(&self, _: NodeId, _: &[u8], _: &[u8]) -> Result<Vec<u8>, String> {
        Err("this node is no member itself".into())
    }
}
