//! Knows the files that a script supplies for each start, and removes afterwards.
//!
//! Releases before 0.7.0 said OK for such a node. Only the first start after the upgrade can put a file
//! on the list, so the loss of any other file stays critical.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use keystead_config::Config;
use parking_lot::Mutex;

use super::next_config::lock_file;
use crate::config_files::is_stream;

/// The list, with one path in each line. It exists from the first start of release 0.7.0 or later.
const FILE_NAME: &str = "supplied-files";
/// A script has written the file, or changed its mode, at most this long before the start.
const MAX_AGE: Duration = Duration::from_secs(60);
/// The script removes the file within two minutes, and the check runs each minute.
const LEARNING_TIME: Duration = Duration::from_secs(3 * 60);

pub(super) struct SuppliedFiles {
    named: Vec<PathBuf>,
    list_file: PathBuf,
    listed: Mutex<BTreeSet<PathBuf>>,
    /// These get on the list if they disappear soon.
    candidates: Vec<PathBuf>,
    started: Instant,
}

impl SuppliedFiles {
    pub(super) fn read(config_file: Option<&Path>, config: &Config) -> Self {
        let named = named_files(config_file, config);
        let list_file = config.data_dir.join(FILE_NAME);
        let mut candidates = Vec::new();
        let list = fs::read_to_string(&list_file).unwrap_or_else(|_| {
            candidates.extend(named.iter().filter(|file| is_fresh(file, config)).cloned());
            save(&list_file, &BTreeSet::new());
            String::new()
        });
        let listed = Mutex::new(list.lines().map(PathBuf::from).collect());
        Self { named, list_file, listed, candidates, started: Instant::now() }
    }

    /// Returns the files that cannot be opened, if a script supplies all of those. This blocks.
    pub(super) fn find_removed(&self) -> Vec<PathBuf> {
        let mut missing = self.named.clone();
        missing.retain(|file| File::open(file).is_err());
        let mut listed = self.listed.lock();
        let earlier = listed.clone();
        if self.started.elapsed() < LEARNING_TIME {
            listed.extend(missing.iter().filter(|file| self.candidates.contains(file)).cloned());
        } else {
            // The script leaves the other files in place by now.
            listed.retain(|file| missing.contains(file));
        }
        if *listed != earlier {
            save(&self.list_file, &listed);
        }
        if missing.iter().all(|file| listed.contains(file)) { missing } else { Vec::new() }
    }
}

fn named_files(config_file: Option<&Path>, config: &Config) -> Vec<PathBuf> {
    let of_operators = config.admin.as_ref().map(|admin| &admin.tls);
    let of_kmip = config.kmip.as_ref().map(|kmip| &kmip.tls);
    let pairs = config.tls.iter().chain(of_operators).chain(of_kmip);
    let mut files = Vec::from_iter(pairs.flat_map(|(chain, key)| [chain.clone(), key.clone()]));
    files.extend(config.client_cas.iter().map(|ca| ca.file.clone()));
    files.extend(config.admin.as_ref().map(|admin| admin.client_ca.clone()));
    files.extend(config.cluster.join_secret_file.clone());
    files.extend(config_file.map(Path::to_owned));
    files.retain(|file| !is_stream(file));
    files.sort();
    files.dedup();
    files
}

/// Whether a file has come just now to a node that has run before, or has gone again already.
fn is_fresh(file: &Path, config: &Config) -> bool {
    let Some(first_start) = time_of_change(&lock_file(config)) else { return false };
    time_of_change(file).is_none_or(|changed| {
        changed > first_start && changed.elapsed().is_ok_and(|age| age < MAX_AGE)
    })
}

fn time_of_change(file: &Path) -> Option<SystemTime> {
    let metadata = file.metadata().ok()?;
    let seconds = metadata.ctime().try_into().ok()?;
    Some(SystemTime::UNIX_EPOCH + Duration::new(seconds, metadata.ctime_nsec().try_into().ok()?))
}

/// Without the list, the next start learns it again.
fn save(list_file: &Path, files: &BTreeSet<PathBuf>) {
    let lines = Vec::from_iter(files.iter().map(|file| format!("{}\n", file.display())));
    if let Err(error) = keystead_files::atomic::replace(list_file, lines.concat().as_bytes()) {
        tracing::debug!(%error, "the list of supplied files was not saved");
    }
}
