//! Writes the segments of one place. Each member runs a writer: the leader's writes at once, and the
//! others only what is overdue.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_background::{Next, Periodic, idle, repeat};
use keystead_lifecycle::backup::proto::{self, LogEntry, SegmentHeader};
use keystead_object_store::ErrorKind;
use keystead_raft::{CommittedEntry, Landmark};
use keystead_state_machine::View;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::archiver::{Archiver, IDLE_POLL_INTERVAL, POLL_INTERVAL};
use super::bases;
use super::end::EndSearch;
use crate::archive::folder::random_id;
use crate::archive::names::{BaseName, SegmentName};
use crate::archive::segment;
use crate::archive::status::End;

/// The least time between two segments of the leader, unless key material waits.
const SEGMENT_INTERVAL: Duration = Duration::from_millis(500);
/// The least time between two segments that have only bookkeeping.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// How long the first of the other members leaves a change to the leader, and each further one more.
const PATIENCE: Duration = Duration::from_millis(1000);
const PATIENCE_STEP: Duration = Duration::from_millis(200);
/// Other members wait this many times as long before they write bookkeeping or a base.
const LONG_PATIENCE: u32 = 4;
pub const RETRY_DELAY: Duration = Duration::from_millis(250);
/// A round lists before it reads or writes, and a store may refuse only the latter. So after a few
/// refusals, a round takes the time that the store is owed for two requests, and leaves some to others.
const REFUSED_ROUND: Duration = Duration::from_secs(15);
const QUICK_REFUSED_ROUNDS: u32 = 3;

pub struct Writer<'a> {
    archiver: &'a Archiver<'a>,
    pub search: EndSearch,
    end: Option<End>,
    /// When this node last saw the end move.
    advanced_at: Instant,
    /// When the leader may write the next changes.
    next_segment_at: Instant,
    /// Whether this node's log does not reach back to the end.
    has_gap: bool,
    /// A base that is written, while the segment after it is not.
    unlinked_base: Option<(BaseName, Arc<View>)>,
    /// How many rounds in a row the store has refused.
    refused_rounds: u32,
}

impl Periodic for Writer<'_> {
    async fn run_once(&mut self) -> Next {
        self.write_once().await;
        idle(self.wait_until_due()).await;
        Next::Now
    }
}

impl<'a> Writer<'a> {
    pub fn new(archiver: &'a Archiver<'a>) -> Self {
        Self {
            archiver,
            search: EndSearch::default(),
            end: None,
            advanced_at: Instant::now(),
            next_segment_at: Instant::now(),
            has_gap: false,
            unlinked_base: None,
            refused_rounds: 0,
        }
    }

    pub fn run(self) -> BoxFuture<'a, ()> {
        repeat(self)
    }

    /// Writes what is due. After a failure, it waits until the next attempt may follow.
    pub async fn write_once(&mut self) {
        let began = Instant::now();
        let result = self.write_if_due().await;
        match result.as_ref().err().and_then(ErrorKind::of) {
            Some(ErrorKind::Refused | ErrorKind::Throttled) => self.refused_rounds += 1,
            _ => self.refused_rounds = 0,
        }
        if !self.archiver.place.report_segments(&result) {
            sleep(RETRY_DELAY).await;
        }
        if self.refused_rounds > QUICK_REFUSED_ROUNDS {
            sleep_until(began + REFUSED_ROUND).await;
        }
    }

    pub async fn find_end(&mut self) -> io::Result<()> {
        let end = self.search.find(self.archiver, self.end).await?;
        self.set_end(end);
        self.archiver.handover().wants_search = false;
        Ok(())
    }

    async fn wait_until_due(&self) {
        let Archiver { node, place, .. } = self.archiver;
        while !place.lock().is_unavailable && !self.archiver.handover().wants_search {
            let (view, now) = (node.view(), Instant::now());
            if self.archiver.handover().wants_state {
                self.offer_state(&view);
            }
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
        if view.applied_index() <= last || node.has_diverged() || node.fork().is_some() {
            return None;
        }
        if self.archiver.handover().wants_state {
            return Some(self.advanced_at);
        }
        let patience = self.patience();
        if view.last_change_index() <= last {
            let answer = place.lock().roll_call_answer;
            if let Some((_, answered_at)) = answer.filter(|(index, _)| *index > last) {
                return Some(answered_at + patience);
            }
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
        let material_waits = view.strict_archive().waiting().any(|(index, _)| index > last);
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
        let node = self.archiver.node;
        // The leader looks, too: a place that was emptied or replaced no longer has the known end.
        self.find_end().await?;
        let view = node.view();
        if !self.is_due(&view) {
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
            let is_wanted = self.archiver.handover().wants_state;
            if is_wanted || self.archiver.place.is_base_due(&view) {
                self.offer_state(&view);
            }
        }
        Ok(())
    }

    /// Offers a state for the next base, if the archive ends with it.
    fn offer_state(&self, view: &Arc<View>) {
        let is_at_end = self.end.is_some_and(|end| end.segment.last == view.applied_index());
        if is_at_end && !self.archiver.node.has_diverged() {
            let mut handover = self.archiver.handover();
            handover.wants_state = false;
            handover.state = Some(Arc::clone(view));
            self.archiver.base_offered.notify_one();
        }
    }

    async fn start_from_base(&mut self, view: Arc<View>) -> io::Result<()> {
        let folder = self.archiver.folder.essential();
        let (base, view) = match self.unlinked_base.clone() {
            Some((base, view)) if folder.bases().await?.contains(&base) => (base, view),
            _ => (bases::write_base(self.archiver, &folder, Arc::clone(&view)).await?, view),
        };
        self.unlinked_base = Some((base, Arc::clone(&view)));
        let is_first = self.end.is_none();
        self.write_segment(base.index, Vec::new(), Some(base), &view).await?;
        if is_first && view.key_count() > 0 {
            let place = &self.archiver.place.location;
            tracing::warn!(place, "found no archive in this storage location, and started one");
        }
        self.archiver.handover().written_base = Some(base);
        self.archiver.base_offered.notify_one();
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
        let answers_roll_calls = self.archiver.place.lock().answers_roll_calls;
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
            answers_roll_calls,
        };
        folder.write(&header.path, segment::encode(&header, entries, keyring)?).await?;
        self.set_end(Some(End { segment: name, time, tenure: header.last_tenure }));
        Ok(())
    }

    fn set_end(&mut self, end: Option<End>) {
        if end != self.end {
            (self.end, self.advanced_at) = (end, Instant::now());
            (self.has_gap, self.unlinked_base) = (false, None);
        }
        self.archiver.place.lock().note_end(end);
        self.archiver.end_found.notify_one();
    }
}
