//! The file seal. Its key is stored in a 32-byte file that only the owner can read.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use super::{Seal, SealError, SealKind};
use crate::secret::Key32;

const KEY_LEN: u64 = 32;
const MODE: u32 = 0o400;
/// systemd 254 and later keep a credential owned by root, and let the service read it by an ACL. The
/// mask of that ACL shows as the group's permission.
const CREDENTIAL_MODE: u32 = 0o440;

/// Creates a seal file, which must not exist yet, and returns its seal once the file is on disk.
pub fn create(path: &Path) -> Result<Seal, SealError> {
    let seal = Seal::new(SealKind::File, Vec::new(), Key32::generate()?)?;
    write_new(path, seal.key.expose())
        .map_err(|cause| SealError::File { path: path.to_owned(), cause })?;
    Ok(seal)
}

/// Opens a seal file: 32 bytes, mode exactly 0400, owned by this process's user or by root.
/// Symbolic links are followed, and the rules apply to their target. A credential that systemd gives
/// this process may also have the mode 0440.
pub fn open(path: &Path) -> Result<Seal, SealError> {
    let failed = |cause| SealError::File { path: path.to_owned(), cause };
    let mut options = OpenOptions::new();
    // Startup must not hang if the path is a named pipe.
    options.read(true).custom_flags(rustix::fs::OFlags::NONBLOCK.bits().cast_signed());
    let mut file = options.open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if let Some(problem) = metadata_problem(path, &metadata) {
        return Err(SealError::InvalidFile { path: path.to_owned(), problem });
    }
    let key = Key32::fill_with(|key| file.read_exact(key).map_err(failed))?;
    Ok(Seal::new(SealKind::File, Vec::new(), key)?)
}

/// Returns the seal that a copy of this file would be. The copy gets its own owner and mode.
pub fn open_source(path: &Path) -> Option<Seal> {
    fs::metadata(path).ok().filter(|file| file.is_file() && file.len() == KEY_LEN)?;
    let failed = |cause| SealError::File { path: path.to_owned(), cause };
    let mut file = File::open(path).ok()?;
    let key = Key32::fill_with(|key| file.read_exact(key).map_err(failed)).ok()?;
    Seal::new(SealKind::File, Vec::new(), key).ok()
}

/// Like [`open`], for a file that is about to be used as a seal for the first time. Also rejects a
/// key that does not look random, because a file of zeros or text would give no protection.
pub fn open_for_new_seal(path: &Path) -> Result<Seal, SealError> {
    let seal = open(path)?;
    if looks_random(seal.key.expose()) {
        return Ok(seal);
    }
    let problem = "must be 32 random bytes and is not; make it with `head -c 32 /dev/urandom`";
    Err(SealError::InvalidFile { path: path.to_owned(), problem: problem.into() })
}

/// Whether the key looks random. One random key in 10^13 fails this test.
fn looks_random(key: &[u8; 32]) -> bool {
    let mut bytes = *key;
    bytes.sort_unstable();
    let repeated = bytes.windows(2).filter(|pair| pair[0] == pair[1]).count();
    let counts_up = key.windows(2).all(|pair| pair[0].wrapping_add(1) == pair[1]);
    let is_text = key.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    repeated < 16 && !counts_up && !is_text
}

fn is_systemd_credential(path: &Path) -> bool {
    let folder = std::env::var_os("CREDENTIALS_DIRECTORY").and_then(|it| fs::canonicalize(it).ok());
    let file = fs::canonicalize(path).ok();
    folder.zip(file).is_some_and(|(folder, file)| file.parent() == Some(&folder))
}

fn metadata_problem(path: &Path, metadata: &fs::Metadata) -> Option<String> {
    let (owner, us) = (metadata.uid(), rustix::process::geteuid().as_raw());
    let mode = metadata.permissions().mode() & 0o7777;
    if !metadata.is_file() {
        Some("is not a regular file".into())
    } else if owner != us && owner != 0 {
        Some(format!("belongs to user {owner}; it must belong to user {us} or to root"))
    } else if mode != MODE && !(mode == CREDENTIAL_MODE && is_systemd_credential(path)) {
        Some(format!("has mode {mode:04o} and must have 0400; run chmod 0400 on it"))
    } else if metadata.len() != KEY_LEN {
        let len = metadata.len();
        Some(format!("has {len} bytes and must have {KEY_LEN}; restore it from its copy"))
    } else {
        None
    }
}

/// Writes and syncs a new file. Never overwrites an existing one.
fn write_new(path: &Path, key: &[u8; 32]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(MODE).open(path)?;
    // Set the mode again, because the umask may have cleared some of its bits.
    let written = file
        .set_permissions(fs::Permissions::from_mode(MODE))
        .and_then(|()| file.write_all(key))
        .and_then(|()| file.sync_all());
    if let Err(error) = written {
        // Remove the incomplete file. If that fails, `open` later rejects its length.
        let _ = fs::remove_file(path);
        return Err(error);
    }
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}
