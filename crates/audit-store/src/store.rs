//! The directory of a node's audit trail, with its logs.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use crate::files::{self, lock};
use crate::import::Import;
use crate::log::{Log, LogName, remove_empty_end};
use crate::note::{Checkpoint, Signer, Verifier};
use crate::proof::{self, Proof};
use crate::query::Gap;
use crate::retention::{self, DropNote, Dropped, Retention};
use crate::segment::Segment;
use crate::verify::{Progress, Report, Verification};

/// A segment takes this part of the size limit before it is packed, within the bounds below.
const SEGMENTS_PER_STORE: u64 = 16;
const SEGMENT_BYTES: Range<u64> = 64 * 1024..64 << 20;
/// A segment is closed after this many seconds, or after a tenth of its time to live.
const MAX_SEGMENT_AGE: u64 = 24 * 3600;

/// A checkpoint in the replicated state.
#[derive(Debug, Clone)]
pub struct Anchor {
    pub checkpoint: Checkpoint,
    /// When it was anchored, in seconds.
    pub time: u64,
    /// Whether it has this node's id. A recovered node has a new id, but keeps its trees.
    pub is_own: bool,
}

pub struct Store {
    dir: PathBuf,
    retention: Retention,
    logs: [Log; 3],
    signer: OnceLock<Signer>,
    drop_note: Mutex<DropNote>,
    anchors_at_start: OnceLock<Vec<Anchor>>,
    /// The time of the last maintenance, in seconds.
    now: AtomicU64,
    /// Held while files are packed, dropped, verified or proved. Contains the unfinished import.
    maintenance: Mutex<Option<Import>>,
    is_importing: AtomicBool,
    adopted: Vec<(LogName, Range<u64>)>,
    /// `None` if the store is only read.
    lock: Option<File>,
}

