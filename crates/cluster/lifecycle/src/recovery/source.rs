//! A surviving state, from a node's disk, a backup or an archive.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use futures::future::{BoxFuture, join_all};
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{self, Seal};
use keystead_raft::offline::{self, Doubts, KnownMember};
use keystead_raft::peer::join;
use keystead_raft::traits::Store;
use keystead_raft::{NodeMetadata, RocksStore, SnapshotStore};
use keystead_region::error::RegionError;
use keystead_region::materials::material_binding;
use keystead_state_machine::proto::{self, Command, command};
use keystead_state_machine::{Key, StoredKeys, View, apply};

use super::error::RecoveryError;
use crate::backup::{self, Backup};
use crate::boot::{DATABASE_DIR, SNAPSHOTS_DIR};

/// The surviving state of a cluster, with the keyring that decrypts it.
#[derive(Clone)]
pub struct RecoverySource {
    pub(super) view: View,
    pub(super) term: u64,
    pub(super) keyring: Arc<Keyring>,
    /// Whether the state is from a backup or an archive, and not from a member's disk.
    pub(super) is_restored: bool,
}

/// What the data directory of a node has.
pub struct StoppedNode {
    pub state: RecoverySource,
    pub doubts: Doubts,
    pub members: Vec<KnownMember>,
}

impl StoppedNode {
    /// # Errors
    /// See [`RecoveryError`]. One cause is that the node is still running.
    pub fn read(
        folder: &Path,
        format: &NodeMetadata,
        seals: &[Seal],
    ) -> Result<Self, RecoveryError> {
        let store = Arc::new(RocksStore::open(&folder.join(DATABASE_DIR))?);
        let snapshots = SnapshotStore::open_dir(&folder.join(SNAPSHOTS_DIR))?;
        Self::from_store(&(store as Arc<dyn Store>), snapshots, format, seals)
    }

    /// Like [`Self::read`], but works in memory and leaves the directory as it is.
    pub fn read_copy(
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
        let found = offline::read(format, store, snapshots, Arc::clone(&keyring));
        let found = found.map_err(RecoveryError::UnreadableState)?;
        store.close()?;
        if !found.view.is_initialised() {
            return Err(RecoveryError::NoState);
        }
        let state = RecoverySource::from_member(found.view, found.last_log_term, &keyring);
        Ok(Self { state, doubts: found.doubts, members: found.members })
    }
}

impl RecoverySource {
    /// Takes the state of a member. Here and below, `keyring` may have later root keys than the state.
    pub fn from_member(view: View, term: u64, keyring: &Keyring) -> Self {
        let keyring = keyring.copy_up_to_root_epoch(seal::newest_epoch(view.wrapped_root_keys()));
        Self { view, term, keyring: Arc::new(keyring), is_restored: false }
    }

    pub fn from_backup<R: Read>(
        backup: Backup<BufReader<R>>,
        seals: &[Seal],
    ) -> Result<Self, RecoveryError> {
        let (about, view, keyring) = backup.decrypt(seals)?;
        Ok(Self { view, term: about.term, keyring: Arc::new(keyring), is_restored: true })
    }

    pub fn from_backup_with<R: Read>(
        backup: Backup<BufReader<R>>,
        keyring: &Keyring,
    ) -> Result<Self, RecoveryError> {
        let (about, view) = backup.decrypt_with(keyring)?;
        Ok(Self { is_restored: true, ..Self::from_member(view, about.term, keyring) })
    }

    /// Opens a backup that has the root key of this state, without a seal.
    pub fn open_later_backup<R: Read>(
        &self,
        backup: Backup<BufReader<R>>,
    ) -> Result<View, RecoveryError> {
        Ok(Self::from_backup_with(backup, &self.keyring)?.view)
    }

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
        Ok(Self { is_restored: true, ..Self::from_member(view, term, keyring) })
    }

    pub fn view(&self) -> &View {
        &self.view
    }

    pub(crate) fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    pub fn to_backup(&self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        backup::write(&self.view, self.term, &self.keyring, &mut bytes)?;
        Ok(bytes)
    }

    /// Returns those of the addresses at which members of this cluster run.
    pub fn live_members<'a>(
        &'a self,
        addresses: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Vec<&'a str>> {
        Box::pin(async move {
            let cluster = self.view.cluster_id().zip(self.view.ca());
            // A cluster without a CA has never had a second member.
            let Some((cluster, authority)) = cluster else { return Vec::new() };
            let asked = addresses.iter().map(|address| async move {
                let asked = authority.trusted_cas().into_iter();
                let serves = asked.map(|one| join::is_member_at(address, cluster, one));
                join_all(serves).await.contains(&true).then_some(address.as_str())
            });
            join_all(asked).await.into_iter().flatten().collect()
        })
    }

    /// Returns the commands that add a key of `other` together with its stored keys.
    /// [`View::with_missing_stored_keys`] explains `expected`.
    pub fn salvage_commands(
        &self,
        expected: &mut StoredKeys,
        other: &Self,
        key: &Key,
    ) -> Result<Vec<proto::SalvageKey>, RecoveryError> {
        let command = self.salvage_command(other, key)?;
        Ok(self.view.with_missing_stored_keys(expected, &other.view, key.id, &command))
    }

    /// Returns the command that adds a key of `other`, with its material wrapped for this state.
    pub fn salvage_command(
        &self,
        other: &Self,
        key: &Key,
    ) -> Result<proto::SalvageKey, RecoveryError> {
        let mut key = key.clone();
        let id = key.id;
        for source in [self, other] {
            for domain_key in source.view.domain_keys() {
                let added = source.keyring.add_domain_key(domain_key.epoch, &domain_key.wrapped);
                added.map_err(|_| RecoveryError::Material(id))?;
            }
        }
        for material in key.materials.iter_mut().filter(|material| material.is_present()) {
            let binding = material_binding(key.account, id, material, key.spec, key.usage);
            let clear = other.keyring.unwrap_material(&binding, &material.wrapped);
            let clear = clear.map_err(|_| RecoveryError::Material(id))?;
            let wrapped = self.keyring.wrap_material(&binding, &clear);
            material.wrapped = wrapped.map_err(|_| RecoveryError::Material(id))?.into();
        }
        Ok(self.view.salvage_command(&other.view, &key))
    }
}
