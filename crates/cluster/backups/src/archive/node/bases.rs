//! Writes the bases of one place, tests the archive, and removes old bases with their segments.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use keystead_background::{idle, spawn_blocking};
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::SealKind;
use keystead_lifecycle::backup;
use keystead_state_machine::View;
use keystead_state_machine::proto::Tick;
use keystead_state_machine::proto::command::Operation;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};

use super::archiver::{Archiver, IDLE_POLL_INTERVAL, POLL_INTERVAL};
use super::branches;
use super::listing::finished;
use super::survey::{find_earliest_index, list_bases};
use crate::archive::folder::{ArchiveFolder, PAGE, random_id};
use crate::archive::names::{BaseName, SEGMENTS, SegmentName};
use crate::archive::reader::{ArchiveReader, ArchiveTestError};
use crate::archive::status::Work;
use crate::retention::{Candidate, RetentionRule, Selection};
use crate::schedule::{Schedule, TestFailure};
use crate::upkeep::{self, Removal, Series, Step, Writing};

/// The first test restore leaves the start of the node alone.
const FIRST_TEST_DELAY: Duration = Duration::from_secs(30);
/// A state of fewer rows is encrypted without a change of threads.
const SMALL_STATE_ROWS: usize = 500;
/// After a failure, the node rests this many times as long as it took to encrypt the base.
const REST_FACTOR: u32 = 10;
const CONCURRENT_REMOVALS: usize = 4;

struct Bases<'a> {
    archiver: &'a Archiver<'a>,
    /// Without a schedule, the test runs in this task.
    schedule: Option<&'a Schedule>,
    first_test_at: Instant,
    /// The last base of this node, until a test has passed.
    untested: Option<BaseName>,
    /// Retention counts back from a tested base of this node. So no file of another writer can make it
    /// remove the last good one.
    tested: Option<BaseName>,
}

pub async fn keep_bases(archiver: &Archiver<'_>, schedule: Option<&Schedule>) {
    let interval = archiver.place.retention.base_interval;
    let first_test_at = Instant::now() + FIRST_TEST_DELAY.min(interval);
    let bases = Bases { archiver, schedule, first_test_at, untested: None, tested: None };
    upkeep::keep(bases, interval).await;
}

pub async fn write_base(
    archiver: &Archiver<'_>,
    folder: &ArchiveFolder,
    view: Arc<View>,
) -> io::Result<BaseName> {
    let Archiver { node, keyring, place, .. } = archiver;
    let name = BaseName { index: view.applied_index(), time: view.clock(), id: random_id()? };
    let term = node.status().term;
    let keyring = keyring.copy_up_to_root_epoch(u32::MAX);
    let is_small = view.approx_row_count() < SMALL_STATE_ROWS;
    let began = Instant::now();
    let encrypt = move || {
        let mut bytes = Vec::new();
        backup::write(&view, term, &keyring, &mut bytes).map(|()| bytes)
    };
    let bytes = if is_small { encrypt()? } else { spawn_blocking(encrypt).await?? };
    let rest = began.elapsed() * REST_FACTOR;
    if let Err(error) = folder.write(&name.to_string(), bytes).await {
        sleep(rest).await;
        return Err(error);
    }
    tracing::info!(place = place.location, %name, "archived a base backup");
    place.lock().note_base(name);
    Ok(name)
}

