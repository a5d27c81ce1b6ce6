//! What an operator must do about the seals that a recovery or a restore leaves behind.

use std::path::{Path, PathBuf};

use keystead_crypto::seal::{SealKind, WrappedRootKey, file};

/// The package's seal file. The drop-in for the TPM hides it from the service, but not from a restore.
pub const PACKAGED_SEAL_FILE: &str = "/etc/keystead/seal.key";

/// A seal file in clear, on a node that keeps its seal encrypted for the TPM.
pub struct ClearSealFile {
    pub seal_id: String,
    path: PathBuf,
    credential: PathBuf,
}

impl ClearSealFile {
    /// Returns the seal file at `path`, if an encrypted credential of systemd lies beside it.
    pub fn find(path: &Path) -> Option<Self> {
        let credential = Some(path.with_extension("cred")).filter(|found| found.exists())?;
        let seal_id = file::open(path).ok()?.id().to_owned();
        Some(Self { seal_id, path: path.to_owned(), credential })
    }

    pub fn advice(&self) -> String {
        let path = self.path.display();
        let credential = self.credential.display();
        format!(
            "The seal file {path} is in clear, so this disk opens its data without the TPM. Before \
             you remove any seal, run `sudo systemd-creds encrypt --with-key=tpm2 --tpm2-pcrs=7 \
             --name=seal.key {path} {credential} && sudo systemctl restart keystead`, and then \
             `sudo cmp /run/credentials/keystead.service/seal.key {path} && sudo shred --remove \
             {path}`."
        )
    }
}

/// Returns advice for each automatic seal that this node does not use. Another member may use it.
pub fn advice_on_unused_seals(
    roots: &[WrappedRootKey],
    is_used: impl Fn(&WrappedRootKey) -> bool,
) -> Vec<String> {
    let is_manual = |id: &str| SealKind::from_seal_id(id).is_some_and(SealKind::is_manual);
    let unused = roots.iter().filter(|root| !is_manual(&root.seal_id) && !is_used(root));
    let advice = |root: &WrappedRootKey| {
        let id = &root.seal_id;
        format!(
            "Seal {id} still opens the root key, but this node does not use it. If `keystead seal \
             status` shows that no member does, it blocks the rotation of the root key: run \
             `keystead seal remove {id}`. If others may have that seal, then run `keystead root-key \
             rotate`."
        )
    };
    unused.map(advice).collect()
}
