//! From a data folder and a seal to a served Region: format, root key, node, first accounts.

use std::path::PathBuf;
use std::sync::Arc;

use futures::future::BoxFuture;
use keystead_crypto::keyring::{DomainKey, Keyring, RootKey};
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::random;
use keystead_crypto::seal::{self, Seal, SealError, SealedRoot};
use keystead_raft::seams::{NoPeers, Store, Transport};
use keystead_raft::{
    DiskGuard, Format, InitialiseError, MemStore, Member, MinFree, Node, NodeOptions, Reads,
    RocksStore, SnapshotStore,
};
use keystead_region::clock::{self, ServerClock};
use keystead_region::error::RegionError;
use keystead_region::region::{MaterialOf, RegionServer};
use keystead_state::proto::{self, command};
use keystead_types::{
    AccountId, AliasName, ClusterId, Incarnation, KeyId, KeyUsage, NodeId, Origin, Region,
    UnixMillis,
};

use crate::diverged::DivergedStates;

/// Where a Region keeps its data.
#[derive(Debug, Clone)]
pub enum Place {
    /// In a folder.
    Folder(PathBuf),
    /// In memory, gone with the process.
    Memory,
}

/// The store in a data folder.
pub const DATABASE: &str = "db";
/// The snapshots in a data folder.
pub const SNAPSHOTS: &str = "snapshots";

/// A key with a fixed id and material.
#[derive(Clone)]
pub struct NewKey {
    /// The account that owns it.
    pub account: AccountId,
    /// Its id.
    pub id: KeyId,
    /// Its material.
    pub material: Arc<KeyMaterial>,
    /// What it is for.
    pub usage: KeyUsage,
    /// What is said about it.
    pub description: String,
    /// The names that point at it.
    pub aliases: Vec<AliasName>,
}

/// What a node is started with.
pub struct Setup<'a> {
    /// The Region that it serves.
    pub region: &'a Region,
    /// Where it keeps its data.
    pub place: &'a Place,
    /// How much of its disk stays free.
    pub min_free: MinFree,
    /// What protects the root key: any one opens it, all of them wrap a new one.
    pub seals: &'a [Seal],
    /// The root key under one of them, where another member told it.
    pub told: Option<SealedRoot>,
    /// Its name, and where other members reach it.
    pub member: Member,
    /// How it reaches other members.
    pub transport: Arc<dyn Transport>,
    /// How fresh what a request sees must be.
    pub reads: Reads,
}

impl<'a> Setup<'a> {
    /// A node that is alone.
    pub fn alone(region: &'a Region, place: &'a Place, seals: &'a [Seal]) -> Self {
        let (member, transport) = (Member::default(), Arc::new(NoPeers));
        let (min_free, reads) = (MinFree::default(), Reads::default());
        Self { region, place, min_free, seals, told: None, member, transport, reads }
    }

    fn disk(&self) -> DiskGuard {
        match self.place {
            Place::Folder(folder) => DiskGuard::of_folder(folder, self.min_free),
            Place::Memory => DiskGuard::off(),
        }
    }

    /// Opens an initialised Region.
    ///
    /// # Errors
    /// See [`RegionError`].
    pub fn open(self) -> BoxFuture<'a, Result<RegionServer, RegionError>> {
        Box::pin(async move {
            if read_format(self.place)?.is_none() {
                return Err(RegionError::NotInitialised);
            }
            self.disk().make_room();
            let store = open_store(self.place)?;
            let format = Format::read(&*store)?.ok_or(RegionError::NotInitialised)?;
            start(self, store, format).await
        })
    }

    /// Opens a Region; an empty folder is made a new cluster of one node first.
    ///
    /// # Errors
    /// See [`RegionError`].
    pub fn open_or_initialise(self) -> BoxFuture<'a, Result<RegionServer, RegionError>> {
        Box::pin(async move {
            let store = open_store(self.place)?;
            let format = match Format::read(&*store)? {
                Some(format) => format,
                None => new_format(self.region, self.seals, &*store)?,
            };
            let server = start(self, store, format.clone()).await?;
            // A member of a cluster learns its state from the others.
            let alone = server.node().is_new() || server.node().leads();
            if alone && !server.view().is_initialised() {
                initialise(&server, &format).await?;
            }
            Ok(server)
        })
    }
}

/// Creates a key and its aliases, unless the key exists.
///
/// # Errors
/// [`RegionError`].
pub fn ensure_key(server: &RegionServer, new: NewKey) -> BoxFuture<'_, Result<(), RegionError>> {
    Box::pin(async move {
        let view = server.view();
        if view.key(&new.id).is_some() {
            return Ok(());
        }
        let (spec, usage) = (new.material.spec(), new.usage);
        let of =
            MaterialOf { account: new.account, id: new.id, spec, usage, origin: Origin::AwsKms };
        let material = server.wrap_material(&view, &of, &new.material)?;
        let key = Some(new.id.into());
        server
            .carry_out(command::Operation::CreateKey(proto::CreateKey {
                key: key.clone(),
                account: new.account.number(),
                spec: spec.code().into(),
                usage: usage.code().into(),
                origin: Origin::AwsKms.code().into(),
                description: new.description,
                material: Some(material),
                policy: keystead_policy::default_key_policy(new.account),
                tags: std::collections::BTreeMap::new(),
                policy_given: false,
                lockout_check: None,
                family: Vec::new(),
                stored: None,
            }))
            .await?;
        for name in new.aliases {
            let (account, name, target) = (new.account.number(), name.to_string(), key.clone());
            let alias = proto::CreateAlias { account, name, target };
            server.carry_out(command::Operation::CreateAlias(alias)).await?;
        }
        Ok(())
    })
}

