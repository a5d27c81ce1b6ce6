use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use keystead_crypto::keyring::{Keyring, Purpose, RootKey};
use keystead_crypto::seal::{Seal, SealError, SealKind, WrappedRootKey, file};
use keystead_types::ClusterId;
use tempfile::TempDir;

use crate::damaged_copies;

fn cluster(byte: u8) -> ClusterId {
    ClusterId::new([byte; 16])
}

fn write_seal_file(folder: &TempDir, len: usize, mode: u32) -> PathBuf {
    let path = folder.path().join(format!("seal-{len}-{mode:o}"));
    fs::write(&path, vec![0x42; len]).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
    path
}

fn rejection_message(path: &Path) -> String {
    match file::open(path) {
        Err(error @ SealError::InvalidFile { .. }) => error.to_string(),
        other => panic!("{other:?}"),
    }
}

/// Whether two root keys are equal, judged by the keys derived from them.
fn root_keys_equal(one: &RootKey, two: &RootKey) -> bool {
    let [one, two] = [one, two].map(|root| Keyring::new(root).unwrap());
    let sealed = one.encrypt_value(Purpose::StateValue, b"", b"").unwrap();
    two.decrypt_value(Purpose::StateValue, b"", &sealed).is_ok()
}

#[test]
fn reopened_seal_file_unwraps_the_root_key() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("seal.key");
    let created = file::create(&path).unwrap();
    let metadata = fs::metadata(&path).unwrap();
    assert_eq!((metadata.len(), metadata.permissions().mode() & 0o7777), (32, 0o400));

    let root = RootKey::generate().unwrap();
    let sealed = created.wrap(&root, cluster(1)).unwrap();
    let opened = file::open(&path).unwrap();
    assert_eq!((opened.id(), opened.kind()), (created.id(), SealKind::File));
    assert!(root_keys_equal(&opened.unwrap(&sealed, cluster(1)).unwrap(), &root));
    assert!(!root_keys_equal(&RootKey::generate().unwrap(), &root));
}

#[test]
fn an_existing_file_is_never_overwritten() {
    let folder = TempDir::new().unwrap();
    let path = write_seal_file(&folder, 32, 0o400);
    assert!(matches!(file::create(&path), Err(SealError::File { .. })));
    assert_eq!(fs::read(&path).unwrap(), [0x42; 32]);
    let dangling = folder.path().join("link");
    symlink(folder.path().join("nowhere"), &dangling).unwrap();
    assert!(matches!(file::create(&dangling), Err(SealError::File { .. })));
}

#[test]
fn seal_file_must_have_mode_0400() {
    let folder = TempDir::new().unwrap();
    assert!(file::open(&write_seal_file(&folder, 32, 0o400)).is_ok());
    for mode in [0o600, 0o440, 0o404, 0o500, 0o644, 0o4400, 0o000] {
        // Only root can open an unreadable file and so reach the check of its mode.
        match file::open(&write_seal_file(&folder, 32, mode)) {
            Err(SealError::InvalidFile { problem, .. }) => {
                assert!(problem.contains(&format!("{mode:04o}")), "{problem}");
                assert!(problem.contains("chmod 0400"), "{problem}");
            }
            Err(SealError::File { .. }) if mode & 0o400 == 0 => {}
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn seal_file_must_be_a_regular_file_of_32_bytes() {
    let folder = TempDir::new().unwrap();
    for len in [0, 31, 33, 64] {
        assert!(
            rejection_message(&write_seal_file(&folder, len, 0o400))
                .contains(&format!("has {len} bytes"))
        );
    }
    assert!(rejection_message(folder.path()).contains("not a regular file"));
    let missing = file::open(&folder.path().join("missing"));
    assert!(matches!(missing, Err(SealError::File { .. })));
}

#[test]
fn permission_checks_apply_to_the_symlink_target() {
    let folder = TempDir::new().unwrap();
    for (mode, good) in [(0o400, true), (0o600, false)] {
        let link = folder.path().join(format!("link-{mode:o}"));
        symlink(write_seal_file(&folder, 32, mode), &link).unwrap();
        assert_eq!(file::open(&link).is_ok(), good);
    }
}

#[test]
fn wrong_seal_error_names_both_seals() {
    let [right, wrong] = [(); 2].map(|()| Seal::in_memory().unwrap());
    let sealed = right.wrap(&RootKey::generate().unwrap(), cluster(1)).unwrap();
    let error = wrong.unwrap(&sealed, cluster(1)).unwrap_err();
    assert!(matches!(error, SealError::WrongSeal { .. }));
    let text = error.to_string();
    assert!(text.contains(right.id()) && text.contains(wrong.id()), "{text}");
}

#[test]
fn sealed_root_that_is_corrupt_or_from_another_cluster_is_rejected() {
    let seal = Seal::in_memory().unwrap();
    let sealed = seal.wrap(&RootKey::generate().unwrap(), cluster(1)).unwrap();
    let refused = |sealed: &WrappedRootKey, cluster| {
        matches!(seal.unwrap(sealed, cluster).unwrap_err(), SealError::Damaged(_))
    };
    assert!(refused(&sealed, cluster(2)));
    for blob in damaged_copies(&sealed.ciphertext) {
        let mut changed = sealed.clone();
        changed.ciphertext = blob;
        assert!(refused(&changed, cluster(1)));
    }
    let mut renamed = sealed.clone();
    renamed.seal_id.push('0');
    assert!(refused(&renamed, cluster(1)));
}

#[test]
fn debug_shows_no_secret() {
    let folder = TempDir::new().unwrap();
    let shown = format!("{:?}", file::open(&write_seal_file(&folder, 32, 0o400)).unwrap());
    assert!(shown.contains("key: Key32(..)") && !shown.contains("66, 66"), "{shown}");
}

#[test]
fn new_seal_file_with_a_non_random_key_is_rejected() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("seal");
    let refused: [[u8; 32]; 4] = [
        [0; 32],
        std::array::from_fn(|at| u8::try_from(at).unwrap()),
        std::array::from_fn(|at| b"0123456789abcdef"[at % 16]),
        *b"correct horse battery staple 42\n",
    ];
    for key in refused {
        fs::write(&path, key).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o400)).unwrap();
        // `open` accepts a weak key, which may already protect a root key.
        assert!(file::open(&path).is_ok());
        let refusal = file::open_for_new_seal(&path).unwrap_err().to_string();
        assert!(refusal.contains("must be 32 random bytes"), "{refusal}");
        fs::remove_file(&path).unwrap();
    }
    for _ in 0..1000 {
        file::create(&path).unwrap();
        file::open_for_new_seal(&path).unwrap();
        fs::remove_file(&path).unwrap();
    }
}
