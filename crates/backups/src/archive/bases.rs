//! Writes the bases of one place, and removes the old ones with their segments.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use keystead_lifecycle::backup;
use keystead_state::View;
use keystead_storage::DRAFT_SUFFIX;
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, sleep, timeout};

use super::end::Archiver;
use super::folder::{ArchiveFolder, random_id};
use super::names::{ArchiveId, BaseName, SegmentName};
use super::settings::{ArchivePlace, Retention};
use super::status::{Survey, Work};

const SURVEY_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// A state of fewer rows is encrypted without a change of threads.
const SMALL_STATE_ROWS: usize = 500;
/// After a failure, the node rests this many times as long as it took to encrypt the base.
const REST_FACTOR: u32 = 10;
const CONCURRENT_REMOVALS: usize = 4;

pub enum BaseEvent {
    /// This node has written a segment that ends with this state.
    Due(Arc<View>),
    Written(BaseName),
}

pub fn is_due(place: &ArchivePlace, view: &View) -> bool {
    let is_old = |base: &BaseName| {
        Duration::from_millis(base.time.0.abs_diff(view.clock().0)) >= place.retention.base_interval
    };
    let status = place.lock();
    let Some(survey) = &status.survey else { return false };
    let newest = survey.bases.iter().rfind(|base| base.index <= view.applied_index());
    status.needs_base || newest.is_none_or(is_old)
}

pub async fn write_base(archiver: &Archiver<'_>, view: Arc<View>) -> io::Result<BaseName> {
    let Archiver { node, keyring, place, folder } = archiver;
    let name = BaseName { index: view.applied_index(), time: view.clock(), id: random_id()? };
    let (term, keyring) = (node.status().term, keyring.copy_up_to_root_epoch(u32::MAX));
    let (is_small, began) = (view.approx_row_count() < SMALL_STATE_ROWS, Instant::now());
    let encrypt = move || {
        let mut bytes = Vec::new();
        backup::write(&view, term, &keyring, &mut bytes).map(|()| bytes)
    };
    let bytes = if is_small { encrypt()? } else { tokio::task::spawn_blocking(encrypt).await?? };
    let rest = began.elapsed() * REST_FACTOR;
    if let Err(error) = folder.write(&name.to_string(), bytes).await {
        sleep(rest).await;
        return Err(error);
    }
    tracing::info!(place = place.location, %name, "archived a base");
    place.lock().needs_base = false;
    Ok(name)
}

/// Retention runs only after a base of this node, so no file of another writer can make it remove the
/// last good one.
pub async fn keep_bases(archiver: &Archiver<'_>, mut events: Receiver<BaseEvent>) {
    let (place, mut own_base) = (archiver.place, None);
    // A place that does not answer is the writer's to report.
    let mut is_surveyed = survey(archiver).await.is_ok();
    loop {
        let pause = if is_surveyed { SURVEY_INTERVAL } else { RETRY_DELAY };
        match timeout(pause.min(place.retention.base_interval), events.recv()).await {
            Ok(Some(BaseEvent::Written(base))) => own_base = Some(base),
            // Another member may have written one since the last survey.
            Ok(Some(BaseEvent::Due(view)))
                if survey(archiver).await.is_ok() && is_due(place, &view) =>
            {
                match place.report(Work::Bases, write_base(archiver, view).await) {
                    Some(base) => own_base = Some(base),
                    None => sleep(RETRY_DELAY).await,
                }
            }
            _ => {}
        }
        if let Some(base) = own_base
            && place.report(Work::Retention, remove_old(archiver, base).await) == Some(true)
        {
            own_base = None;
        }
        is_surveyed = survey(archiver).await.is_ok();
        if !is_due(place, &archiver.node.view()) {
            place.report(Work::Bases, Ok(()));
        }
    }
}

