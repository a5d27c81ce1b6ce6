//! The archive of a node: its places, and the questions that the rest of the node asks about them.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use futures::future::select_ok;
use keystead_background::{Job, JobInstance};
use keystead_object_store::Storage;
use keystead_raft::{Node, ReadHold};
use keystead_region::region::ArchiveLink;
use keystead_state_machine::View;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::folder::ArchiveFolder;
use super::names::{ArchiveId, BASES};
use super::status::{PlaceStatus, Work};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// A place that has answered within this time is not asked again.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// How long a node that stops waits for its last changes to be archived.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone)]
pub struct Archive {
    pub is_strict: bool,
    /// Never empty.
    pub places: Vec<Arc<ArchivePlace>>,
}

#[derive(Debug, Clone, Copy)]
pub struct Retention {
    pub base_interval: Duration,
    pub bases: usize,
}

pub struct ArchivePlace {
    pub location: String,
    pub(super) retention: Retention,
    pub(super) storage: Storage,
    /// True while a node that stops waits for a last look for copies of the cluster.
    pub(super) last_look: watch::Sender<bool>,
    status: Mutex<PlaceStatus>,
    read_hold: Mutex<Option<ReadHold>>,
    probing: tokio::sync::Mutex<()>,
}

impl Archive {
    pub fn link(&self) -> ArchiveLink {
        let places = self.places.clone();
        ArchiveLink {
            is_strict: self.is_strict,
            is_starting: Box::new({
                let places = places.clone();
                move || places.iter().any(|place| place.lock().is_starting())
            }),
            probe: Box::new(move || {
                let probes =
                    select_ok(places.iter().map(|place| Box::pin(Arc::clone(place).probe())));
                Box::pin(async move { probes.await.is_ok() })
            }),
        }
    }

    /// Waits briefly until each working place has the changes of `view`, and was searched for copies.
    pub async fn flush(&self, view: &View) {
        for place in &self.places {
            // This fails, and sets nothing, if the node does not serve.
            let _ = place.last_look.send(true);
        }
        let is_behind = |place: &Arc<ArchivePlace>| {
            let status = place.lock();
            let has_work = status.unarchived_entries(view) > 0 || *place.last_look.borrow();
            has_work && !status.is_unavailable && !status.is_drill
        };
        let waiting = async {
            while self.places.iter().any(is_behind) {
                sleep(PROBE_INTERVAL).await;
            }
        };
        // Another member, or the next start, writes what is left.
        let _ = timeout(FLUSH_TIMEOUT, waiting).await;
    }

    /// Says what a loss of the site would cost now, at most. `has_new_settings` says that this
    /// node has started with settings that `view` lacks.
    pub fn site_loss(&self, view: &View, has_new_settings: bool) -> String {
        let mut statuses: Vec<_> = self.places.iter().map(|place| place.status()).collect();
        // A restore would find several histories, and this cluster may lack changes of the others.
        if let Some(conflict) = statuses.iter().flat_map(|status| status.conflicts(view)).next() {
            return format!("unknown: {conflict}");
        }
        statuses.retain(|status| status.damaged_through.is_none());
        let Some((index, time)) = statuses.iter().filter_map(PlaceStatus::through).max() else {
            return match statuses.len() == self.places.len() {
                true => "unknown: this node has not found its archive in any storage location"
                    .to_owned(),
                false => {
                    "unknown: the archive is damaged, and has no new base backup yet".to_owned()
                }
            };
        };
        match view.last_change_index().saturating_sub(index) {
            0 if has_new_settings => "the settings with which this node has started".to_owned(),
            0 => "no change".to_owned(),
            entries => format!("the changes after {time}; log entries: {entries}"),
        }
    }

    /// Returns the archives that may have the key material that was deleted at a log index.
    pub fn copies_before(&self, view: &View, index: u64) -> Vec<String> {
        let mut found = Vec::new();
        for place in &self.places {
            let status = place.status();
            if status.earliest_index < index || status.other_archives.is_none() {
                found.extend(ArchiveId::of(view).map(|id| place.folder(id).location));
            }
            found.extend(status.other_archives.unwrap_or_default());
        }
        found
    }
}

impl ArchivePlace {
    pub fn new(storage: Storage, retention: Retention) -> Arc<Self> {
        let location = storage.name().to_owned();
        let storage = storage.for_node();
        let (status, read_hold, probing) = Default::default();
        let last_look = watch::Sender::new(false);
        Arc::new(Self { location, retention, storage, last_look, status, read_hold, probing })
    }

    /// Lets the node's reads wait until the writer has asked this place, as a witness.
    pub fn hold_reads(&self, node: &Node) {
        *self.read_hold.lock() = Some(node.hold_reads());
    }

    /// Returns the instance of a job that works on this place.
    pub(super) fn job(&self, job: Job) -> JobInstance {
        job.for_subject(&self.location)
    }

    pub(super) fn release_reads(&self) {
        *self.read_hold.lock() = None;
    }

    pub fn status(&self) -> PlaceStatus {
        self.lock().clone()
    }

    pub fn folder(&self, id: ArchiveId) -> ArchiveFolder {
        ArchiveFolder::new(self.storage.clone(), format!("{id}/"), id)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, PlaceStatus> {
        self.status.lock()
    }

    pub(super) fn is_base_due(&self, view: &View) -> bool {
        let status = self.lock();
        if status.damaged_through.is_some() {
            return true;
        }
        let Some(bases) = &status.bases else { return false };
        let newest = bases.iter().rfind(|base| base.index <= view.applied_index());
        let age = newest.map(|base| Duration::from_millis(base.time.0.abs_diff(view.clock().0)));
        age.is_none_or(|age| age >= self.retention.base_interval)
    }

    /// Keeps the result of some work for the status, and logs when failures begin and end.
    pub(super) fn report(&self, work: Work, failure: Option<&io::Error>) {
        if !self.lock().note_result(work, failure.map(ToString::to_string)) {
            return;
        }
        let place = &self.location;
        if let Some(error) = failure {
            tracing::error!(place, %work, %error, "work on the archive failed");
        } else {
            tracing::info!(place, %work, "work on the archive succeeds again");
        }
    }

    /// Notes whether the place takes segments, and returns that.
    pub(super) fn report_segments(&self, result: &io::Result<()>) -> bool {
        self.lock().is_unavailable = result.is_err();
        self.report(Work::Segments, result.as_ref().err());
        result.is_ok()
    }

    async fn probe(self: Arc<Self>) -> Result<(), ()> {
        let asked_at = Instant::now();
        let _turn = self.probing.lock().await;
        if self.lock().is_drill {
            return Ok(());
        }
        if self.lock().is_unavailable {
            return Err(());
        }
        if self.lock().answered_at.is_some_and(|at| asked_at < at + PROBE_INTERVAL) {
            return Ok(());
        }
        // The place has no such folder, so the answer is short.
        let listed = timeout(PROBE_TIMEOUT, self.storage.list(BASES, "", 1)).await;
        let listed = listed.map(|answer| answer.map_err(io::Error::from));
        if let Err(error) = listed.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            self.report_segments(&Err(error));
            return Err(());
        }
        self.lock().answered_at = Some(Instant::now());
        Ok(())
    }
}

impl fmt::Debug for ArchivePlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.location)
    }
}
