//! A cluster that goes on from what is left of it: the disk of one node, or a backup.
//!
//! ```text
//! disk of a node ─┐                              ┌─► new root-key seals, all sessions ended
//!                 ├─► Remains ─► new incarnation ┤
//! backup ─────────┘                              └─► the data folder of its one node
//! ```
//!
//! The node has another id, and its incarnation is in the certificates of members, so that nodes of
//! earlier ones are refused wherever they knock.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::{BoxFuture, join_all};
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{self, Seal, SealedRoot};
use keystead_crypto::{CryptoError, random};
use keystead_raft::peer::join;
use keystead_raft::seams::Store;
use keystead_raft::{Format, FormatError, Member, OpenError, RocksStore, SnapshotStore, at_rest};
use keystead_region::clock;
use keystead_region::error::RegionError;
use keystead_state::proto::{self, Command, command, outcome};
use keystead_state::{UnknownCommand, View, apply, least_version};
use keystead_types::{Incarnation, NodeId, Region, UnixMillis};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use crate::backup::{Backup, BackupError};
use crate::boot::{DATABASE, SNAPSHOTS};
use crate::diverged;

/// Where the new store is made, and where it leaves the one in whose place it comes.
const FORMER: &str = "before-recovery";

/// Why a cluster does not go on.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// What is left cannot be read.
    #[error(transparent)]
    Boot(#[from] RegionError),
    /// The backup cannot be read.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// There is no state: the node never learnt it.
    #[error("this node has no state of its cluster: there is nothing to recover from")]
    Empty,
    /// The folder belongs to a cluster.
    #[error("{0} already belongs to a cluster; nothing was changed")]
    InUse(PathBuf),
    /// The disk failed.
    #[error("cannot write to the data directory: {0}")]
    Io(#[from] io::Error),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] OpenError),
    /// The store could not be made that of a node.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The machinery failed.
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    /// This release does not know a command that the log has.
    #[error(transparent)]
    Unknown(#[from] UnknownCommand),
    /// The state refused.
    #[error("cannot start a new incarnation: {0}")]
    Rejected(proto::Reason),
}

/// What is left of a cluster, and the keys to it.
pub struct Remains {
    view: View,
    /// The last log entry of which the node knew that it was committed.
    certain: u64,
    term: u64,
    keyring: Arc<Keyring>,
    /// Where the other members were reached, as far as it is known.
    others: Vec<String>,
}

/// A cluster that went on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revived {
    /// The node that it has now.
    pub node: NodeId,
    /// Which life of it this is.
    pub incarnation: Incarnation,
    /// Where the data before it is kept, if there was any.
    pub former: Option<PathBuf>,
}

impl Remains {
    /// What the disk of a node holds that does not run.
    ///
    /// # Errors
    /// See [`RecoveryError`]; the node may run.
    pub fn of_folder(
        folder: &Path,
        format: &Format,
        seals: &[Seal],
    ) -> Result<Self, RecoveryError> {
        let root = seal::unseal(seals, &format.sealed_roots, format.cluster_id);
        let root = root.map_err(RegionError::from)?;
        let store: Arc<dyn Store> = Arc::new(RocksStore::open(&folder.join(DATABASE))?);
        let snapshots = SnapshotStore::in_folder(&folder.join(SNAPSHOTS))?;
        let keyring = Arc::new(Keyring::new(&root)?.with_seals(seals)?);
        let found = at_rest::read(format, &store, snapshots, Arc::clone(&keyring))?;
        store.close()?;
        if !found.view.is_initialised() {
            return Err(RecoveryError::Empty);
        }
        let (view, certain, term, others) = (found.view, found.applied, found.term, found.others);
        Ok(Self { view, certain, term, keyring, others })
    }

    /// What a backup holds.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub fn of_backup<R: Read>(
        backup: Backup<io::BufReader<R>>,
        seals: &[Seal],
    ) -> Result<Self, RecoveryError> {
        let (about, view, keyring) = backup.read(seals)?;
        let (certain, term) = (about.index, about.term);
        Ok(Self { view, certain, term, keyring: Arc::new(keyring), others: Vec::new() })
    }

    /// The state.
    pub fn view(&self) -> &View {
        &self.view
    }

    /// Where members of the cluster still serve, of these addresses and of those at which the disk knows
    /// members. Two clusters that go on from one state contradict each other.
    pub fn living<'a>(&'a self, seeds: &'a [String]) -> BoxFuture<'a, Vec<&'a str>> {
        Box::pin(async move {
            let cluster = self.view.cluster_id().zip(self.view.authority());
            // Without an authority it has never had a second member.
            let Some((cluster, authority)) = cluster else { return Vec::new() };
            let addresses: BTreeSet<&str> =
                seeds.iter().chain(&self.others).map(String::as_str).collect();
            let asked = addresses.into_iter().map(|address| async move {
                let asked = authority.trusted().into_iter();
                let serves = asked.map(|one| join::serves_member(address, cluster, one));
                join_all(serves).await.contains(&true).then_some(address)
            });
            join_all(asked).await.into_iter().flatten().collect()
        })
    }

    /// The last log entry of which it is known that it was committed.
    pub fn certain(&self) -> u64 {
        self.certain
    }

    /// Makes a data folder that of a node with which the cluster goes on. These seals open it, too.
    /// What the folder held of the cluster is kept beside it.
    ///
    /// # Errors
    /// See [`RecoveryError`]; the folder is then as it was.
    pub fn revive(
        mut self,
        folder: &Path,
        member: Member,
        seals: &[Seal],
    ) -> Result<Revived, RecoveryError> {
        let incarnation = Incarnation(u64::from_be_bytes(random::bytes()?).max(1));
        self.begin(incarnation, seals)?;
        let Self { view, term, keyring, .. } = self;
        let initialised = "invariant: only an initialised state is left";
        let format = Format {
            cluster_id: view.cluster_id().expect(initialised),
            node_id: NodeId(u64::from_be_bytes(random::bytes()?)),
            region: Region::clone(view.region().expect(initialised)),
            sealed_roots: view.sealed_roots().to_vec(),
            incarnation,
        };
        let aside = folder.join(format!("{FORMER}-{incarnation}"));
        let draft = aside.join(DATABASE);
        let made = fs::create_dir_all(&draft).map_err(RecoveryError::from).and_then(|()| {
            let store = RocksStore::open(&draft)?;
            at_rest::write(&format, member, &store, keyring, (&view, term + 1))?;
            store.close()?;
            drop(store);
            Ok(exchange(&draft, &folder.join(DATABASE))?)
        });
        if let Err(error) = made {
            // So far there is nothing in it but the draft.
            if let Err(error) = fs::remove_dir_all(&aside) {
                tracing::warn!(%error, path = %aside.display(), "what was begun stays behind");
            }
            return Err(error);
        }
        let former = set_aside(folder, &aside)?;
        Ok(Revived { node: format.node_id, incarnation, former })
    }

    /// Applies the command with which the new life begins.
    fn begin(&mut self, incarnation: Incarnation, seals: &[Seal]) -> Result<(), RecoveryError> {
        let cluster = self.view.cluster_id().ok_or(RecoveryError::Empty)?;
        let known = |seal: &&Seal| !self.view.sealed_roots().iter().any(|root| seal.made(root));
        let added = seals.iter().filter(known).map(|seal| self.keyring.seal_root(seal, cluster));
        let added = added.collect::<Result<Vec<SealedRoot>, _>>()?;
        let operation = command::Operation::BeginIncarnation(proto::BeginIncarnation {
            incarnation: incarnation.0,
            add_seals: added.into_iter().map(Into::into).collect(),
        });
        let UnixMillis(time_ms) = clock::now();
        let command = Command {
            principal: "system".into(),
            time_ms,
            authorised_at: u64::MAX,
            version: least_version(&operation),
            operation: Some(operation),
            ..Command::default()
        };
        let index = self.view.applied() + 1;
        match apply(&mut self.view, index, &command)?.outcome.result {
            Some(outcome::Result::Rejected(no)) => Err(RecoveryError::Rejected(no.reason())),
            _ => Ok(()),
        }
    }
}

