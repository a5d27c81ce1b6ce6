//! Recovers a cluster from the disk of one node, or from a backup.
//!
//! ```text
//! disk of a node ─┐                                     ┌─► seals added, all sessions revoked
//!                 ├─► RecoverySource ─► new incarnation ┤
//! backup ─────────┘                                     └─► data directory of a one-node cluster
//! ```
//!
//! The recovered node gets a new id. Member certificates contain the incarnation, so nodes of
//! earlier incarnations are rejected when they connect.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::{BoxFuture, join_all};
use keystead_audit::Event;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{self, Seal, WrappedRootKey};
use keystead_crypto::{CryptoError, random};
use keystead_raft::peer::join;
use keystead_raft::traits::{Clock, Store};
use keystead_raft::{
    DiskVerdict, Member, NodeMetadata, NodeMetadataError, OpenError, RocksStore, RolledBack,
    SnapshotStore, offline,
};
use keystead_region::change_record::ChangeRecord;
use keystead_region::clock::{self, ServerClock};
use keystead_region::error::RegionError;
use keystead_state::proto::{self, Command, command, outcome};
use keystead_state::{UnknownCommand, View, apply, required_version};
use keystead_types::{Incarnation, NodeId, Region, UnixMillis};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use crate::backup::{Backup, BackupError};
use crate::boot::{DATABASE_DIR, SNAPSHOTS_DIR};
use crate::diverged_state;

/// The prefix of a directory name. Recovery builds the new store in that directory and then swaps
/// the two stores, so the directory ends up with the old store.
const OLD_DATA_DIR_PREFIX: &str = "before-recovery";

