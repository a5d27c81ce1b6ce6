//! Starts a Region's node: opens or initialises the data directory and unwraps the root key.

use std::path::PathBuf;
use std::sync::Arc;

use futures::future::BoxFuture;
use keystead_crypto::keyring::{DomainKey, Keyring, RootKey};
use keystead_crypto::random;
use keystead_crypto::seal::{self, Seal, SealError, WrappedRootKey};
use keystead_raft::traits::{NoPeers, Store, Transport};
use keystead_raft::{
    DiskGuard, InitialiseError, MemStore, Member, MinFreeSpace, Node, NodeMetadata, NodeOptions,
    ReadConsistency, RocksStore, SnapshotStore, Timings,
};
use keystead_region::clock::{self, ServerClock};
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command};
use keystead_types::{ClusterId, Incarnation, NodeId, Region, UnixMillis};

use crate::diverged_state::DivergedStateFiles;

/// Where a Region keeps its data.
#[derive(Debug, Clone)]
pub enum DataLocation {
    Folder(PathBuf),
    /// In memory; lost when the process exits.
    Memory,
}

/// The subdirectory of the data directory that holds the store.
pub const DATABASE_DIR: &str = "db";
/// The subdirectory of the data directory that holds the snapshots.
pub const SNAPSHOTS_DIR: &str = "snapshots";

pub struct NodeSetup<'a> {
    pub region: &'a Region,
    pub location: &'a DataLocation,
    pub min_free: MinFreeSpace,
    /// The seals with which to unwrap the root key; one suffices. Each wraps a new cluster's key.
    pub seals: &'a [Seal],
    /// The root key wrapped by one of `seals`, if another member supplied it.
    pub received_wrapped_root_key: Option<WrappedRootKey>,
    /// The node's name and the address at which other members reach it.
    pub member: Member,
    pub transport: Arc<dyn Transport>,
    /// How fresh the state must be for a read.
    pub read_consistency: ReadConsistency,
    pub timings: Timings,
}

impl<'a> NodeSetup<'a> {
    pub fn single_node(region: &'a Region, place: &'a DataLocation, seals: &'a [Seal]) -> Self {
        let (member, transport) = (Member::default(), Arc::new(NoPeers));
        let (min_free, reads) = (MinFreeSpace::default(), ReadConsistency::default());
        Self {
            region,
            location: place,
            min_free,
            seals,
            received_wrapped_root_key: None,
            member,
            transport,
            read_consistency: reads,
            timings: Timings::default(),
        }
    }

    fn disk_guard(&self) -> DiskGuard {
        match self.location {
            DataLocation::Folder(folder) => DiskGuard::for_dir(folder, self.min_free),
            DataLocation::Memory => DiskGuard::disabled(),
        }
    }

    /// Opens an initialised Region.
    pub fn open(self) -> BoxFuture<'a, Result<RegionServer, RegionError>> {
        Box::pin(async move {
            if read_metadata(self.location)?.is_none() {
                return Err(RegionError::NotInitialised);
            }
            self.disk_guard().release_reserve_if_full();
            let store = open_store(self.location)?;
            let format = NodeMetadata::read(&*store)?.ok_or(RegionError::NotInitialised)?;
            start(self, store, format).await
        })
    }

    /// Opens a Region. An empty directory is first initialised as a new single-node cluster.
    pub fn open_or_initialise(self) -> BoxFuture<'a, Result<RegionServer, RegionError>> {
        Box::pin(async move {
            let store = open_store(self.location)?;
            let format = match NodeMetadata::read(&*store)? {
                Some(format) => format,
                None => create_metadata(self.region, self.seals, &*store)?,
            };
            let server = start(self, store, format.clone()).await?;
            // Only a new node or a leader initialises. Other members get the state from the leader.
            let alone = server.node().has_never_joined() || server.node().is_leader();
            if alone && !server.view().is_initialised() {
                initialise(&server, &format).await?;
            }
            Ok(server)
        })
    }
}

/// Reads the node's metadata: the cluster's identity and the wrapped root keys. Returns `None` if
/// the location belongs to no cluster.
///
/// # Errors
/// If the store cannot be read, for example because another process has it open.
pub fn read_metadata(place: &DataLocation) -> Result<Option<NodeMetadata>, RegionError> {
    // Check first, because opening the store would create the directory.
    if matches!(place, DataLocation::Folder(folder) if !folder.join(DATABASE_DIR).exists()) {
        return Ok(None);
    }
    Ok(NodeMetadata::read(&*open_store(place)?)?)
}

