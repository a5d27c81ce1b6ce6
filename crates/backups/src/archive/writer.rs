//! Writes the segments of one place. Each member runs a writer: the leader's writes at once, and the
//! others only what is overdue.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_crypto::keyring::Keyring;
use keystead_lifecycle::backup::proto::{self, LogEntry, SegmentHeader};
use keystead_raft::{CommittedEntry, Landmark, Node};
use keystead_state::proto::ConfirmArchived;
use keystead_state::proto::command::Operation;
use keystead_state::{Command, View, required_version};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::bases::{self, BaseEvent};
use super::end::{Archiver, BARRIER_RETRY_DELAY, BARRIER_TIMEOUT, End, EndSearch};
use super::folder::random_id;
use super::names::{ArchiveId, BaseName, SegmentName};
use super::segment;
use super::settings::ArchivePlace;
use super::status::Work;

/// How long a place that does not answer delays the start of a node.
const WITNESS_TIMEOUT: Duration = Duration::from_secs(10);
/// The least time between two segments of the leader, unless key material waits.
const SEGMENT_INTERVAL: Duration = Duration::from_millis(500);
/// The least time between two segments that have only bookkeeping.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// How long the first of the other members leaves a change to the leader, and each further one more.
const PATIENCE: Duration = Duration::from_millis(1000);
const PATIENCE_STEP: Duration = Duration::from_millis(200);
/// Other members wait this many times as long before they write bookkeeping or a base.
const LONG_PATIENCE: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(500);

struct Writer<'a> {
    archiver: &'a Archiver<'a>,
    search: EndSearch,
    end: Option<End>,
    /// When this node last saw the end move.
    advanced_at: Instant,
    /// When the leader may write the next changes.
    next_segment_at: Instant,
    /// Whether this node's log does not reach back to the end.
    has_gap: bool,
    /// A base that is written, while the segment after it is not.
    unlinked_base: Option<(BaseName, Arc<View>)>,
    base_events: mpsc::Sender<BaseEvent>,
    end_found: &'a Notify,
}

/// Asks a place as a witness, and then keeps the archive there.
pub fn write_forever<'a>(
    node: &'a Node,
    keyring: &'a Keyring,
    place: &'a ArchivePlace,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let folder = place.folder(wait_for_quorum(node).await);
        let (archiver, end_found) = (Archiver { node, keyring, place, folder }, Notify::new());
        let (base_events, events) = mpsc::channel(1);
        let mut writer = Writer {
            archiver: &archiver,
            search: EndSearch::default(),
            end: None,
            advanced_at: Instant::now(),
            next_segment_at: Instant::now(),
            has_gap: false,
            unlinked_base: None,
            base_events,
            end_found: &end_found,
        };
        tokio::join!(
            limit_wait_for_witness(node, place),
            note_changes(node, place),
            writer.run(),
            bases::keep_bases(&archiver, events),
            confirm_archived_material(node, place, &end_found),
        );
    })
}

async fn wait_for_quorum(node: &Node) -> ArchiveId {
    loop {
        let view = node.barrier_despite_holds(Instant::now() + BARRIER_TIMEOUT).await;
        if let Some(id) = view.ok().and_then(|view| ArchiveId::of(&view)) {
            return id;
        }
        sleep(BARRIER_RETRY_DELAY).await;
    }
}

async fn limit_wait_for_witness(node: &Node, place: &ArchivePlace) {
    sleep(WITNESS_TIMEOUT).await;
    if place.lock().answered_at.is_none() && node.fork().is_none() {
        let place = &place.location;
        tracing::warn!(
            place,
            "serving without a comparison with the archive, which does not answer"
        );
    }
    place.replace_read_hold(None);
}

/// Notes the times of changes, also while the writer waits for the place.
async fn note_changes(node: &Node, place: &ArchivePlace) {
    let mut view = node.view();
    loop {
        place.lock().note_change(view.last_change_index());
        let index = view.applied_index();
        drop(view);
        sleep(POLL_INTERVAL).await;
        view = node.view_after(index).await;
    }
}

/// Lets the key material serve that the place has.
async fn confirm_archived_material(node: &Node, place: &ArchivePlace, end_found: &Notify) {
    loop {
        let _ = timeout(IDLE_POLL_INTERVAL, end_found.notified()).await;
        let through = place.lock().through_index();
        if !place.lock().needs_base && node.view().strict_archive().waits_for(through) {
            let operation = Operation::ConfirmArchived(ConfirmArchived { through });
            let command = Command {
                principal: "system".into(),
                authorised_at: u64::MAX,
                version: required_version(&operation),
                operation: Some(operation),
                ..Command::default()
            };
            // If this fails, the material still waits in the next round.
            let _ = node.propose(command).await;
        }
    }
}

