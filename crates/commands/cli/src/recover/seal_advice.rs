//! What is left to do about the seals after a recovery or a restore.

use std::path::PathBuf;

use keystead_config::Config;
use keystead_crypto::seal::{Seal, WrappedRootKey, file};
use keystead_lifecycle::seals::{ClearSealFile, advice_on_unused_seals};

/// Returns the steps in their order. `usable` are the seals of this node's configuration.
pub fn advice_after_recovery(
    config: &Config,
    roots_before: &[WrappedRootKey],
    usable: &[Seal],
) -> Vec<String> {
    advice(&config.seals.files, roots_before, usable)
}

fn advice(files: &[PathBuf], roots_before: &[WrappedRootKey], usable: &[Seal]) -> Vec<String> {
    let is_new = |seal: Seal| {
        usable.iter().any(|one| one.id() == seal.id())
            && !roots_before.iter().any(|root| seal.matches(root))
    };
    let mut steps = Vec::new();
    for path in files {
        if let Some(clear) = ClearSealFile::find(path) {
            steps.push(clear.advice());
        } else if file::open(path).is_ok_and(is_new) {
            steps.push(format!(
                "The seal file {} is new to this cluster, and in clear. Keep a copy apart from \
                 disks and backups. If a TPM is to protect it, follow docs/operate/tpm.md.",
                path.display()
            ));
        }
    }
    let is_used = |root: &WrappedRootKey| usable.iter().any(|seal| seal.matches(root));
    steps.extend(advice_on_unused_seals(roots_before, is_used));
    steps
}

#[cfg(test)]
mod tests {
    use keystead_crypto::keyring::RootKey;
    use keystead_crypto::seal::SealKind;
    use keystead_types::ClusterId;

    use super::*;

    #[test]
    fn a_restore_by_passphrase_names_the_lost_seal_and_the_file_in_clear() {
        let folder = tempfile::tempdir().unwrap();
        let files = [folder.path().join("seal.key")];
        let usable = [file::create(&files[0]).unwrap()];
        let root = RootKey::generate().unwrap();
        let wrap = |seal: &Seal| seal.wrap(&root, ClusterId::new([1; 16])).unwrap();
        let passphrase = Seal::generate(SealKind::Passphrase).unwrap();
        assert!(advice(&files, &[wrap(&usable[0]), wrap(&passphrase)], &usable).is_empty());

        let lost = Seal::generate(SealKind::File).unwrap();
        let roots = [wrap(&lost), wrap(&passphrase)];
        let [keep, remove] = &advice(&files, &roots, &usable)[..] else { panic!("two steps") };
        assert!(keep.contains("Keep a copy"), "{keep}");
        assert!(remove.contains(&format!("`keystead seal remove {}`", lost.id())), "{remove}");

        std::fs::write(folder.path().join("seal.cred"), "encrypted").unwrap();
        assert!(advice(&files, &roots, &usable)[0].contains("systemd-creds encrypt"));
    }
}