impl Bases<'_> {
    /// Damage does not wait for the next change, or for the leader.
    async fn ask_for_state(&self, damaged_through: u64) {
        // A new entry puts the base after all damaged files. Without a quorum, the same index must do.
        if self.archiver.node.view().applied_index() <= damaged_through {
            self.archiver.propose(Operation::Tick(Tick {})).await;
        }
        self.archiver.handover().wants_state = true;
    }

    /// The end that a follower knows may be so old that retention has removed it.
    async fn current_end(&self) -> io::Result<SegmentName> {
        self.archiver.handover().wants_search = true;
        loop {
            // This waits for the writer, which reports its own faults.
            idle(sleep(POLL_INTERVAL)).await;
            let end = self.archiver.place.lock().working_end();
            let end =
                end.ok_or_else(|| io::Error::other("the storage location takes no segments"))?;
            if !self.archiver.handover().wants_search {
                return Ok(end.segment);
            }
        }
    }

    async fn restore_through(&self, end: SegmentName) -> Result<(), TestFailure> {
        let Archiver { node, keyring, folder, .. } = self.archiver;
        let folder = folder.clone();
        let Some(schedule) = self.schedule else { return restore(folder, keyring, end).await };
        let is_manual = |id: &str| SealKind::from_seal_id(id).is_some_and(SealKind::is_manual);
        // Another process cannot open a manual seal.
        if node.view().wrapped_root_keys().iter().all(|root| is_manual(&root.seal_id)) {
            let keyring = keyring.copy_up_to_root_epoch(u32::MAX);
            let restoring = move || Handle::current().block_on(restore(folder, &keyring, end));
            return keystead_background::spawn(restoring).await.map_err(io::Error::from)?;
        }
        let arguments = vec!["--through".into(), end.to_string().into(), folder.location.into()];
        schedule.rehearse(arguments).await
    }

    fn is_retention_held(&self) -> bool {
        let Archiver { node, place, .. } = self.archiver;
        let view = node.view();
        let has_leap = view.clock_leaps().end_of_first_long_leap().is_some();
        // The files of another history may have the only copy of a key.
        has_leap || place.lock().others.has_open_branch(&view) || node.fork().is_some()
    }

    /// Removes the segments in order, from `earliest` up to a base. The last segment stays, as the end
    /// that writers look for.
    async fn remove_segments(&self, earliest: u64, base: u64) -> io::Result<Removal> {
        let Archiver { place, folder, .. } = self.archiver;
        let end = place.lock().through_index();
        let is_old = |name: SegmentName| name.is_before_base(base) && name.last < end;
        let mut after = SegmentName::prefix(earliest);
        while after < SegmentName::prefix(base + 1) {
            let mut page = folder.list(SEGMENTS, &after, PAGE).await?;
            let Some(last) = page.last() else { break };
            after.clone_from(last);
            page.retain(|path| SegmentName::parse(finished(path)).is_some_and(is_old));
            for paths in page.chunks(CONCURRENT_REMOVALS) {
                try_join_all(paths.iter().map(|path| folder.remove(path))).await?;
            }
        }
        Ok(if base < end { Removal::Done } else { Removal::Postponed })
    }
}

