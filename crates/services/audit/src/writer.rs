//! The threads of a trail: one writes batches, one puts them on disk.

use std::borrow::Cow;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use keystead_audit_store::{ChangeId, Leaf, LogName, Record};
use keystead_background::EssentialTask;
use keystead_types::{Region, UnixMillis};
use parking_lot::{Mutex, MutexGuard};

use crate::change::{change_id, change_line, changes_after};
use crate::outputs::Outputs;
use crate::queue::{Batch, Queue};
use crate::reserve::Reserve;
use crate::strangers::Strangers;
use crate::{Event, Parameters};

/// The pause between a write and its sync. The sync has the rest of 100 ms.
const SYNC_DELAY: Duration = Duration::from_millis(40);
/// How often an idle writer looks whether a failure has passed, or counts are due.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// What a trail shares with its threads.
pub(crate) struct Shared {
    pub region: Region,
    pub clock: fn() -> UnixMillis,
    pub syncs_before_reply: bool,
    pub queue: Queue,
    pub outputs: Outputs,
    pub strangers: Mutex<Strangers>,
    pub reserve: Option<Mutex<Reserve>>,
    /// The last replicated change that all outputs have.
    pub last_change: Mutex<Option<ChangeId>>,
    /// The error of a sync in the background, until the writer takes it.
    pub sync_error: Mutex<Option<io::Error>>,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

impl Shared {
    /// Returns the line of an event about the trail itself.
    fn trail_event(&self, name: &'static str, details: Parameters) -> Vec<u8> {
        Event::of_node(name, &self.region, (self.clock)(), details).finish_lines()
    }
}

struct Writer {
    shared: Arc<Shared>,
    request_sync: SyncSender<()>,
    /// The last replicated change that the plain file and the sinks have.
    last_plain_change: Option<ChangeId>,
    /// Since when and why records cannot be written.
    failure: Option<(Instant, String)>,
    /// How many bytes of the reserve the plain file, `requests` and `changes` have.
    copied_from_reserve: [usize; 3],
    /// When and why a write last failed although the files looked usable.
    failed_resumption: Option<(Instant, String)>,
}

pub(crate) fn start(shared: &Arc<Shared>) -> io::Result<()> {
    let (request_sync, requests) = mpsc::sync_channel(1);
    let Outputs { plain_file, store, .. } = &shared.outputs;
    if plain_file.is_some() || store.is_some() {
        let shared = shared.clone();
        EssentialTask::AuditSync.spawn_thread(
            "audit-sync",
            move || sync(&shared, &requests),
            drop,
        )?;
    }
    // A crash may have come between the plain file and the store.
    let in_store = shared.outputs.last_change(LogName::Requests);
    let last_plain_change = plain_file.as_ref().map_or(in_store, |file| file.last_change(in_store));
    let writer = Writer {
        shared: shared.clone(),
        request_sync,
        last_plain_change,
        failure: None,
        copied_from_reserve: [0; 3],
        failed_resumption: None,
    };
    EssentialTask::AuditWriter.spawn_thread("audit-writer", move || writer.run(), drop).map(drop)
}

fn sync(shared: &Shared, requests: &Receiver<()>) {
    while requests.recv().is_ok() {
        EssentialTask::AuditSync.panic_point();
        thread::sleep(SYNC_DELAY);
        // This sync also serves a request that came meanwhile.
        let _ = requests.try_recv();
        if let Err(error) = shared.outputs.sync() {
            *lock(&shared.sync_error) = Some(error);
        }
    }
}

impl Writer {
    fn run(mut self) {
        let (mut has_reserved_lines, mut spare) = (true, Batch::default());
        loop {
            let mut batch = self.shared.queue.next_batch(IDLE_INTERVAL, spare);
            EssentialTask::AuditWriter.panic_point();
            batch.checks |= has_reserved_lines;
            let result = self.write(&mut batch);
            has_reserved_lines &= result.is_err();
            self.shared.queue.has_failed.store(result.is_err(), Ordering::Relaxed);
            if let (Err(error), None) = (&result, &self.failure) {
                tracing::error!(%error, "cannot write the audit trail; all requests fail until it can be written");
                self.failure = Some((Instant::now(), error.to_string()));
            }
            if batch.is_last
                && let Some(Err(error)) =
                    self.shared.outputs.store.as_ref().map(|store| store.checkpoint(true))
            {
                tracing::warn!(%error, "the end of the audit trail is not signed; the next start does that");
            }
            let _ = batch.result.set(result.map_err(|error| error.to_string().into()));
            if batch.is_last {
                return;
            }
            spare = batch;
        }
    }

    fn write(&mut self, batch: &mut Batch) -> io::Result<()> {
        let shared = self.shared.clone();
        let outputs = &shared.outputs;
        lock(&shared.sync_error).take().map_or(Ok(()), Err)?;
        if let Some(file) = outputs.plain_file.as_ref().filter(|_| batch.reopens) {
            match file.reopen() {
                Ok(()) => tracing::info!("SIGHUP: the audit file was opened again"),
                Err(error) => tracing::error!(%error, "SIGHUP: the audit file cannot be opened"),
            }
        }
        if batch.checks || self.failure.is_some() {
            outputs.check((shared.clock)())?;
            // Each attempt may leave a line in one output, so do not try for each request.
            if let Some((_, cause)) =
                self.failed_resumption.as_ref().filter(|(at, _)| at.elapsed() < IDLE_INTERVAL)
            {
                return Err(io::Error::other(cause.clone()));
            }
            self.resume().inspect_err(|error| {
                self.failed_resumption = Some((Instant::now(), error.to_string()))
            })?;
        } else {
            outputs.check_size()?;
        }
        if let Some(counts) = lock(&shared.strangers).take_counts(batch.is_last) {
            batch.lines.extend(shared.trail_event("CountUnauthenticatedRequests", counts));
        }
        let has_changes = self.append(batch)?;
        if batch.syncs || shared.syncs_before_reply {
            outputs.sync()?;
        } else if has_changes || !batch.lines.is_empty() {
            let _ = self.request_sync.try_send(());
        }
        Ok(())
    }

