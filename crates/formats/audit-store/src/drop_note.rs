//! The signed note of what retention has dropped, by which `verify` tells that from a theft.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::blocks::Span;
use crate::files::private_file;
use crate::log::LogName;
use crate::note::{Signer, Verifier};
use crate::runs::{DISORDER_SECONDS, Run};

pub(crate) const NOTE_FILE: &str = "dropped";
const NOTE_TITLE: &str = "keystead audit records dropped\n";
/// The note is padded to this size and overwritten in place, which also works on a full disk.
const NOTE_BYTES: usize = 4096;
const MAX_TREES_IN_NOTE: usize = 48;

/// Records that were gone or damaged when retention reached them.
#[derive(Debug, Clone)]
pub(crate) struct Loss {
    pub records: Run,
    /// When that was, in seconds.
    pub found: u64,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct DropNote {
    path: PathBuf,
    /// The file's text, with its signature if it has one.
    note: String,
    /// For each tree, the number of the first record that is kept. The latest drop comes last.
    first_kept: Vec<(String, u64)>,
    /// The time of each log's latest dropped record. Release 0.3.0 did not write it.
    pub dropped_until: BTreeMap<LogName, u64>,
    /// By origin.
    pub losses: BTreeMap<String, Loss>,
}

impl DropNote {
    /// Reads the note without checking its signature.
    pub fn read(store_dir: &Path) -> Self {
        let path = store_dir.join(NOTE_FILE);
        let note = fs::read_to_string(&path).unwrap_or_default().trim_end_matches(' ').to_owned();
        let mut read = Self { path, ..Self::default() };
        let lines = note.strip_prefix(NOTE_TITLE).unwrap_or_default().lines();
        for line in lines.take_while(|line| !line.is_empty()) {
            let words = Vec::from_iter(line.split(' '));
            match (&words[..], &Vec::from_iter(words.iter().flat_map(|word| word.parse()))[..]) {
                (&[origin, _], &[number]) => read.first_kept.push((origin.to_owned(), number)),
                (&["until", log, _], &[time]) => {
                    _ = read.dropped_until.insert(LogName::of_origin(log), time)
                }
                (&["lost", origin, ..], &[first, end, earliest, latest, found]) => {
                    let records = Run { numbers: first..end, span: Span { earliest, latest } };
                    read.losses.insert(origin.to_owned(), Loss { records, found });
                }
                _ => {}
            }
        }
        Self { note, ..read }
    }

    pub fn is_empty(&self) -> bool {
        self.first_kept.is_empty() && self.dropped_until.is_empty() && self.losses.is_empty()
    }

    /// Returns whether the note claims nothing, or has the signature of a key of at most this age.
    pub fn is_valid(&self, verifier: &Verifier, max_age: usize) -> bool {
        self.is_empty() || verifier.open(&self.note).is_some_and(|(_, age)| age <= max_age)
    }

    pub fn is_signed(&self) -> bool {
        self.note.contains("\n\n")
    }

    pub fn forget(&mut self) {
        *self = Self { path: self.path.clone(), ..Self::default() };
    }

    pub fn first_kept(&self) -> BTreeMap<String, u64> {
        self.first_kept.iter().cloned().collect()
    }

    /// Gives the file its space on the disk, unless it has that. Padding alone is an empty note.
    pub fn allocate(&self) -> io::Result<()> {
        if self.path.metadata().is_ok_and(|file| file.len() > 0) {
            return Ok(());
        }
        let file = private_file().create(true).truncate(false).open(&self.path)?;
        file.write_all_at(&[b' '; NOTE_BYTES], 0)?;
        file.sync_data()
    }

    pub fn write(&mut self, signer: Option<&Signer>) -> io::Result<()> {
        let mut text = NOTE_TITLE.to_owned();
        text.extend(self.first_kept.iter().map(|(origin, number)| format!("{origin} {number}\n")));
        for (log, time) in &self.dropped_until {
            text += &format!("until {} {time}\n", log.as_str());
        }
        for (origin, Loss { records: Run { numbers, span }, found }) in &self.losses {
            let (first, end, Span { earliest, latest }) = (numbers.start, numbers.end, span);
            text += &format!("lost {origin} {first} {end} {earliest} {latest} {found}\n");
        }
        let note = signer.map_or(Ok(text.clone()), |signer| signer.sign(&text))?;
        let mut padded = note.clone().into_bytes();
        padded.resize(NOTE_BYTES.max(padded.len()), b' ');
        let file = private_file().create(true).truncate(false).open(&self.path)?;
        file.write_all_at(&padded, 0)?;
        file.set_len(padded.len() as u64)?;
        file.sync_data().map(|()| self.note = note)
    }

    /// Notes the drop of verified records. Those between them and the previous drop are a loss.
    pub fn add(&mut self, origin: &str, Run { numbers, span }: &Run, now: u64) {
        let kept = self.first_kept().get(origin).copied().unwrap_or_default();
        let until = self.dropped_until.entry(LogName::of_origin(origin)).or_default();
        if kept < numbers.start {
            let since = Span::at(until.saturating_sub(DISORDER_SECONDS));
            let first = Loss { records: Run { numbers: kept..kept, span: since }, found: now };
            let loss = self.losses.entry(origin.to_owned()).or_insert(first);
            (loss.records.numbers.end, loss.found) = (numbers.start, now);
            loss.records.span =
                loss.records.span.join(Span::at(span.earliest.saturating_add(DISORDER_SECONDS)));
        }
        *until = if *span == Span::ALL { now } else { span.latest }.max(*until);
        self.first_kept.retain(|(other, _)| other != origin);
        self.first_kept.push((origin.to_owned(), numbers.end.max(kept)));
        self.first_kept.drain(..self.first_kept.len().saturating_sub(MAX_TREES_IN_NOTE));
    }
}