impl Store {
    /// Opens a directory for writing, and creates it if it is missing. A new store copies what
    /// `plain_file` has now.
    pub fn open(dir: &Path, retention: Retention, plain_file: Option<&Path>) -> io::Result<Self> {
        files::create_dir(dir)?;
        rustix::fs::access(dir, rustix::fs::Access::WRITE_OK)?;
        let lock = File::open(dir)?;
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(io::Error::other("another node uses this directory"));
        }
        LogName::ALL.iter().try_for_each(|log| remove_empty_end(&dir.join(log.as_str())))?;
        let mut store = Self { lock: Some(lock), ..Self::load(dir, retention)? };
        for log in &store.logs {
            let adopted = log.resume()?;
            store.adopted.extend((!adopted.is_empty()).then_some((log.name, adopted)));
        }
        let earlier = store.log(LogName::Earlier);
        let import = Import::open((dir, retention.max_bytes), plain_file, earlier)?;
        (store.is_importing, store.maintenance) = (import.is_some().into(), Mutex::new(import));
        Ok(store)
    }

    /// Opens a directory or a copy of one, to search, verify or prove. Nothing is changed.
    pub fn open_read_only(dir: &Path) -> io::Result<Self> {
        dir.read_dir()?;
        if !LogName::ALL.iter().any(|log| dir.join(log.as_str()).is_dir()) {
            return Err(files::invalid(
                "it has neither `requests` nor `changes`: it is no audit trail",
            ));
        }
        let all = u64::MAX;
        let (keep_requests_for, keep_changes_for, max_bytes) = (all, all, all);
        let drops_at_limit = false;
        Self::load(
            dir,
            Retention { keep_requests_for, keep_changes_for, max_bytes, drops_at_limit },
        )
    }

    fn load(dir: &Path, retention: Retention) -> io::Result<Self> {
        let segment_bytes = retention.max_bytes / SEGMENTS_PER_STORE;
        let segment_bytes = segment_bytes.clamp(SEGMENT_BYTES.start, SEGMENT_BYTES.end);
        let [earlier, requests, changes] =
            LogName::ALL.map(|name| Log::load(dir, name, segment_bytes));
        Ok(Self {
            dir: dir.to_owned(),
            retention,
            logs: [earlier?, requests?, changes?],
            signer: OnceLock::new(),
            drop_note: Mutex::new(DropNote::read(dir)),
            anchors_at_start: OnceLock::new(),
            now: AtomicU64::new(0),
            maintenance: Mutex::new(None),
            is_importing: AtomicBool::new(false),
            adopted: Vec::new(),
            lock: None,
        })
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn retention(&self) -> &Retention {
        &self.retention
    }

    pub fn log(&self, name: LogName) -> &Log {
        &self.logs[name as usize]
    }

    pub(crate) fn logs(&self) -> &[Log] {
        &self.logs
    }

    /// Returns the numbers of the records after the last signed checkpoint, as a crash leaves
    /// them. The node signs them as it finds them.
    pub fn adopted(&self) -> &[(LogName, Range<u64>)] {
        &self.adopted
    }

    pub fn bytes_on_disk(&self) -> u64 {
        let segments = self.logs.iter().flat_map(Log::own_segments);
        segments.map(|segment| segment.contents().bytes_on_disk).sum()
    }

    pub fn sync(&self) -> io::Result<()> {
        self.logs.iter().try_for_each(Log::sync)
    }

    /// Lets the store sign from now on. Returns the logs whose files do not continue their anchors.
    pub fn start_signing(
        &self,
        signer: Signer,
        mut anchors: Vec<Anchor>,
    ) -> io::Result<Vec<LogName>> {
        let (_alone, mut note) = (lock(&self.maintenance), lock(&self.drop_note));
        anchors.retain(|anchor| anchor.is_own || self.has_tree(&anchor.checkpoint.origin));
        if !note.is_valid(signer.verifier()) {
            // Only a node that has never anchored can have dropped records without a key.
            if anchors.is_empty() { note.write(Some(&signer))? } else { note.forget() }
        }
        let checkpoints: Vec<_> = anchors.iter().map(|anchor| anchor.checkpoint.clone()).collect();
        let (first_kept, mut restarted) = (note.first_kept(), Vec::new());
        for log in &self.logs {
            // Finish a drop that a crash interrupted.
            for segment in log.segments() {
                let kept_from = first_kept.get(&segment.origin).copied().unwrap_or_default();
                if segment.first < kept_from && segment.contents().end <= kept_from {
                    log.remove(&segment)?;
                }
            }
            let of_log =
                anchors.iter().filter(|anchor| log.name.has_origin(&anchor.checkpoint.origin));
            let newest =
                of_log.max_by_key(|anchor| anchor.time).filter(|_| log.name != LogName::Earlier);
            let is_gone = newest.is_some_and(|anchor| !self.has_tree(&anchor.checkpoint.origin));
            if log.start_tree_unless_trusted(&signer, &checkpoints)? || is_gone {
                restarted.push(log.name);
            }
        }
        self.anchors_at_start.get_or_init(|| anchors);
        self.signer.get_or_init(|| signer);
        Ok(restarted)
    }

    fn has_tree(&self, origin: &str) -> bool {
        self.logs.iter().flat_map(Log::segments).any(|segment| segment.origin == origin)
    }

    /// Returns whether the files should reach an anchor. A tree that is gone as a whole is missed
    /// for as long as requests are kept.
    pub fn answers_for(&self, anchor: &Anchor) -> bool {
        let age = self.now.load(Ordering::Relaxed).saturating_sub(anchor.time);
        (anchor.is_own && age < self.retention.keep_requests_for)
            || self.has_tree(&anchor.checkpoint.origin)
    }

    pub fn verifier(&self) -> Option<&Verifier> {
        self.signer.get().map(Signer::verifier)
    }

    /// Puts all records on disk and into the journals. Returns the latest signed checkpoint of each
    /// log, with its note. `closes` also ends the open segments, before the node stops.
    pub fn checkpoint(&self, closes: bool) -> io::Result<Vec<(Checkpoint, String)>> {
        let signer = self.signer.get();
        let results: Vec<_> = self.logs.iter().map(|log| log.checkpoint(signer, closes)).collect();
        results.into_iter().try_for_each(|result| result.map(drop))?;
        Ok(signer.iter().flat_map(|_| self.logs.iter().filter_map(Log::last_signed)).collect())
    }

    /// Does a bounded part of the background work: imports, packs and drops. `now` is in seconds.
    /// Returns whether more work waits.
    pub fn maintain(&self, now: u64, report: impl FnMut(Dropped)) -> io::Result<bool> {
        let mut import = lock(&self.maintenance);
        self.now.store(now, Ordering::Relaxed);
        let (packed, signer) = (self.pack_some(now), self.signer.get());
        // Packing needs space, so records are dropped also if it failed. But a store that has signed
        // before waits for its key, or its note would look forged.
        let mut note = lock(&self.drop_note);
        if signer.is_some()
            || !(note.is_signed() || self.logs.iter().any(|log| log.last_signed().is_some()))
        {
            let limits = (&self.retention, now, self.bytes_on_disk());
            retention::enforce(&self.logs, limits, (&mut note, signer), report)?;
        }
        drop(note);
        if packed? {
            return Ok(true);
        }
        let Some(unfinished) = import.as_mut() else { return Ok(false) };
        let earlier = self.log(LogName::Earlier);
        if unfinished.step(earlier)? {
            *import = None;
            self.is_importing.store(false, Ordering::Release);
            earlier.checkpoint(self.signer.get(), true)?;
        }
        Ok(true)
    }

    /// Packs the closed segments, but at most one store's worth. Returns whether it packed any.
    fn pack_some(&self, now: u64) -> io::Result<bool> {
        let mut has_packed = false;
        for log in &self.logs {
            let max_age = MAX_SEGMENT_AGE.min(self.retention.keep_for(log.name) / 10);
            if log.name != LogName::Earlier {
                log.close_if_older(now.saturating_sub(max_age));
            }
            if log.has_closed_unfinished_segment() {
                log.checkpoint(self.signer.get(), false)?;
            }
            let is_ready = |segment: &Arc<Segment>| {
                let contents = segment.contents();
                contents.is_finished && contents.plain.is_some()
            };
            for segment in
                log.own_segments().into_iter().filter(is_ready).take(SEGMENTS_PER_STORE as usize)
            {
                segment.pack()?;
                has_packed = true;
            }
        }
        Ok(has_packed)
    }

    /// Builds each missing index again.
    pub fn restore_indexes(&self) -> io::Result<()> {
        let _alone = lock(&self.maintenance);
        self.logs.iter().flat_map(Log::own_segments).try_for_each(|segment| segment.restore_index())
    }

    /// A node starts a segment of requests when it starts, and never drops the last one.
    pub fn is_copy_without_requests(&self) -> bool {
        self.lock.is_none() && self.log(LogName::Requests).segments().is_empty()
    }

    /// Returns the records that should exist by their numbers, but are in no segment.
    pub(crate) fn gaps(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        let mut add = |log, (since, until): (u64, u64), cause: &str| {
            let (since, until) = (since.min(until), since.max(until));
            gaps.push(Gap { member: String::new(), log, since, until, cause: cause.to_owned() });
        };
        if self.is_importing.load(Ordering::Acquire) {
            add(
                LogName::Earlier,
                (0, u64::MAX),
                "the file of the earlier release is still being read",
            );
        }
        if self.is_copy_without_requests() {
            add(LogName::Requests, (0, u64::MAX), "their files are missing");
        }
        let note = lock(&self.drop_note);
        for log in &self.logs {
            // For each tree, the number after its last record so far, and that record's time.
            let mut ends: BTreeMap<String, (u64, u64)> =
                note.first_kept().into_iter().map(|(origin, first)| (origin, (first, 0))).collect();
            for segment in log.segments() {
                let (contents, end) =
                    (segment.contents(), ends.entry(segment.origin.clone()).or_default());
                if segment.first > end.0 {
                    add(log.name, (end.1, contents.span.earliest), "their files are missing");
                }
                *end = (end.0.max(contents.end), end.1.max(contents.span.latest));
            }
            let anchors = self.anchors_at_start.get().into_iter().flatten();
            for whole @ Anchor { checkpoint: anchor, time, .. } in anchors {
                let (end, latest) = ends.get(&anchor.origin).copied().unwrap_or_default();
                if log.name.has_origin(&anchor.origin)
                    && anchor.size > end
                    && self.answers_for(whole)
                {
                    add(log.name, (latest, *time), "their files are missing");
                }
            }
        }
        gaps
    }

    /// Checks the files against the checkpoints in them and against `anchors`, from `progress` on,
    /// until `deadline`. A store that is being written signs its records first.
    pub fn verify(
        &self,
        (verifier, anchors): (&Verifier, &[Checkpoint]),
        progress: Progress,
        deadline: Instant,
    ) -> io::Result<Report> {
        let _alone = lock(&self.maintenance);
        let (mut anchors, mut logs) = (anchors.to_vec(), Vec::new());
        for log in &self.logs {
            let signer = self.signer.get();
            let boundary = signer.map(|_| log.checkpoint(signer, false)).transpose()?;
            anchors.extend(boundary.as_ref().and_then(|boundary| boundary.checkpoint.clone()));
            logs.push((log.name, &*log.dir, boundary));
        }
        Verification::new(verifier, anchors, &DropNote::read(&self.dir), progress)
            .run(&logs, deadline)
    }

    /// Proves that the record with this event id is in one of the logs, if it is.
    pub fn prove(&self, event_id: &str) -> io::Result<Option<Proof>> {
        let _alone = lock(&self.maintenance);
        if self.signer.get().is_some() {
            self.checkpoint(false)?;
        }
        self.logs.iter().rev().find_map(|log| proof::prove(log, event_id).transpose()).transpose()
    }
}
