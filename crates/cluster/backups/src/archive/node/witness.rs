//! Compares a starting node with a place, before the node serves.
//!
//! This is the only moment at which files can stop a cluster, and only one that has not been serving.
//! Whatever the node finds later is an alert.

use std::io;
use std::pin::pin;
use std::time::Duration;

use keystead_raft::Node;
use keystead_state_machine::proto::Tick;
use keystead_state_machine::proto::command::Operation;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::archiver::{Archiver, BARRIER_RETRY_DELAY, BARRIER_TIMEOUT, POLL_INTERVAL};
use super::branches::is_beside;
use super::incarnations;
use super::writer::{RETRY_DELAY, Writer};
use crate::archive::status::Work;

/// How long a place that does not answer delays the start of a node.
const WITNESS_TIMEOUT: Duration = Duration::from_secs(10);
/// How much longer a cold start waits for the folders of other incarnations, once it knows of any.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a cluster that has a successor tries to archive its last changes.
const LAST_SEGMENTS_TIMEOUT: Duration = Duration::from_secs(30);
const LOOK_RETRY_DELAY: Duration = Duration::from_secs(2);

/// Stops the cluster if it is behind its archive, or has a successor. The caller holds the reads.
pub async fn compare(archiver: &Archiver<'_>, writer: &mut Writer<'_>) {
    let Archiver { node, place, .. } = archiver;
    let deadline = Instant::now() + WITNESS_TIMEOUT;
    let (has_own, has_others) = tokio::join!(
        search_own_folder(archiver, writer, deadline),
        search_other_folders(archiver, deadline)
    );
    let found = place.status().others;
    let successor = found.trusted_successor(&node.view());
    let has_branches = !found.trusted_open_branches(&node.view()).is_empty();
    if (successor.is_some() || has_branches) && starts_cold(node).await {
        let is_behind = has_branches && is_behind(archiver, writer).await;
        if let Some(successor) = successor {
            if !is_behind {
                archive_the_rest(archiver, writer).await;
            }
            node.stop_for_successor(place.location.clone(), successor).await;
        } else if is_behind {
            node.stop_behind_archive(place.location.clone()).await;
        }
    }
    let is_complete = has_own && has_others;
    if !is_complete && node.fork().is_none() {
        let place = &place.location;
        tracing::warn!(
            place,
            "serving without a comparison with the archive, which does not answer"
        );
    }
}

/// Waits for a quorum first, because members that do not answer cannot say that they serve.
async fn starts_cold(node: &Node) -> bool {
    while node.fork().is_none()
        && node.barrier_despite_holds(Instant::now() + BARRIER_TIMEOUT).await.is_err()
    {
        sleep(BARRIER_RETRY_DELAY).await;
    }
    !node.has_been_serving().await
}

/// Returns whether the search came to its end. A place that keeps answering gets the time it needs.
async fn search_own_folder(
    archiver: &Archiver<'_>,
    writer: &mut Writer<'_>,
    deadline: Instant,
) -> bool {
    let place = archiver.place;
    let searching = async {
        while !place.report_segments(&writer.find_end().await) {
            sleep(RETRY_DELAY).await;
        }
    };
    let giving_up = async {
        tokio::time::sleep_until(deadline).await;
        while place.lock().is_answering() {
            sleep(RETRY_DELAY).await;
        }
    };
    tokio::select! {
        biased;
        () = searching => true,
        () = giving_up => false,
    }
}

/// Returns whether the search came to its end.
async fn search_other_folders(archiver: &Archiver<'_>, deadline: Instant) -> bool {
    let mut searching = pin!(async {
        // If this keeps failing, the survey reports it.
        while incarnations::look(archiver).await.is_err() {
            sleep(LOOK_RETRY_DELAY).await;
        }
    });
    if timeout_at(deadline, &mut searching).await.is_ok() {
        return true;
    }
    let has_others = archiver.place.status().other_archives.is_some_and(|all| !all.is_empty());
    if !has_others || !starts_cold(archiver.node).await {
        return false;
    }
    timeout(SUCCESSOR_TIMEOUT, searching).await.is_ok()
}

/// The place has shown changes that the cluster lacks, so the start waits for this answer.
async fn is_behind(archiver: &Archiver<'_>, writer: &mut Writer<'_>) -> bool {
    loop {
        let result = has_lost_future(archiver, writer).await;
        archiver.place.report(Work::Comparison, result.as_ref().err());
        match result {
            Ok(false) => return false,
            // Another member may have begun to serve in the meantime.
            Ok(true) => return starts_cold(archiver.node).await,
            Err(_) => sleep(LOOK_RETRY_DELAY).await,
        }
    }
}

async fn has_lost_future(archiver: &Archiver<'_>, writer: &mut Writer<'_>) -> io::Result<bool> {
    writer.find_end().await?;
    let status = archiver.place.status();
    let Some(end) = status.end else { return Ok(true) };
    let mut branches = status.others.trusted_open_branches(&archiver.node.view());
    branches.extend(writer.search.branches_without_tenure());
    for branch in branches {
        if !is_beside(archiver, branch, end).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Leaves no key in this site alone. The new segment also shows the successor that this cluster is back.
async fn archive_the_rest(archiver: &Archiver<'_>, writer: &mut Writer<'_>) {
    let Archiver { node, place, .. } = archiver;
    let archiving = async {
        archiver.propose(Operation::Tick(Tick {})).await;
        let index = node.view().applied_index();
        while place.lock().through_index() < index && node.fork().is_none() {
            sleep(POLL_INTERVAL).await;
            archiver.handover().wants_state = true;
            writer.write_once().await;
        }
    };
    if timeout(LAST_SEGMENTS_TIMEOUT, archiving).await.is_err() {
        let place = &place.location;
        tracing::warn!(place, "stopping with changes that the archive may lack");
    }
}