impl Series for Bases<'_> {
    type Name = BaseName;

    /// Outages add bases. If each of them counted, the archive would reach back less far.
    fn rule(&self) -> RetentionRule {
        let retention = self.archiver.place.retention;
        RetentionRule { keep: retention.bases, min_distance: retention.base_interval / 2 }
    }

    async fn write_if_due(&mut self) -> io::Result<Writing> {
        let Archiver { node, place, .. } = self.archiver;
        if let Some(base) = self.archiver.handover().written_base.take() {
            self.untested = Some(base);
            return Ok(Writing::Done);
        }
        let offered = self.archiver.handover().state.take();
        if !place.is_base_due(&node.view()) {
            return Ok(Writing::NotDue);
        }
        let damaged_through = place.lock().damaged_through;
        let Some(view) = offered.filter(|view| Some(view.applied_index()) >= damaged_through)
        else {
            if let Some(index) = damaged_through {
                self.ask_for_state(index).await;
            }
            return Ok(Writing::Waiting);
        };
        // Another member may have written one since the last survey.
        list_bases(self.archiver).await?;
        if !place.is_base_due(&node.view()) {
            return Ok(Writing::NotDue);
        }
        self.untested = Some(write_base(self.archiver, &self.archiver.folder, view).await?);
        Ok(Writing::Done)
    }

    fn is_test_due(&self, has_untested_backup: bool) -> bool {
        let place = self.archiver.place;
        let status = place.lock();
        if Instant::now() < self.first_test_at || status.working_end().is_none() {
            return false;
        }
        let is_old = |at: Instant| at.elapsed() >= place.retention.base_interval;
        has_untested_backup || status.restored_at.is_none_or(is_old)
    }

    async fn test(&mut self) -> io::Result<()> {
        let Archiver { place, folder, .. } = self.archiver;
        // A removal that is still open must wait for this test, too.
        let base = self.untested.or(self.tested);
        self.untested = base;
        self.tested = None;
        let mut oldest = folder.bases().await?.first().copied();
        let end = loop {
            let end = self.current_end().await?;
            let Err(failure) = self.restore_through(end).await else { break end };
            // Another member's retention may have removed files while the test read them.
            if let Ok(bases) = folder.bases().await
                && bases.first().copied() > oldest
            {
                oldest = bases.first().copied();
                continue;
            }
            if failure.is_damage {
                place.lock().damaged_through = Some(end.last);
            }
            return Err(failure.error);
        };
        self.tested = self.untested.take_if(|base| base.index <= end.last);
        place.lock().restored_at = Some(Instant::now());
        place.lock().damaged_through.take_if(|index| *index <= end.last);
        if !place.lock().has_stray_segment {
            place.report(Work::Verification, None);
        }
        Ok(())
    }

    async fn candidates(&mut self) -> io::Result<Vec<Candidate<BaseName>>> {
        let Some(tested) = self.tested else { return Ok(Vec::new()) };
        let bases = self.archiver.folder.bases().await?;
        let from_tested = bases.into_iter().rev().skip_while(|base| *base != tested);
        let candidates = from_tested.map(|base| Candidate {
            name: base,
            age: Duration::from_millis(tested.time.0.abs_diff(base.time.0)),
            has_passed_test: true,
            is_in_use: false,
        });
        Ok(candidates.collect())
    }

    async fn remove(&mut self, selection: Selection<BaseName>) -> io::Result<Removal> {
        let Some(oldest) = selection.oldest_kept else { return Ok(Removal::Done) };
        if self.is_retention_held() {
            return Ok(Removal::Postponed);
        }
        let earliest = find_earliest_index(self.archiver).await?;
        branches::scan(self.archiver, earliest).await?;
        if self.is_retention_held() {
            return Ok(Removal::Postponed);
        }
        // Bases go first, and in order: what is missing before the oldest base is no damage.
        for path in self.archiver.folder.base_paths().await? {
            if BaseName::parse(finished(&path)).is_some_and(|base| base.index < oldest.index) {
                self.archiver.folder.remove(&path).await?;
            }
        }
        let removal = self.remove_segments(earliest, oldest.index).await?;
        find_earliest_index(self.archiver).await?;
        if matches!(removal, Removal::Done) {
            self.tested = None;
        }
        Ok(removal)
    }

    fn report(&mut self, step: Step, failure: Option<&io::Error>) {
        let work = match step {
            Step::Write => Work::Bases,
            Step::Test => Work::TestRestore,
            Step::Remove => Work::Retention,
        };
        self.archiver.place.report(work, failure);
    }

    async fn pause(&mut self) {
        let _ = timeout(IDLE_POLL_INTERVAL, self.archiver.base_offered.notified()).await;
    }
}

async fn restore(
    folder: ArchiveFolder,
    keyring: &Keyring,
    end: SegmentName,
) -> Result<(), TestFailure> {
    let reader = ArchiveReader::open_visible(folder).await?;
    match reader.restore_recent(keyring, Some(end)).await {
        Ok(_) => Ok(()),
        Err(error) => {
            let is_damage = matches!(error, ArchiveTestError::Damaged(_));
            Err(TestFailure { is_damage, error: io::Error::other(error.to_string()) })
        }
    }
}
