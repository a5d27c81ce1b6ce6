//! Copies scheduled backups to other destinations, so that they survive the loss of the machine.
//!
//! Only backups that passed their test restore are copied. Each destination has its own copy loop,
//! so a destination that hangs does not delay the others.

use std::io;
use std::time::{Duration, Instant};

use crate::destination::{CopyDestination, CopyListing, is_dated_ahead};
use crate::schedule::Schedule;
use futures::future::join_all;
use keystead_region::region::RegionServer;
use tokio::time::sleep;

use crate::backup_folder::{newest_verified_backup, report_removal_failure};
use crate::backup_owner::{self, BackupOwner, WrittenBy};

/// How often to check for a new backup.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The first retry delay. It doubles after each failure, up to `MAX_RETRY_DELAY`.
const INITIAL_RETRY_DELAY: Duration = Duration::from_secs(5);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(600);

/// Copies scheduled backups to all configured destinations, forever.
pub async fn run_copies(server: &RegionServer, schedule: &Schedule) {
    join_all(schedule.copy_destinations.iter().map(|place| run_copy_loop(server, schedule, place)))
        .await;
}

async fn run_copy_loop(server: &RegionServer, schedule: &Schedule, place: &CopyDestination) {
    let (mut last, mut wait) = (None, INITIAL_RETRY_DELAY);
    let mut removal_failed_at = None::<Instant>;
    loop {
        let newest = newest_verified_backup(server, schedule).await;
        let removes_again = removal_failed_at.is_some_and(|at| at.elapsed() >= MAX_RETRY_DELAY);
        let is_due = |name: &String| removes_again || last.as_ref() != Some(name);
        let Some((owner, newest)) = newest.filter(|(_, name)| is_due(name)) else {
            sleep(POLL_INTERVAL).await;
            continue;
        };
        match copy_and_prune(schedule, place, &owner, &newest).await {
            Ok(names) => {
                if last.as_ref() != Some(&newest) {
                    tracing::info!(%place, name = newest, "backup copied");
                }
                if let Some(error) = &names.removal_failure {
                    report_removal_failure(place, error);
                }
                removal_failed_at = names.removal_failure.is_some().then(Instant::now);
                place.record_listing(Ok(names));
                (last, wait) = (Some(newest), INITIAL_RETRY_DELAY);
            }
            Err(error) => {
                metrics::counter!("keystead_backup_failures_total").increment(1);
                tracing::error!(%place, %error, "cannot copy the backup");
                place.record_listing(Err(error.to_string()));
                sleep(wait).await;
                wait = MAX_RETRY_DELAY.min(wait * 2);
            }
        }
    }
}

/// Copies a backup and removes the cluster's oldest copies beyond the retention count. Returns the
/// remaining copies. A removal that fails does not fail the copy.
async fn copy_and_prune(
    schedule: &Schedule,
    place: &CopyDestination,
    owner: &BackupOwner,
    name: &str,
) -> io::Result<CopyListing> {
    let store = place.storage().for_node();
    let (mut copies, mut others) = (CopyListing::default(), Vec::new());
    for found in store.files("").await?.into_iter().filter(|found| owner.is_backup_name(found)) {
        let head = store.read(&found, Some(backup_owner::HEAD_BYTES)).await;
        match owner.identify_writer(&found, &head.map_err(io::Error::from)) {
            WrittenBy::ThisCluster => copies.owned.push(found),
            WrittenBy::Unproven => copies.possibly_owned.push(found),
            WrittenBy::OtherCluster => others.push(found),
        }
    }
    backup_owner::warn_about_foreign_backups(place, copies.possibly_owned.len() + others.len());
    let target = owner.name_of_copy(name);
    let is_newest = |found: &String| found == name || *found == target;
    if !copies.owned.iter().any(is_newest) {
        if copies.possibly_owned.contains(&target) || others.contains(&target) {
            return Err(io::Error::other(format!("{target} exists there with other contents")));
        }
        store.upload(&target, &schedule.dir.join(name)).await?;
        copies.owned.push(target.clone());
    }
    // Names begin with the time, so this sorts the oldest first.
    copies.owned.sort_by_cached_key(|name| (!is_dated_ahead(name), name.clone()));
    let counted = copies.owned.iter().filter(|name| !owner.is_held(name));
    let excess = counted.clone().count().saturating_sub(schedule.keep_count.max(1));
    let old = counted.take(excess).take_while(|old| !is_newest(old));
    for old in old.cloned().collect::<Vec<_>>() {
        match store.remove(&old).await {
            Ok(()) => copies.owned.retain(|kept| *kept != old),
            Err(error) => copies.removal_failure = Some(format!("{old}: {error}")),
        }
    }
    Ok(copies)
}