impl Writer<'_> {
    async fn run(&mut self) {
        let Archiver { node, place, .. } = self.archiver;
        while node.fork().is_none() {
            if place.report(Work::Segments, self.write_if_due().await).is_some() {
                self.wait_until_due().await;
            } else {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn wait_until_due(&self) {
        let Archiver { node, place, .. } = self.archiver;
        while !place.has_failed(Work::Segments) {
            let (view, now) = (node.view(), Instant::now());
            let due = self.due_at(&view).unwrap_or(now + IDLE_INTERVAL);
            if due <= now {
                return;
            }
            let hurries = view.strict_archive().is_on() && node.is_leader();
            let (index, has_changes) =
                (view.applied_index(), place.lock().unarchived_entries(&view) > 0);
            drop(view);
            if has_changes && !hurries {
                sleep_until(due.min(now + POLL_INTERVAL)).await;
            } else {
                let _ = timeout_at(due.min(now + IDLE_POLL_INTERVAL), node.view_after(index)).await;
            }
        }
    }

    fn due_at(&self, view: &View) -> Option<Instant> {
        let Archiver { node, place, .. } = self.archiver;
        let last = self.end.map_or(0, |end| end.segment.last);
        if view.applied_index() <= last || node.has_diverged() {
            return None;
        }
        let patience = self.patience();
        if view.last_change_index() <= last {
            return Some(self.advanced_at + IDLE_INTERVAL + patience * LONG_PATIENCE);
        }
        if !patience.is_zero() {
            let patience =
                patience * if self.has_gap || self.end.is_none() { LONG_PATIENCE } else { 1 };
            let mut status = place.lock();
            if status.behind_since().is_none() {
                status.note_change(view.last_change_index());
            }
            return status.behind_since().map(|since| since + patience);
        }
        let material_waits = view.strict_archive().unarchived().any(|one| one.index > last);
        Some(if material_waits { self.advanced_at } else { self.next_segment_at })
    }

    fn patience(&self) -> Duration {
        let node = self.archiver.node;
        if node.is_leader() {
            return Duration::ZERO;
        }
        let status = node.status();
        let earlier =
            status.members.iter().filter(|one| one.id < node.id() && Some(one.id) != status.leader);
        PATIENCE + earlier.take(2).map(|_| PATIENCE_STEP).sum::<Duration>()
    }

    fn is_due(&self, view: &View) -> bool {
        self.due_at(view).is_some_and(|due| due <= Instant::now())
    }

    async fn write_if_due(&mut self) -> io::Result<()> {
        let Archiver { node, place, .. } = self.archiver;
        // The leader looks, too: a place that was emptied or replaced no longer has the known end.
        let end = self.search.find(self.archiver, self.end).await?;
        self.set_end(end);
        place.replace_read_hold(None);
        let view = node.view();
        if !self.is_due(&view) || node.fork().is_some() {
            return Ok(());
        }
        if let Some(end) = self.end
            && let Some(entries) = node.entries_after(end.segment.last, &view).await?
        {
            return self.append(end.segment.last, entries, view).await;
        }
        self.has_gap = true;
        if self.is_due(&view) { self.start_from_base(view).await } else { Ok(()) }
    }

    async fn append(
        &mut self,
        after: u64,
        entries: Vec<CommittedEntry>,
        view: Arc<View>,
    ) -> io::Result<()> {
        let (began, last) = (Instant::now(), after + entries.len() as u64);
        let convert = |entry: CommittedEntry| LogEntry {
            command_id: entry.landmark.command_id().map(Vec::from).unwrap_or_default(),
            sealed_command: entry.sealed_command.into(),
        };
        self.write_segment(last, entries.into_iter().map(convert).collect(), None, &view).await?;
        if last == view.applied_index() {
            self.next_segment_at = began + SEGMENT_INTERVAL;
            if bases::is_due(self.archiver.place, &view) {
                // If the queue is full, the next segment asks again.
                let _ = self.base_events.try_send(BaseEvent::Due(view));
            }
        }
        Ok(())
    }

    async fn start_from_base(&mut self, view: Arc<View>) -> io::Result<()> {
        let (base, view) = match self.unlinked_base.clone() {
            Some((base, view)) if self.archiver.folder.bases().await?.contains(&base) => {
                (base, view)
            }
            _ => (bases::write_base(self.archiver, Arc::clone(&view)).await?, view),
        };
        self.unlinked_base = Some((base, Arc::clone(&view)));
        let is_first = self.end.is_none();
        self.write_segment(base.index, Vec::new(), Some(base), &view).await?;
        if is_first && view.key_count() > 0 {
            let place = &self.archiver.place.location;
            tracing::warn!(place, "found no archive in this place, and started one");
        }
        // If the queue is full, retention follows the next base.
        let _ = self.base_events.try_send(BaseEvent::Written(base));
        Ok(())
    }

    async fn write_segment(
        &mut self,
        last: u64,
        entries: Vec<LogEntry>,
        base: Option<BaseName>,
        view: &View,
    ) -> io::Result<()> {
        let Archiver { node, keyring, folder, .. } = self.archiver;
        let name = SegmentName { last, count: entries.len() as u64, id: random_id()? };
        let (time, state_digest) = match self.end {
            Some(end) if last < view.applied_index() => (end.time, Vec::new()),
            _ => (view.clock(), view.digest().to_bytes().to_vec()),
        };
        let convert = |one: Landmark| proto::Landmark {
            index: one.index(),
            term: one.leader().0,
            leader: one.leader().1,
            command_id: one.command_id().map(Vec::from).unwrap_or_default(),
        };
        let header = SegmentHeader {
            archive: folder.id.to_string(),
            path: name.to_string(),
            previous: self.end.map(|end| end.segment.to_string()).unwrap_or_default(),
            base: base.map(|base| base.to_string()).unwrap_or_default(),
            clock_ms: time.0,
            state_digest,
            landmarks: node.landmarks_through(last).await.into_iter().map(convert).collect(),
            sealed_roots: view.wrapped_root_keys().iter().cloned().map(Into::into).collect(),
            ancestry: view.lineage().last_tenure().map(|_| view.lineage().ancestry().clone()),
            last_tenure: view.lineage().last_tenure().copied(),
        };
        folder.write(&header.path, segment::encode(&header, entries, keyring)?).await?;
        self.set_end(Some(End { segment: name, time }));
        Ok(())
    }

    fn set_end(&mut self, end: Option<End>) {
        if end != self.end {
            (self.end, self.advanced_at) = (end, Instant::now());
            (self.has_gap, self.unlinked_base) = (false, None);
        }
        self.archiver.place.lock().note_end(end.map(|end| (end.segment.last, end.time)));
        self.end_found.notify_one();
    }
}
