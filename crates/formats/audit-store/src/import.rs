//! Copies the plain file of an earlier release into the log `earlier`, so that searches find its
//! records. The file is only read.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::blocks::read_blocks;
use crate::change_id::ChangeId;
use crate::files::unless_missing;
use crate::log::Log;
use crate::note::{Signer, Verifier};
use crate::record::{event_id_of, is_of_earlier_release, split_lines};

/// Says how far the import of an earlier release's audit file has come.
pub(crate) const PLAN_FILE: &str = "earlier.json";
const BYTES_PER_STEP: u64 = 64 << 20;
/// Of a larger file, only the end is copied. Packed, that takes about half of the store.
const MAX_BYTES_PER_STORE_BYTE: u64 = 4;
/// How much of the plain file's end is read to find its last record.
const TAIL_BYTES: u64 = 1 << 20;

/// The part of the plain file that is copied: what existed when the store was created, or what an
/// earlier release appended after a rollback.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Plan {
    /// How many plans came before. From the second on, the store has this version's records already.
    number: u64,
    inode: u64,
    start: u64,
    end: u64,
    /// Whether records before `start` are left out for their size.
    is_cut: bool,
    /// Lets the copy go on after a restart, once the node signs.
    note: String,
}

impl Plan {
    /// Plans the copy of `file` from `offset` on.
    fn new(number: u64, file: &fs::Metadata, offset: u64, store_bytes: u64) -> Self {
        let most = store_bytes.saturating_mul(MAX_BYTES_PER_STORE_BYTE);
        let start = offset.max(file.len().saturating_sub(most));
        Self {
            number,
            inode: file.ino(),
            start,
            end: file.len(),
            is_cut: start > offset,
            note: String::new(),
        }
    }

    fn text(&self) -> String {
        let Self { number, inode, start, end, .. } = self;
        format!("keystead audit import\n{number} {inode} {start} {end}\n")
    }

    fn save(&self, store_dir: &Path) -> io::Result<()> {
        keystead_files::atomic::replace(&store_dir.join(PLAN_FILE), &serde_json::to_vec(self)?)
    }

    /// The log stores the offset in the file as its last change.
    fn offset(&self, log: &Log) -> u64 {
        let copied = log.last_change().filter(|copied| copied.stream == self.number);
        copied.map_or(self.start, |copied| copied.number)
    }

    /// Returns the next plan if an earlier release has written to the file since this one.
    fn after_rollback(&self, path: &Path, log: &Log, store_bytes: u64) -> Option<Self> {
        let file = path.metadata().ok().filter(fs::Metadata::is_file)?;
        let is_same = file.ino() == self.inode && file.len() >= self.end;
        let has_grown = !is_same || file.len() > self.end;
        let offset = if is_same { self.offset(log) } else { 0 };
        (has_grown && ends_with_earlier_record(path).ok()?)
            .then(|| Self::new(self.number.saturating_add(1), &file, offset, store_bytes))
    }
}

pub(crate) struct Import {
    plan: Plan,
    /// Stays open, so that the file may be rotated. `None` if it was gone at the start.
    file: Option<File>,
}

impl Import {
    /// Returns the unfinished import of a store, and plans one if `plain_file` needs it.
    pub fn open(
        (store_dir, store_bytes): (&Path, u64),
        plain_file: Option<&Path>,
        log: &Log,
    ) -> io::Result<Option<Self>> {
        let path = store_dir.join(PLAN_FILE);
        let saved = unless_missing(fs::read(&path))?;
        let saved = saved.map(|text| serde_json::from_slice::<Plan>(&text).unwrap_or_default());
        let new = match &saved {
            Some(saved) => plain_file.and_then(|file| saved.after_rollback(file, log, store_bytes)),
            None => {
                let file = plain_file.and_then(|path| path.metadata().ok()).filter(|f| f.is_file());
                Some(file.map_or_else(Plan::default, |file| Plan::new(0, &file, 0, store_bytes)))
            }
        };
        if let Some(plan) = &new {
            // On a full disk the next start plans again. Searches show each record once.
            let _ = plan.save(store_dir);
        }
        let plan = new.or(saved).unwrap_or_default();
        let file = plain_file.and_then(|path| find_by_inode(path, plan.inode));
        Ok((plan.offset(log) < plan.end).then_some(Self { plan, file }))
    }

    pub fn is_signed(&self, verifier: &Verifier) -> bool {
        verifier.open(&self.plan.note).is_some_and(|(text, _)| text == self.plan.text())
    }

    pub fn sign(&mut self, store_dir: &Path, signer: &Signer) -> io::Result<()> {
        self.plan.note = signer.sign(&self.plan.text())?;
        self.plan.save(store_dir)
    }

    /// Leaves a plan with nothing to copy.
    pub fn end(self, store_dir: &Path) {
        let Plan { number, end, .. } = self.plan;
        // If this fails, the next start finds the same plan finished, or refuses it again.
        let _ =
            Plan { number: number.saturating_add(1), start: end, note: String::new(), ..self.plan }
                .save(store_dir);
    }

    /// Returns the bytes of the file that are still to be copied.
    pub fn rest(&self, log: &Log) -> Range<u64> {
        self.plan.offset(log)..self.plan.end
    }

    /// Copies the next part. Returns whether the import has ended.
    pub fn step(&mut self, log: &Log) -> io::Result<bool> {
        let (start, stream) = (self.plan.offset(log), self.plan.number);
        let (mut offset, end) = (start, self.plan.end.min(start + BYTES_PER_STEP));
        if let Some(file) = &mut self.file {
            file.seek(SeekFrom::Start(start))?;
            read_blocks(file.take(end - start), |lines| {
                let lines = &lines[..memchr::memrchr(b'\n', lines).map_or(0, |at| at + 1)];
                offset += lines.len() as u64;
                let is_wanted = |line: &&[u8]| stream == 0 || is_of_earlier_release(line);
                let wanted = lines.split_inclusive(|byte| *byte == b'\n').filter(is_wanted);
                log.append(
                    &Vec::from_iter(wanted).concat(),
                    Some(ChangeId { stream, number: offset }),
                )
            })?;
        }
        if offset > start && end < self.plan.end {
            return Ok(false);
        }
        if self.plan.is_cut || end < self.plan.end || self.file.is_none() {
            tracing::warn!("only a part of the earlier audit file can be searched on this node");
        }
        log.prepare(0)?;
        log.append(b"", Some(ChangeId { stream, number: self.plan.end }))?;
        Ok(true)
    }
}

fn ends_with_earlier_record(path: &Path) -> io::Result<bool> {
    let (mut file, mut tail) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
    file.take(TAIL_BYTES).read_to_end(&mut tail)?;
    let last = split_lines(&tail).filter(|line| event_id_of(line).is_some()).last();
    Ok(last.is_some_and(is_of_earlier_release))
}

/// Opens the file with this inode at `path`, or beside it if it was rotated.
fn find_by_inode(path: &Path, inode: u64) -> Option<File> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let beside = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut all = std::iter::once(path.to_owned()).chain(beside);
    let is_it = |file: fs::Metadata| file.is_file() && file.ino() == inode;
    File::open(all.find(|path| path.metadata().is_ok_and(is_it))?).ok()
}
