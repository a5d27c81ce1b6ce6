//! Reads the directory in which a Tang server keeps its keys.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use keystead_gateways::tang::jose::{self, PrivateKey, Role};
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::warn;
use zeroize::Zeroizing;

const MAX_FILE_BYTES: u64 = 16 * 1024;
const MAX_KEYS: usize = 1000;

/// The keys of a Tang server, each once.
pub(super) struct ServerKeys {
    pub signing: PrivateKey,
    pub exchange: PrivateKey,
    /// The keys that will not be advertised.
    pub older: Vec<PrivateKey>,
    /// The thumbprints of all signing keys that the directory advertises.
    pub pinnable: Vec<String>,
}

impl ServerKeys {
    pub fn all(&self) -> impl Iterator<Item = &PrivateKey> {
        [&self.signing, &self.exchange].into_iter().chain(&self.older)
    }
}

struct KeyFile {
    key: PrivateKey,
    /// Tang advertises a key unless the name of its file begins with a dot.
    is_advertised: bool,
    modified: SystemTime,
}

/// Fails for any key that cannot be imported, because a disk may depend on it.
pub(super) fn read(directory: &Path) -> Result<ServerKeys> {
    harden_process();
    let failed = || format!("read the directory {}", directory.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).with_context(failed)? {
        let entry = entry.with_context(failed)?;
        let (name, path) = (entry.file_name().into_encoded_bytes(), entry.path());
        if name.ends_with(b".jwk") {
            ensure!(files.len() < MAX_KEYS, "{} has over {MAX_KEYS} keys", directory.display());
            let file = read_file(&path, !name.starts_with(b"."));
            files.push(file.with_context(|| format!("read {}", path.display()))?);
        }
    }
    files.sort_by_key(|file| (file.is_advertised, file.modified));
    let pinnable = files.iter().filter(|file| file.is_advertised && file.key.role == Role::Signing);
    let pinnable = pinnable.map(|file| jose::thumbprint(&file.key.point)).collect();
    let signing = take_advertised(&mut files, Role::Signing, directory)?;
    let exchange = take_advertised(&mut files, Role::Exchange, directory)?;
    let mut older: Vec<PrivateKey> = Vec::new();
    for KeyFile { key, .. } in files {
        let known =
            [&signing, &exchange].into_iter().chain(&older).find(|it| it.point == key.point);
        match known.map(|known| known.role) {
            None => older.push(key),
            Some(role) => ensure!(role == key.role, "one key is in two files, with different alg"),
        }
    }
    Ok(ServerKeys { signing, exchange, older, pinnable })
}

fn read_file(path: &Path, is_advertised: bool) -> Result<KeyFile> {
    let about = fs::metadata(path)?;
    ensure!(about.is_file() && about.len() <= MAX_FILE_BYTES, "this is no file with one key");
    let text = Zeroizing::new(keystead_files::text::decode(fs::read(path)?)?);
    Ok(KeyFile { key: PrivateKey::parse(&text)?, is_advertised, modified: about.modified()? })
}

/// Takes the newest advertised key of a role. `files` is sorted by age.
fn take_advertised(files: &mut Vec<KeyFile>, role: Role, directory: &Path) -> Result<PrivateKey> {
    let fits = |file: &KeyFile| file.is_advertised && file.key.role == role;
    let (directory, role) = (directory.display(), role.name());
    let at = files.iter().rposition(fits).with_context(|| {
        format!("{directory} has no advertised {role} key: a file NAME.jwk without a dot first")
    })?;
    let newest = files.remove(at).key;
    if files.iter().any(|file| fits(file) && file.key.point != newest.point) {
        warn([format!(
            "{directory} advertises several {role} keys. The gateway advertises only the newest; \
             the others still work, and `clevis luks report` will call them rotated"
        )]);
    }
    Ok(newest)
}
