//! The archive of a node: its places, and the questions that the rest of the node asks about them.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use futures::future::select_ok;
use keystead_raft::{Node, ReadHold};
use keystead_region::region::ArchiveLink;
use keystead_state::View;
use keystead_storage::Storage;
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
    pub(super) place: Storage,
    status: Mutex<PlaceStatus>,
    read_hold: Mutex<Option<ReadHold>>,
    probing: tokio::sync::Mutex<()>,
}

impl Archive {
    pub fn link(&self) -> ArchiveLink {
        let places = self.places.clone();
        ArchiveLink {
            is_strict: self.is_strict,
            probe: Box::new(move || {
                let probes =
                    select_ok(places.iter().map(|place| Box::pin(Arc::clone(place).probe())));
                Box::pin(async move { probes.await.is_ok() })
            }),
        }
    }

    /// Waits briefly until each working place has the changes of `view`.
    pub async fn flush(&self, view: &View) {
        let is_behind = |place: &Arc<ArchivePlace>| {
            let status = place.lock();
            status.unarchived_entries(view) > 0 && !status.failures.contains_key(&Work::Segments)
        };
        let waiting = async {
            while self.places.iter().any(is_behind) {
                sleep(PROBE_INTERVAL).await;
            }
        };
        // Another member, or the next start, writes what is left.
        let _ = timeout(FLUSH_TIMEOUT, waiting).await;
    }

    /// Says what a loss of the site would cost now, at most.
    pub fn site_loss(&self, view: &View) -> String {
        let statuses = self.places.iter().map(|place| place.status());
        let (doubtful, sound): (Vec<_>, Vec<_>) = statuses.partition(|status| status.needs_base);
        let Some((index, time)) = sound.iter().filter_map(|status| status.through).max() else {
            return match doubtful.is_empty() {
                true => "unknown: this node has not found its archive in any place".to_owned(),
                false => "unknown: the archive is damaged, and has no new base yet".to_owned(),
            };
        };
        match view.last_change_index().saturating_sub(index) {
            0 => "no change".to_owned(),
            entries => format!("the changes after {time}; log entries: {entries}"),
        }
    }

    /// Returns the archives that may have the key material that was deleted at a log index.
    pub fn copies_before(&self, view: &View, index: u64) -> Vec<String> {
        let mut found = Vec::new();
        for place in &self.places {
            let survey = place.status().survey;
            let earliest = survey.as_ref().map_or(Some(0), |survey| survey.earliest_index);
            let own =
                ArchiveId::of(view).filter(|_| earliest.is_none_or(|earliest| earliest < index));
            found.extend(own.map(|id| place.folder(id).location));
            found.extend(survey.into_iter().flat_map(|survey| survey.other_archives));
        }
        found
    }
}

impl ArchivePlace {
    pub fn new(storage: Storage, retention: Retention) -> Arc<Self> {
        let location = storage.name().to_owned();
        let place = storage.for_node();
        let (status, read_hold, probing) = Default::default();
        Arc::new(Self { location, retention, place, status, read_hold, probing })
    }

    /// Lets the node's reads wait until the writer has asked this place, as a witness.
    pub fn hold_reads(&self, node: &Node) {
        self.replace_read_hold(Some(node.hold_reads()));
    }

    pub(super) fn replace_read_hold(&self, hold: Option<ReadHold>) {
        *self.read_hold.lock().unwrap_or_else(PoisonError::into_inner) = hold;
    }

    pub fn status(&self) -> PlaceStatus {
        self.lock().clone()
    }

    pub fn folder(&self, id: ArchiveId) -> ArchiveFolder {
        ArchiveFolder::new(self.place.clone(), format!("{id}/"), id)
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, PlaceStatus> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn has_failed(&self, work: Work) -> bool {
        self.lock().failures.contains_key(&work)
    }

    /// Keeps the result of some work for the status, and logs when failures begin and end.
    pub(super) fn report<T>(&self, work: Work, result: io::Result<T>) -> Option<T> {
        let place = &self.location;
        match &result {
            Err(error) => {
                if self.lock().failures.insert(work, error.to_string()).is_none() {
                    tracing::error!(place, %work, %error, "work on the archive failed");
                }
            }
            Ok(_) => {
                if self.lock().failures.remove(&work).is_some() {
                    tracing::info!(place, %work, "work on the archive succeeds again");
                }
            }
        }
        result.ok()
    }

    async fn probe(self: Arc<Self>) -> Result<(), ()> {
        let asked_at = Instant::now();
        let _turn = self.probing.lock().await;
        if self.has_failed(Work::Segments) {
            return Err(());
        }
        if self.lock().answered_at.is_some_and(|at| asked_at < at + PROBE_INTERVAL) {
            return Ok(());
        }
        // The place has no such folder, so the answer is short.
        let listed = timeout(PROBE_TIMEOUT, self.place.list(BASES, "", 1)).await;
        let listed = listed.map(|answer| answer.map_err(io::Error::from));
        if let Err(error) = listed.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            return self.report(Work::Segments, Err(error)).ok_or(());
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
