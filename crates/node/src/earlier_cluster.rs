//! Looks for what an earlier cluster has left beside an empty data directory. That tells lost or
//! unmounted disks from a first start.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use keystead_audit::AuditTrail;
use keystead_audit_store::{LogName, Position, Record, Store, split_lines};
use keystead_backups::archive::find_archives;
use keystead_backups::backup_search::{directory_has_backups, has_backups};
use keystead_config::Config;

const TIMEOUT: Duration = Duration::from_secs(10);
const PLAIN_FILE_HEAD_BYTES: u64 = 1 << 20;

/// Describes a place of this node that has audit records or backups, if there is one.
pub(crate) async fn find(config: &Config, audit: Arc<AuditTrail>) -> Option<String> {
    let mut searches = FuturesUnordered::new();
    if let Some(dir) = audit.store().map(|store| store.dir().display().to_string()) {
        let search = blocking(move || audit.store().map_or(Ok(false), store_has_records));
        searches.push(look_for("audit records", dir, search).boxed());
    }
    if let Some(path) = &config.audit.plain_file {
        let file = path.clone();
        let search = blocking(move || file_has_records(&file));
        searches.push(look_for("audit records", path.display(), search).boxed());
    }
    if let Some(backups) = &config.backups {
        let search = directory_has_backups(&backups.dir, &config.region);
        searches.push(look_for("backups", backups.dir.display(), search).boxed());
        for place in &backups.copy_destinations {
            searches.push(look_for("backups", place, has_backups(place, &config.region)).boxed());
        }
        for place in &backups.archive_destinations {
            let search = async {
                Ok(!find_archives(place.storage(), &config.region, false).await?.is_empty())
            };
            searches.push(look_for("an archive", place, search).boxed());
        }
    }
    loop {
        if let Some(found) = searches.next().await? {
            return Some(found);
        }
    }
}

/// A place that cannot be read does not prevent a first start: a bucket may be set up later.
async fn look_for(
    what: &str,
    place: impl Display,
    search: impl Future<Output = io::Result<bool>>,
) -> Option<String> {
    let found = tokio::time::timeout(TIMEOUT, search).await;
    match found.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(found) => found.then(|| format!("{what} in {place}")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(%place, %error, "cannot look for an earlier cluster's files");
            None
        }
    }
}

async fn blocking(work: impl FnOnce() -> io::Result<bool> + Send + 'static) -> io::Result<bool> {
    tokio::task::spawn_blocking(work).await?
}

fn store_has_records(store: &Store) -> io::Result<bool> {
    for log in LogName::ALL.map(|name| store.log(name)) {
        let mut found = false;
        log.read(Position::default(), log.end(), |line| {
            found = is_of_a_cluster(line);
            !found
        })?;
        if found {
            return Ok(true);
        }
    }
    Ok(false)
}

fn file_has_records(path: &Path) -> io::Result<bool> {
    // Reading a pipe or a terminal would take what is meant for another reader.
    if !path.metadata()?.is_file() {
        return Ok(false);
    }
    let mut head = Vec::new();
    File::open(path)?.take(PLAIN_FILE_HEAD_BYTES).read_to_end(&mut head)?;
    Ok(split_lines(&head).any(is_of_a_cluster))
}

/// A node that waits for its cluster records only that its trail works again after a failure.
fn is_of_a_cluster(line: &[u8]) -> bool {
    Record::parse(line).is_some_and(|record| &*record.event_name != "ResumeAuditTrail")
}