    /// Writes the lines of a batch and the new changes in its View. Each output keeps its own place
    /// among the changes, so none gets one twice after a failure. Returns whether there were any.
    fn append(&mut self, batch: &Batch) -> io::Result<bool> {
        let outputs = &self.shared.outputs;
        let [mut plain, mut requests, mut changes] = <[ChangeLines; 3]>::default();
        let (written, mut last) = (*lock(&self.shared.last_change), None);
        if let Some((node, view)) = &batch.view {
            let [in_requests, in_changes] =
                [LogName::Requests, LogName::Changes].map(|log| outputs.last_change(log));
            for change in changes_after(view, written) {
                let id = change_id(view, change.number);
                let (line, is_own) = (Rc::new(change_line(view, change)), change.node_id == node.0);
                let leaf = outputs.store.as_ref().and_then(|_| Leaf::of_line(&line));
                for (lines, is_wanted) in [
                    (&mut plain, is_own && id.is_after(self.last_plain_change)),
                    (&mut requests, is_own && id.is_after(in_requests)),
                    (&mut changes, id.is_after(in_changes)),
                ] {
                    if is_wanted {
                        lines.lines.push(line.clone());
                        lines.leaves.extend(leaf);
                    }
                }
                last = Some(id);
            }
        }
        let advanced = |before| last.filter(|last| last.is_after(before)).or(before);
        if let Err(error) = outputs.append_plain(&plain.before(&batch.lines)) {
            // A full disk may have taken the first lines.
            if let Some(file) = outputs.plain_file.as_ref().filter(|_| last.is_some()) {
                self.last_plain_change = file.last_change(self.last_plain_change);
            }
            return Err(error);
        }
        self.last_plain_change = advanced(self.last_plain_change);
        for (log, first, others, other_leaves) in [
            (LogName::Requests, requests, &batch.lines, &batch.leaves[..]),
            (LogName::Changes, changes, &batch.local_changes, &[]),
        ] {
            let (lines, leaves) = (first.before(others), first.leaves_before(other_leaves));
            if !lines.is_empty() || last.is_some() {
                outputs.append(log, &lines, &leaves, advanced(outputs.last_change(log)))?;
            }
        }
        *lock(&self.shared.last_change) = last.or(written);
        Ok(last.is_some())
    }

    /// Writes what operators did while the trail could not be written, and a record of the failure.
    fn resume(&mut self) -> io::Result<()> {
        let shared = self.shared.clone();
        let (mut reserve, mut batch) = (shared.reserve.as_ref().map(lock), Batch::default());
        let reserved = reserve.as_ref().map_or(&[][..], |reserve| reserve.lines());
        if reserved.is_empty() && self.failure.is_none() {
            return Ok(());
        }
        let outputs = [None, Some(LogName::Requests), Some(LogName::Changes)];
        for (log, copied) in outputs.into_iter().zip(&mut self.copied_from_reserve) {
            let is_wanted = |line: &&[u8]| {
                log != Some(LogName::Changes)
                    || Record::parse(line).is_some_and(|one| one.read_only != Some(true))
            };
            let lines =
                reserved[*copied..].split_inclusive(|byte| *byte == b'\n').filter(is_wanted);
            let lines = Vec::from_iter(lines).concat();
            match log {
                None => shared.outputs.append_plain(&lines)?,
                Some(log) if reserve.as_ref().is_some_and(|reserve| reserve.has_found_lines) => {
                    shared.outputs.adopt(log, &lines)?
                }
                Some(log) => shared.outputs.append(log, &lines, &[], None)?,
            }
            *copied = reserved.len();
        }
        if let Some((since, cause)) = &self.failure {
            let reads = reserve.as_mut().map_or(0, |reserve| reserve.take_unrecorded_reads());
            let details = Parameters::new().text("cause", &Some(cause.clone()));
            let details = details.count("seconds", since.elapsed().as_secs());
            let details = details.count("unrecordedOperatorReads", reads);
            batch.lines.extend(shared.trail_event("ResumeAuditTrail", details));
        }
        self.append(&batch)?;
        shared.outputs.sync()?;
        self.copied_from_reserve = [0; 3];
        reserve.as_mut().map_or(Ok(()), |reserve| reserve.clear())?;
        if self.failure.take().is_some() {
            tracing::info!("the audit trail can be written again");
        }
        Ok(())
    }
}

/// The lines of replicated changes for one output, and their hashes.
#[derive(Default)]
struct ChangeLines {
    lines: Vec<Rc<Vec<u8>>>,
    leaves: Vec<Leaf>,
}

impl ChangeLines {
    /// The changes come first, because the other requests of a batch may have seen them.
    fn before<'a>(&self, others: &'a [u8]) -> Cow<'a, [u8]> {
        if self.lines.is_empty() {
            return others.into();
        }
        Vec::from_iter(self.lines.iter().map(|line| &line[..]).chain([others])).concat().into()
    }

    /// Returns the hashes of the first lines of [`Self::before`].
    fn leaves_before<'a>(&self, others: &'a [Leaf]) -> Cow<'a, [Leaf]> {
        if self.lines.is_empty() {
            return others.into();
        }
        [&self.leaves, others].concat().into()
    }
}