fn open_store(place: &DataLocation) -> Result<Arc<dyn Store>, RegionError> {
    Ok(match place {
        DataLocation::Folder(folder) => {
            std::fs::create_dir_all(folder)?;
            Arc::new(RocksStore::open(&folder.join(DATABASE_DIR))?)
        }
        DataLocation::Memory => Arc::new(MemStore::new()),
    })
}

/// Generates and stores the identity of a new cluster, with a new root key wrapped by each seal.
fn create_metadata(
    region: &Region,
    seals: &[Seal],
    store: &dyn Store,
) -> Result<NodeMetadata, RegionError> {
    if seals.is_empty() {
        return Err(SealError::NoSeal.into());
    }
    let cluster_id = ClusterId::from_random(random::bytes()?);
    let root = RootKey::generate()?;
    let format = NodeMetadata {
        cluster_id,
        node_id: NodeId(u64::from_be_bytes(random::bytes()?)),
        region: region.clone(),
        wrapped_root_keys: seals
            .iter()
            .map(|seal| seal.wrap(&root, cluster_id))
            .collect::<Result<_, _>>()?,
        incarnation: Incarnation::FIRST,
    };
    format.write(store)?;
    Ok(format)
}

async fn start(
    setup: NodeSetup<'_>,
    store: Arc<dyn Store>,
    format: NodeMetadata,
) -> Result<RegionServer, RegionError> {
    let disk = setup.disk_guard();
    let NodeSetup {
        region,
        location: place,
        seals,
        received_wrapped_root_key: received_root,
        member,
        transport,
        read_consistency: reads,
        timings,
        ..
    } = setup;
    if format.region != *region {
        let (found, wanted) = (format.region, region.clone());
        return Err(RegionError::RegionMismatch { found, wanted });
    }
    let roots: Vec<_> = format.wrapped_root_keys.iter().cloned().chain(received_root).collect();
    let root = seal::unseal(seals, &roots, format.cluster_id)?;
    let keyring = Arc::new(Keyring::new(&root)?.with_seals(seals)?);
    let snapshots = match place {
        DataLocation::Folder(folder) => {
            SnapshotStore::open_dir_unverified(&folder.join(SNAPSHOTS_DIR))?
        }
        DataLocation::Memory => SnapshotStore::in_memory(),
    };
    let mut options = NodeOptions::single_node(format, store, snapshots, keyring.clone());
    options.clock = Arc::new(ServerClock);
    (options.member, options.transport, options.read_consistency) = (member, transport, reads);
    options.timings = timings;
    options.disk_guard = disk;
    if let DataLocation::Folder(folder) = place {
        options.diverged_states =
            Some(Arc::new(DivergedStateFiles::new(folder.clone(), keyring.clone())));
    }
    apply_test_overrides(&mut options);
    let node = Node::start(options).await?;
    Ok(RegionServer::new(region.clone(), node, keyring))
}

/// Applies test settings from the environment: a lower cluster version imitates an older release,
/// and frequent snapshots imitate a node that has run for a long time.
fn apply_test_overrides(options: &mut NodeOptions) {
    if let Some(version) = keystead_test_hooks::max_cluster_version() {
        options.max_cluster_version = version;
    }
    if let Some(entries) = keystead_test_hooks::snapshot_threshold() {
        options.timings.snapshot_threshold = entries;
        options.timings.trailing_entries = entries * 2 / 5;
    }
}

/// Elects the first leader of a cluster and commits its first commands. This is idempotent: another
/// call completes an interrupted one and repeats no step.
async fn initialise(server: &RegionServer, format: &NodeMetadata) -> Result<(), RegionError> {
    match server.node().initialise().await {
        Ok(()) | Err(InitialiseError::AlreadyInitialised) => {}
        Err(error) => return Err(error.into()),
    }
    let domain_key = DomainKey::generate(1)?;
    let wrapped = server.keyring().wrap_domain_key(&domain_key)?;
    let sealed_roots = format.wrapped_root_keys.iter().cloned().map(Into::into);
    let UnixMillis(created_ms) = clock::now();
    server
        .propose_system_checked(command::Operation::Initialise(proto::Initialise {
            cluster_id: format.cluster_id.bytes().to_vec(),
            region: format.region.to_string(),
            sealed_roots: sealed_roots.collect(),
            domain_key: Some(proto::DomainKeyRecord { epoch: 1, wrapped, created_ms, index: 0 }),
        }))
        .await?;
    // Start recording key usage before any key exists, so that no use is missed.
    let uses = command::Operation::RecordKeyUses(proto::RecordKeyUses::default());
    server.propose_system_checked(uses).await
}
