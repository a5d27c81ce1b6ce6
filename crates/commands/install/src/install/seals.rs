//! Compares the seal file and the passphrase of a folder with the seals of a node's data.

use std::path::Path;

use anyhow::{Context, Result, bail};
use keystead_crypto::seal::{SealKind, WrappedRootKey, passphrase};
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_raft::{NodeMetadata, RocksStore};
use serde::{Deserialize, Serialize};

use crate::prepared::machine_folder::{MachineFolder, Role};

const STALE_SEAL_FILE: &str = "warning: the kit's seal file does not open this cluster's data; only \
    its passphrase does. Write a new kit with --seal-file FILE. With this kit, a restore needs \
    --replace seal-file.";
const STALE_PASSPHRASE: &str = "warning: the kit's passphrase does not open this cluster's data; only \
    its seal file does. Write a new kit with --replace passphrase, and enter the cluster's passphrase.";

/// A wrapped root key on its way from the child process that has read it.
#[derive(Serialize, Deserialize)]
pub struct StoredRoot(#[serde(with = "RootFields")] pub WrappedRootKey);

#[derive(Serialize, Deserialize)]
#[serde(remote = "WrappedRootKey")]
struct RootFields {
    seal_id: String,
    parameters: Vec<u8>,
    check_value: Vec<u8>,
    ciphertext: Vec<u8>,
}

/// This needs no seal and takes no lock, so the node may be running.
pub fn read(data_dir: &Path) -> Result<Vec<StoredRoot>> {
    let store = RocksStore::open_read_only(&data_dir.join(DATABASE_DIR))?;
    let metadata = NodeMetadata::read(&store)?.context("the node has not joined a cluster")?;
    Ok(metadata.wrapped_root_keys.into_iter().map(StoredRoot).collect())
}

/// Returns what to tell the user. Fails if the folder's kit could not restore this data.
pub fn compare(folder: &MachineFolder, roots: &[WrappedRootKey]) -> Result<&'static str> {
    let passphrase_opens = roots
        .iter()
        .filter(|root| SealKind::from_seal_id(&root.seal_id) == Some(SealKind::Passphrase))
        .any(|root| passphrase::open(&folder.passphrase, root).is_ok());
    Ok(match (folder.secrets.seal.opens(roots), passphrase_opens) {
        (true, true) if matches!(folder.secrets.role, Role::Drill { .. }) => {
            "The kit's seal file and its passphrase both open the backup."
        }
        (true, true) => "The kit's seal file and its passphrase both open this cluster's data.",
        (true, false) => STALE_PASSPHRASE,
        (false, true) => STALE_SEAL_FILE,
        (false, false) => bail!(
            "neither the seal file nor the passphrase of this folder opens this cluster's data, so \
             its kit could restore nothing. Keep your earlier kits. Write a new kit with the \
             cluster's seal file (--seal-file FILE) or its passphrase (--replace passphrase), or \
             add the kit's passphrase to the cluster with `keystead seal add --passphrase`. If \
             you have given the cluster other seals on purpose, add --skip-seal-check"
        ),
    })
}
