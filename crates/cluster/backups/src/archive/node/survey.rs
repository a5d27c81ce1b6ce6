//! Looks at a place once a minute: its bases, how far back it reaches, and other histories.

use std::io;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Next, Periodic, every, idle, repeat};
use tokio::time::{Instant, sleep};

use super::archiver::{Archiver, IDLE_POLL_INTERVAL};
use super::listing::{finished, first_segment};
use super::{branches, incarnations};
use crate::archive::conflict::HistoryConflict;
use crate::archive::names::{BaseName, SegmentName};
use crate::archive::status::Work;

pub const SURVEY_INTERVAL: Duration = Duration::from_secs(60);

/// How far the search for other branches has come.
#[derive(Clone, Copy)]
struct Scanned {
    through: u64,
    /// When all segments were last listed. A copy that lags behind shows only then.
    fully_at: Instant,
}

pub fn survey_own_folder<'a>(archiver: &'a Archiver<'a>) -> BoxFuture<'a, ()> {
    repeat(Survey { archiver, scanned: None, is_first: true })
}

struct Survey<'a> {
    archiver: &'a Archiver<'a>,
    scanned: Option<Scanned>,
    is_first: bool,
}

impl Periodic for Survey<'_> {
    async fn run_once(&mut self) -> Next {
        let archiver = self.archiver;
        if !std::mem::take(&mut self.is_first) {
            // An idle writer would not notice that its last segments are gone.
            archiver.handover().wants_search = true;
        }
        idle(wait_for_writer(archiver)).await;
        let result = survey(archiver, &mut self.scanned).await;
        archiver.place.report(Work::Survey, result.as_ref().err());
        Next::After(interval(archiver))
    }
}

/// This does not wait for the writer: a cluster that was replaced may have lost its right to write.
pub async fn survey_other_folders(archiver: &Archiver<'_>) {
    every(interval(archiver), || async {
        let result = incarnations::look(archiver).await;
        archiver.place.report(Work::Comparison, result.as_ref().err());
    })
    .await;
}

fn interval(archiver: &Archiver<'_>) -> Duration {
    archiver.place.retention.base_interval.clamp(IDLE_POLL_INTERVAL, SURVEY_INTERVAL)
}

/// A place that takes no segments is the writer's to report, and to try again.
async fn wait_for_writer(archiver: &Archiver<'_>) {
    while archiver.place.lock().working_end().is_none() {
        sleep(IDLE_POLL_INTERVAL).await;
    }
}

async fn survey(archiver: &Archiver<'_>, scanned: &mut Option<Scanned>) -> io::Result<()> {
    let through = archiver.place.lock().through_index();
    let earliest = find_earliest_index(archiver).await?;
    let is_stale =
        |last: Scanned| last.fully_at.elapsed() >= archiver.place.retention.base_interval;
    if std::mem::take(&mut archiver.handover().wants_full_scan) || scanned.is_some_and(is_stale) {
        *scanned = None;
    }
    let start = scanned.unwrap_or(Scanned { through: earliest, fully_at: Instant::now() });
    branches::scan(archiver, start.through).await?;
    *scanned = Some(Scanned { through, ..start });
    Ok(())
}

/// Updates the bases in the status. Returns all paths in their folder.
pub async fn list_bases(archiver: &Archiver<'_>) -> io::Result<Vec<String>> {
    let Archiver { node, place, folder, .. } = archiver;
    let end = place.lock().end;
    let paths = folder.base_paths().await?;
    let bases: Vec<_> = paths.iter().filter_map(|path| BaseName::parse(path)).collect();
    if let Some(end) = end
        && bases.is_empty()
    {
        place.lock().damaged_through = Some(end.segment.last);
        place.report(Work::Verification, Some(&io::Error::other("all base backups are missing")));
    }
    let applied = node.view().applied_index();
    let newest = bases.iter().map(|base| base.index).rfind(|index| *index <= applied);
    let mut status = place.lock();
    // Another member may have mended the damage, unless the later base is of another history.
    if newest > status.damaged_through && status.others.branches.is_empty() {
        status.damaged_through = None;
    }
    status.bases = Some(bases);
    Ok(paths)
}

/// Finds the earliest log index whose state or command is in any file, and updates the status.
pub async fn find_earliest_index(archiver: &Archiver<'_>) -> io::Result<u64> {
    let paths = list_bases(archiver).await?;
    let states = paths.iter().filter_map(|path| BaseName::parse(finished(path)));
    let oldest_state = states.map(|base| base.index).min();
    let first = first_segment(&archiver.folder, oldest_state.unwrap_or(0)).await?;
    let earliest = oldest_state.into_iter().chain(first.map(SegmentName::after)).min().unwrap_or(0);
    archiver.place.lock().earliest_index = earliest;
    Ok(earliest)
}

pub fn log_conflicts<'a>(archiver: &'a Archiver<'a>) -> BoxFuture<'a, ()> {
    repeat(ConflictLog { archiver, logged: Vec::new() })
}

struct ConflictLog<'a> {
    archiver: &'a Archiver<'a>,
    logged: Vec<HistoryConflict>,
}

impl Periodic for ConflictLog<'_> {
    async fn run_once(&mut self) -> Next {
        let Archiver { node, place, .. } = self.archiver;
        let conflicts = place.lock().conflicts(&node.view());
        for conflict in conflicts.iter().filter(|conflict| !self.logged.contains(*conflict)) {
            let place = &place.location;
            tracing::error!(place, %conflict, "the archive has another history of this cluster");
        }
        self.logged = conflicts;
        Next::After(IDLE_POLL_INTERVAL)
    }
}