/// What a place says about itself: whose it is, and which seals open it. `None` if it belongs to no
/// cluster.
///
/// # Errors
/// See [`RegionError`]; another process may use it.
pub fn read_format(place: &Place) -> Result<Option<Format>, RegionError> {
    // Opening a store would create the folder.
    if matches!(place, Place::Folder(folder) if !folder.join(DATABASE).exists()) {
        return Ok(None);
    }
    Ok(Format::read(&*open_store(place)?)?)
}

fn open_store(place: &Place) -> Result<Arc<dyn Store>, RegionError> {
    Ok(match place {
        Place::Folder(folder) => {
            std::fs::create_dir_all(folder)?;
            Arc::new(RocksStore::open(&folder.join(DATABASE))?)
        }
        Place::Memory => Arc::new(MemStore::new()),
    })
}

/// The identity of a new cluster, with a new root key under each seal, on disk.
fn new_format(region: &Region, seals: &[Seal], store: &dyn Store) -> Result<Format, RegionError> {
    if seals.is_empty() {
        return Err(SealError::None.into());
    }
    let cluster_id = ClusterId::from_random(random::bytes()?);
    let root = RootKey::generate()?;
    let format = Format {
        cluster_id,
        node_id: NodeId(u64::from_be_bytes(random::bytes()?)),
        region: region.clone(),
        sealed_roots: seals
            .iter()
            .map(|seal| seal.wrap(&root, cluster_id))
            .collect::<Result<_, _>>()?,
        incarnation: Incarnation::FIRST,
    };
    format.write(store)?;
    Ok(format)
}

async fn start(
    setup: Setup<'_>,
    store: Arc<dyn Store>,
    format: Format,
) -> Result<RegionServer, RegionError> {
    let disk = setup.disk();
    let Setup { region, place, seals, told, member, transport, reads, .. } = setup;
    if format.region != *region {
        let (found, wanted) = (format.region, region.clone());
        return Err(RegionError::OtherRegion { found, wanted });
    }
    let roots: Vec<_> = format.sealed_roots.iter().cloned().chain(told).collect();
    let root = seal::unseal(seals, &roots, format.cluster_id)?;
    let keyring = Arc::new(Keyring::new(&root)?.with_seals(seals)?);
    let snapshots = match place {
        Place::Folder(folder) => SnapshotStore::in_folder(&folder.join(SNAPSHOTS))?,
        Place::Memory => SnapshotStore::in_memory(),
    };
    let mut options = NodeOptions::alone(format, store, snapshots, keyring.clone());
    options.clock = Arc::new(ServerClock);
    (options.member, options.transport, options.reads) = (member, transport, reads);
    options.disk = disk;
    if let Place::Folder(folder) = place {
        options.archive = Some(Arc::new(DivergedStates::new(folder.clone(), keyring.clone())));
    }
    #[cfg(feature = "test-clock")]
    pretend(&mut options);
    let node = Node::start(options).await?;
    Ok(RegionServer::new(region.clone(), node, keyring))
}

/// What a test wants this node to be taken for: older software, by its cluster version, or one that has
/// run for long, by the entries after which it makes a snapshot.
#[cfg(feature = "test-clock")]
fn pretend(options: &mut NodeOptions) {
    let wanted = |name: &str| std::env::var(name).ok()?.parse::<u64>().ok();
    if let Some(version) = wanted("KEYSTEAD_TEST_UNDERSTANDS") {
        options.understands = u32::try_from(version).unwrap_or(u32::MAX);
    }
    if let Some(entries) = wanted("KEYSTEAD_TEST_SNAPSHOT_EVERY") {
        options.timings.snapshot_every = entries;
        options.timings.keep_entries = entries * 2 / 5;
    }
}

/// The first leader and the first command of a cluster. What was begun and not finished is
/// finished: each step is done once, however often this is called.
async fn initialise(server: &RegionServer, format: &Format) -> Result<(), RegionError> {
    match server.node().initialize().await {
        Ok(()) | Err(InitialiseError::AlreadyInitialised) => {}
        Err(error) => return Err(error.into()),
    }
    let domain_key = DomainKey::generate(1)?;
    let wrapped = server.keyring().wrap_domain_key(&domain_key)?;
    let sealed_roots = format.sealed_roots.iter().cloned().map(Into::into);
    let UnixMillis(created_ms) = clock::now();
    server
        .carry_out(command::Operation::Initialise(proto::Initialise {
            cluster_id: format.cluster_id.bytes().to_vec(),
            region: format.region.to_string(),
            sealed_roots: sealed_roots.collect(),
            domain_key: Some(proto::DomainKeyRecord { epoch: 1, wrapped, created_ms, index: 0 }),
        }))
        .await?;
    // Before there is a key to use, so that all uses of all keys are known.
    let uses = command::Operation::RecordKeyUses(proto::RecordKeyUses::default());
    server.carry_out(uses).await
}