#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The node's surviving data cannot be read.
    #[error(transparent)]
    UnreadableData(#[from] RegionError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error("this node has no state of its cluster: there is nothing to recover from")]
    NoState,
    #[error("{0} already belongs to a cluster; nothing was changed")]
    DataDirInUse(PathBuf),
    #[error("cannot write to the data directory: {0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Store(#[from] OpenError),
    /// The node's metadata could not be written to the store.
    #[error(transparent)]
    Metadata(#[from] NodeMetadataError),
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    /// The log contains a command that this release does not know.
    #[error(transparent)]
    UnknownCommand(#[from] UnknownCommand),
    #[error("cannot start a new incarnation: {0}")]
    Rejected(proto::Reason),
}

/// The surviving state of a cluster, with the keyring that decrypts it.
pub struct RecoverySource {
    view: View,
    /// The last log index that the node knew to be committed.
    committed_index: u64,
    term: u64,
    keyring: Arc<Keyring>,
    /// The known addresses of the other members.
    other_member_addresses: Vec<String>,
    doubts: offline::Doubts,
    /// Whether the state is from a backup or an archive, and not from a member's disk.
    is_restored: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveredNode {
    /// The id of the cluster's only node.
    pub node: NodeId,
    pub incarnation: Incarnation,
    /// The directory that keeps the data from before the recovery, if there was any.
    pub old_data_dir: Option<PathBuf>,
    /// What the operator must do, because a step after the swap of the stores has failed.
    pub left_to_do: Option<String>,
}

impl RecoverySource {
    /// Reads the state from the data directory of a stopped node.
    ///
    /// # Errors
    /// See [`RecoveryError`]. One cause is that the node is still running.
    pub fn from_data_dir(
        folder: &Path,
        format: &NodeMetadata,
        seals: &[Seal],
    ) -> Result<Self, RecoveryError> {
        let store = Arc::new(RocksStore::open(&folder.join(DATABASE_DIR))?);
        let snapshots = SnapshotStore::open_dir(&folder.join(SNAPSHOTS_DIR))?;
        Self::from_store(&(store as Arc<dyn Store>), snapshots, format, seals)
    }

    /// Like [`Self::from_data_dir`], but works in memory and leaves the directory as it is.
    pub fn from_copy_of_data_dir(
        folder: &Path,
        format: &NodeMetadata,
        seals: &[Seal],
    ) -> Result<Self, RecoveryError> {
        let store = Arc::new(RocksStore::open_read_only(&folder.join(DATABASE_DIR))?.to_memory()?);
        let snapshots = SnapshotStore::read_dir(&folder.join(SNAPSHOTS_DIR))?;
        Self::from_store(&(store as Arc<dyn Store>), snapshots, format, seals)
    }

    fn from_store(
        store: &Arc<dyn Store>,
        snapshots: SnapshotStore,
        format: &NodeMetadata,
        seals: &[Seal],
    ) -> Result<Self, RecoveryError> {
        let root = seal::unseal(seals, &format.wrapped_root_keys, format.cluster_id);
        let root = root.map_err(RegionError::from)?;
        let keyring = Arc::new(Keyring::new(&root)?.with_seals(seals)?);
        let found = offline::read(format, store, snapshots, Arc::clone(&keyring))?;
        store.close()?;
        if !found.view.is_initialised() {
            return Err(RecoveryError::NoState);
        }
        let (view, committed_index, term, others) = (
            found.view,
            found.known_committed_index,
            found.last_log_term,
            found.other_member_addresses,
        );
        Ok(Self {
            view,
            committed_index,
            term,
            keyring,
            other_member_addresses: others,
            doubts: found.doubts,
            is_restored: false,
        })
    }

    pub fn from_backup<R: Read>(
        backup: Backup<io::BufReader<R>>,
        seals: &[Seal],
    ) -> Result<Self, RecoveryError> {
        let (about, view, keyring) = backup.decrypt(seals)?;
        let (committed_index, term) = (about.index, about.term);
        Ok(Self {
            view,
            committed_index,
            term,
            keyring: Arc::new(keyring),
            other_member_addresses: Vec::new(),
            doubts: offline::Doubts::default(),
            is_restored: true,
        })
    }

    /// Takes a state that an archive has given. `keyring` may have later root keys than that state.
    pub fn from_archive(
        mut view: View,
        term: u64,
        keyring: &Keyring,
    ) -> Result<Self, RecoveryError> {
        let index = view.applied_index();
        // Key material may have served, although its confirmation did not reach the archive.
        if view.strict_archive().waits_for(index) {
            let confirm =
                command::Operation::ConfirmArchived(proto::ConfirmArchived { through: index });
            apply(&mut view, index, &Command { operation: Some(confirm), ..Command::default() })?;
        }
        let keyring = keyring.copy_up_to_root_epoch(seal::newest_epoch(view.wrapped_root_keys()));
        Ok(Self {
            view,
            committed_index: index,
            term,
            keyring: Arc::new(keyring),
            other_member_addresses: Vec::new(),
            doubts: offline::Doubts::default(),
            is_restored: true,
        })
    }

    pub fn view(&self) -> &View {
        &self.view
    }

    pub(crate) fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// Returns the addresses at which members of the old cluster still run. Tries `seeds` and the
    /// addresses stored on disk. Recovering while members run would create two diverging clusters.
    pub fn live_members<'a>(&'a self, seeds: &'a [String]) -> BoxFuture<'a, Vec<&'a str>> {
        Box::pin(async move {
            let cluster = self.view.cluster_id().zip(self.view.ca());
            // A cluster without a CA has never had a second member.
            let Some((cluster, authority)) = cluster else { return Vec::new() };
            let addresses: BTreeSet<&str> =
                seeds.iter().chain(&self.other_member_addresses).map(String::as_str).collect();
            let asked = addresses.into_iter().map(|address| async move {
                let asked = authority.trusted_cas().into_iter();
                let serves = asked.map(|one| join::is_member_at(address, cluster, one));
                join_all(serves).await.contains(&true).then_some(address)
            });
            join_all(asked).await.into_iter().flatten().collect()
        })
    }

    /// Says what the node had recorded against its own state.
    pub fn doubt(&self) -> Option<String> {
        let offline::Doubts { verdict, diverged_at, .. } = &self.doubts;
        Some(match (verdict, diverged_at) {
            (Some(DiskVerdict::RolledBack(RolledBack { acknowledged, present })), _) => format!(
                "the disk of this node was rolled back from log entry {acknowledged} to {present}"
            ),
            (Some(DiskVerdict::Forked(fork)), _) if fork.is_archive => format!(
                "the archive in {} has changes that this node lacks, and `keystead backup restore` \
                 brings them back",
                fork.witness
            ),
            (Some(DiskVerdict::Forked(_)), _) => "the members have different histories, and the \
            other one may have keys and revocations that this node lacks"
                .to_owned(),
            (None, Some(index)) => {
                format!(
                    "the state of this node differs from the majority's since log entry {index}"
                )
            }
            (None, None) => return None,
        })
    }

    pub fn committed_index(&self) -> u64 {
        self.committed_index
    }

    /// Formats a data directory for the only node of the recovered cluster, and adds `seals` to the
    /// cluster's seals. The cluster's earlier data in that directory is moved aside. From cluster
    /// version 10 on, `event` becomes the audit record of the recovery.
    ///
    /// # Errors
    /// See [`RecoveryError`]. An error leaves `folder` unchanged.
    pub fn recover_into(
        mut self,
        folder: &Path,
        member: Member,
        seals: &[Seal],
        event: Option<Event>,
    ) -> Result<RecoveredNode, RecoveryError> {
        let incarnation = Incarnation(u64::from_be_bytes(random::bytes()?).max(1));
        let node_id = NodeId(u64::from_be_bytes(random::bytes()?));
        let audit = event.map(|event| ChangeRecord::new(event).to_command_audit(node_id));
        self.begin_incarnation(incarnation, seals, audit)?;
        let Self { view, term, keyring, .. } = self;
        let initialised = "invariant: only an initialised state is left";
        let format = NodeMetadata {
            cluster_id: view.cluster_id().expect(initialised),
            node_id,
            region: Region::clone(view.region().expect(initialised)),
            wrapped_root_keys: view.wrapped_root_keys().to_vec(),
            incarnation,
        };
        let aside = folder.join(format!("{OLD_DATA_DIR_PREFIX}-{incarnation}"));
        let draft = aside.join(DATABASE_DIR);
        let made = fs::create_dir_all(&draft).map_err(RecoveryError::from).and_then(|()| {
            let store = RocksStore::open(&draft)?;
            offline::write(&format, member, &store, keyring, (&view, term + 1))?;
            store.close()?;
            drop(store);
            Ok(swap_stores(&draft, &folder.join(DATABASE_DIR))?)
        });
        if let Err(error) = made {
            // `aside` contains only the incomplete new store, so it is safe to remove.
            if let Err(error) = fs::remove_dir_all(&aside) {
                tracing::warn!(%error, path = %aside.display(), "what was begun stays behind");
            }
            return Err(error);
        }
        let (old_data_dir, left_to_do) = match move_snapshots_aside(folder, &aside) {
            Ok(old_data_dir) => (old_data_dir, None),
            Err(error) => {
                let advice = format!(
                    "The recovery has taken effect, but its last step failed: {error}. Move what is \
                     in {} into {}, and run `sync`.",
                    folder.join(SNAPSHOTS_DIR).display(),
                    aside.display()
                );
                (Some(aside), Some(advice))
            }
        };
        Ok(RecoveredNode { node: format.node_id, incarnation, old_data_dir, left_to_do })
    }

    fn begin_incarnation(
        &mut self,
        incarnation: Incarnation,
        seals: &[Seal],
        audit: Option<proto::CommandAudit>,
    ) -> Result<(), RecoveryError> {
        let cluster = self.view.cluster_id().ok_or(RecoveryError::NoState)?;
        let known =
            |seal: &&Seal| !self.view.wrapped_root_keys().iter().any(|root| seal.matches(root));
        let added =
            seals.iter().filter(known).map(|seal| self.keyring.wrap_root_key(seal, cluster));
        let added = added.collect::<Result<Vec<WrappedRootKey>, _>>()?;
        let begin = proto::BeginIncarnation {
            incarnation: incarnation.0,
            backup_time_ms: if self.is_restored { self.view.clock().0 } else { 0 },
            add_seals: added.into_iter().map(Into::into).collect(),
        };
        apply_new_incarnation(&mut self.view, begin, clock::now(), audit)
    }
}

/// Applies the first command of an incarnation to a surviving state.
pub fn apply_new_incarnation(
    view: &mut View,
    begin: proto::BeginIncarnation,
    now: UnixMillis,
    audit: Option<proto::CommandAudit>,
) -> Result<(), RecoveryError> {
    let operation = command::Operation::BeginIncarnation(begin);
    let command = Command {
        principal: "system".into(),
        time_ms: now.0,
        set_back_ms: view.clock_set_back_ms(),
        // No member has seen the time pass since the state was stored.
        leap_ms: if ServerClock.test_offset_ms() == 0 { u64::MAX } else { 0 },
        audit,
        authorised_at: u64::MAX,
        version: required_version(&operation),
        operation: Some(operation),
        ..Command::default()
    };
    let index = view.applied_index() + 1;
    match apply(view, index, &command)?.outcome.result {
        Some(outcome::Result::Rejected(no)) => Err(RecoveryError::Rejected(no.reason())),
        _ => Ok(()),
    }
}

/// Reads who a stopped node is and what it has recorded against its own state, and changes nothing.
/// Returns `None` if the directory belongs to no cluster.
pub fn inspect(folder: &Path) -> Result<Option<(NodeMetadata, offline::Doubts)>, RecoveryError> {
    let database = folder.join(DATABASE_DIR);
    if !database.try_exists()? {
        return Ok(None);
    }
    let store: Arc<dyn Store> = Arc::new(RocksStore::open_read_only(&database)?);
    let Some(node) = NodeMetadata::read(&*store)? else { return Ok(None) };
    Ok(Some((node, offline::Doubts::read(&store)?)))
}

/// Lists the old data in `folder` that was set aside by a recovery or by a divergence repair.
pub fn leftover_data(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name();
        if [OLD_DATA_DIR_PREFIX, diverged_state::FILE_PREFIX]
            .iter()
            .any(|start| name.to_string_lossy().starts_with(start))
        {
            found.push(entry.path());
        }
    }
    Ok(found)
}

/// Swaps the new store with the old one, if that exists. The swap is atomic, so the data directory
/// always has a store.
fn swap_stores(draft: &Path, database: &Path) -> io::Result<()> {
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

/// Moves the old snapshots into `aside`, next to the old store. A crash before this is harmless: a
/// node ignores snapshots that end before its log begins. Returns `aside` unless it is empty.
fn move_snapshots_aside(folder: &Path, aside: &Path) -> io::Result<Option<PathBuf>> {
    let snapshots = folder.join(SNAPSHOTS_DIR);
    if snapshots.exists() {
        fs::rename(&snapshots, aside.join(SNAPSHOTS_DIR))?;
    }
    File::open(folder)?.sync_all()?;
    if fs::read_dir(aside)?.next().is_some() {
        return Ok(Some(aside.to_owned()));
    }
    fs::remove_dir(aside)?;
    Ok(None)
}