/// The data from before recoveries and repairs that a data folder still has.
pub fn former_data(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name();
        if [FORMER, diverged::PREFIX].iter().any(|start| name.to_string_lossy().starts_with(start))
        {
            found.push(entry.path());
        }
    }
    Ok(found)
}

/// Puts the new store in the place of the old one, if there is one, which then lies where the new one was
/// made. In one step: there is no moment at which the folder belongs to nobody.
fn exchange(draft: &Path, database: &Path) -> io::Result<()> {
    if !database.exists() {
        return fs::rename(draft, database);
    }
    renameat_with(CWD, draft, CWD, database, RenameFlags::EXCHANGE).map_err(|error| match error {
        Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP => io::Error::other(
            "its file system cannot exchange two folders in one step: copy the data directory to one \
            that can, such as ext4 or XFS, and recover there",
        ),
        error => error.into(),
    })
}

/// Puts the old snapshots beside the old store. Until then the new node passes them over, for they end
/// before its log begins. Gives the folder aside if there is anything in it.
fn set_aside(folder: &Path, aside: &Path) -> io::Result<Option<PathBuf>> {
    let snapshots = folder.join(SNAPSHOTS);
    if snapshots.exists() {
        fs::rename(&snapshots, aside.join(SNAPSHOTS))?;
    }
    File::open(folder)?.sync_all()?;
    if fs::read_dir(aside)?.next().is_some() {
        return Ok(Some(aside.to_owned()));
    }
    fs::remove_dir(aside)?;
    Ok(None)
}