async fn survey(Archiver { place, folder, .. }: &Archiver<'_>) -> io::Result<()> {
    let segments = folder.page_of_segments("").await?;
    let paths = folder.base_paths().await?;
    let folders = place.place.folders("").await?;
    let states = paths.iter().filter_map(|path| BaseName::parse(finished(path)));
    let commands = segments.iter().filter_map(|path| SegmentName::parse(finished(path)));
    let earliest_index =
        states.map(|base| base.index).chain(commands.map(SegmentName::after)).min();
    let others = folders.iter().filter_map(|name| ArchiveId::parse(name));
    let others = others.filter(|id| id.cluster == folder.id.cluster && *id != folder.id);
    let other_archives = others.map(|id| place.folder(id).location).collect();
    let bases = Vec::from_iter(paths.iter().filter_map(|path| BaseName::parse(path)));
    let lacks_base = bases.is_empty() && !segments.is_empty();
    if lacks_base {
        place.report::<()>(Work::Verification, Err(io::Error::other("all bases are missing")));
    }
    let mut status = place.lock();
    let newest = |bases: &[BaseName]| bases.last().map(|base| base.index);
    let has_new_base =
        status.survey.as_ref().is_some_and(|old| newest(&old.bases) < newest(&bases));
    status.needs_base = (status.needs_base && !has_new_base) || lacks_base;
    status.survey = Some(Survey { bases, earliest_index, other_archives });
    Ok(())
}

/// Returns whether nothing is left to remove.
async fn remove_old(archiver: &Archiver<'_>, own_base: BaseName) -> io::Result<bool> {
    let Archiver { node, place, folder, .. } = archiver;
    let has_leap = node.view().clock_leaps().end_of_first_long_leap().is_some();
    // The files of another history may have the only copy of a key.
    if has_leap || place.has_failed(Work::Comparison) || node.fork().is_some() {
        return Ok(false);
    }
    let paths = folder.base_paths().await?;
    let bases = Vec::from_iter(paths.iter().filter_map(|path| BaseName::parse(path)));
    if !bases.contains(&own_base) {
        return Ok(true);
    }
    let Some(oldest) = oldest_to_keep(&bases, own_base, place.retention) else { return Ok(true) };
    // Bases go first, and in order: what is missing before the oldest base is no damage.
    for path in &paths {
        if BaseName::parse(finished(path)).is_some_and(|base| base.index < oldest) {
            folder.remove(path).await?;
        }
    }
    // The last segment stays, as the end that writers look for.
    let end = place.lock().through_index();
    let is_old = |path: &str| {
        SegmentName::parse(path).is_some_and(|name| name.is_before_base(oldest) && name.last < end)
    };
    let mut after = String::new();
    while after < SegmentName::prefix(oldest + 1) {
        let page = folder.page_of_segments(&after).await?;
        let Some(last) = page.last() else { break };
        after.clone_from(last);
        remove_all(folder, page, is_old).await?;
    }
    Ok(oldest < end)
}

/// Returns the index of the oldest base to keep, once there are enough. Outages add bases: those that
/// follow each other closely count once, or the archive would reach back less far.
fn oldest_to_keep(bases: &[BaseName], newest: BaseName, retention: Retention) -> Option<u64> {
    let earlier = |later: &BaseName| {
        let distance = |base: &BaseName| Duration::from_millis(later.time.0.abs_diff(base.time.0));
        let counts = |base: &BaseName| {
            base.index < later.index && distance(base) >= retention.base_interval / 2
        };
        bases.iter().copied().rfind(counts)
    };
    let mut counted = std::iter::successors(Some(newest), earlier);
    counted.nth(retention.bases.saturating_sub(1)).map(|base| base.index)
}

async fn remove_all(
    folder: &ArchiveFolder,
    mut paths: Vec<String>,
    is_old: impl Fn(&str) -> bool,
) -> io::Result<()> {
    paths.retain(|path| is_old(finished(path)));
    let removals = stream::iter(paths).map(|path| async move { folder.remove(&path).await });
    removals.buffer_unordered(CONCURRENT_REMOVALS).try_collect().await
}

/// A node that was killed may have left a draft, which counts like the file that it was to become.
fn finished(path: &str) -> &str {
    path.strip_suffix(DRAFT_SUFFIX).unwrap_or(path)
}
