//! Looks for what an earlier cluster has left beside an empty data directory. That tells lost or
//! unmounted disks from a first start.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use keystead_audit::AuditTrail;
use keystead_audit_store::{LogName, Position, Record, Store, split_lines};
use keystead_background::spawn_blocking;
use keystead_config::Config;
use keystead_lifecycle::recovery::damaged_data;
use keystead_recovery::{Inventory, Place, Problem};

use crate::audit::open_audit;
use crate::setup::configured_places;

const TIMEOUT: Duration = Duration::from_secs(10);
const PLAIN_FILE_HEAD_BYTES: u64 = 1 << 20;

#[derive(Default)]
pub struct Search {
    /// Describes a place that has audit records, backups, an archive or a damaged database.
    pub found: Option<String>,
    /// The places that cannot be read. They do not prevent a first start: a bucket may be set up later.
    pub failures: Vec<Failure>,
}

pub struct Failure {
    pub place: String,
    pub error: io::Error,
}

/// Searches for a node that starts, and logs the failures.
pub(crate) async fn find(config: &Config, audit: Arc<AuditTrail>) -> Option<String> {
    let Search { found, failures } = search(config, Some(audit)).await;
    for Failure { place, error } in failures {
        tracing::warn!(%place, %error, "cannot look for an earlier cluster's files");
    }
    found
}

/// Searches for `cluster init`, which must not create an audit trail on the way.
pub async fn search_before_init(config: &Config) -> anyhow::Result<Search> {
    let dirs = config.audit.directories(&config.data_dir);
    if !dirs.iter().any(|dir| dir.join(LogName::Requests.as_str()).is_dir()) {
        return Ok(search(config, None).await);
    }
    let audit = open_audit(config)?;
    let found = search(config, Some(Arc::clone(&audit))).await;
    audit.close().await?;
    Ok(found)
}

async fn search(config: &Config, audit: Option<Arc<AuditTrail>>) -> Search {
    if let Some(folder) = damaged_data(&config.data_dir).unwrap_or_default().first() {
        let found = Some(format!("a damaged database in {}", folder.display()));
        return Search { found, ..Search::default() };
    }
    let mut searches = FuturesUnordered::new();
    if let Some(audit) = audit
        && let Some(dir) = audit.store().map(|store| store.dir().display().to_string())
    {
        let search = records(move || audit.store().map_or(Ok(false), store_has_records));
        searches.push(look_in(dir, search).boxed());
    }
    if let Some(path) = config.audit.plain_file.clone() {
        let name = path.display().to_string();
        searches.push(look_in(name, records(move || file_has_records(&path))).boxed());
    }
    for place in configured_places(config) {
        searches.push(look_in(place.storage.name().to_owned(), states(config, place)).boxed());
    }
    let mut result = Search::default();
    while result.found.is_none() {
        match searches.next().await {
            Some(Ok(found)) => result.found = found,
            Some(Err(failure)) => result.failures.push(failure),
            None => break,
        }
    }
    result
}

async fn look_in(
    place: String,
    search: impl Future<Output = io::Result<Option<&'static str>>>,
) -> Result<Option<String>, Failure> {
    let found = tokio::time::timeout(TIMEOUT, search).await;
    match found.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(found) => Ok(found.map(|what| format!("{what} in {place}"))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure { place, error }),
    }
}

async fn states(config: &Config, place: Place) -> io::Result<Option<&'static str>> {
    let inventory = Inventory::list(&[place], &config.region).await;
    if !inventory.archives.is_empty() {
        return Ok(Some("an archive"));
    }
    if !inventory.backups.is_empty() {
        return Ok(Some("backups"));
    }
    match inventory.unread.iter().find(|unread| !matches!(unread.problem, Problem::Missing(_))) {
        Some(unread) => Err(io::Error::other(unread.to_string())),
        None => Ok(None),
    }
}

async fn records(
    has_records: impl FnOnce() -> io::Result<bool> + Send + 'static,
) -> io::Result<Option<&'static str>> {
    Ok(spawn_blocking(has_records).await??.then_some("audit records"))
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
