//! The directory to which a node moves what it did not write. Only an operator removes anything there.

use std::collections::{BTreeSet, HashMap};
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use crate::blocks::{Block, Span};
use crate::files::{self, unless_missing};
use crate::journal::Journal;
use crate::log::{Log, LogName};
use crate::record::{event_id_of, is_same_record, time_of};
use crate::segment::Segment;

pub(crate) const EVIDENCE_DIR: &str = "evidence";
/// Far more than a crash leaves without a signature in one segment.
const MAX_UNSIGNED_BYTES: u64 = 256 << 20;

pub(crate) fn names(store_dir: &Path) -> io::Result<Vec<String>> {
    files::names_in(&store_dir.join(EVIDENCE_DIR))
}

/// Returns a path for the evidence from `file`, at which nothing is yet.
fn new_path(store_dir: &Path, log: LogName, file: &Path) -> io::Result<PathBuf> {
    let (dir, name) = (store_dir.join(EVIDENCE_DIR), file.file_name().unwrap_or_default());
    files::create_dir(&dir)?;
    let mut path = dir.join(format!("{}-{}", log.as_str(), name.display()));
    while path.exists() {
        path.add_extension("again");
    }
    Ok(path)
}

pub(crate) fn move_segment(store_dir: &Path, log: &Log, segment: &Segment) -> io::Result<()> {
    for file in segment.files.all() {
        unless_missing(fs::rename(&file, new_path(store_dir, log.name, &file)?))?;
    }
    log.forget(segment);
    Ok(())
}

/// Looks at the records after the last entry of a segment that a crash left open. Moves those that
/// have the id of an earlier record and differ from it. Returns whether there were any.
pub(crate) fn move_forgeries(
    store_dir: &Path,
    logs: &[Log],
    (log, segment): (LogName, &Segment),
) -> io::Result<bool> {
    let (path, journal) = (segment.files.plain(), Journal::read(&segment.files.journal())?);
    let (mut file, mut tail) = (File::open(&path)?, Vec::new());
    if journal.is_closed() || file.metadata()?.len() > MAX_UNSIGNED_BYTES {
        return Ok(false);
    }
    file.seek(SeekFrom::Start(journal.bytes()))?;
    file.read_to_end(&mut tail)?;
    let lines = Vec::from_iter(tail.split_inclusive(|byte| *byte == b'\n'));
    let forged = find_forgeries(logs, &lines);
    if forged.is_empty() {
        return Ok(false);
    }
    let (moved, kept): (Vec<_>, Vec<_>) = lines.into_iter().partition(|line| forged.contains(line));
    keystead_files::atomic::replace(&new_path(store_dir, log, &path)?, &moved.concat())?;
    files::replace(&path, |new| {
        io::copy(&mut File::open(&path)?.take(journal.bytes()), new)?;
        new.write_all(&kept.concat())
    })?;
    Ok(true)
}

fn find_forgeries<'a>(logs: &[Log], lines: &[&'a [u8]]) -> BTreeSet<&'a [u8]> {
    let (mut by_id, mut times) = (HashMap::<_, Vec<_>>::new(), BTreeSet::new());
    for line in lines.iter().filter(|line| line.ends_with(b"\n")) {
        let Some(id) = event_id_of(line) else { continue };
        // The id begins with the time of the original, in milliseconds.
        let created = (u128::from_be_bytes(*id.bytes()) >> 80) as u64 / 1000;
        times.extend(time_of(line).into_iter().chain([created]));
        by_id.entry(id).or_default().push(*line);
    }
    let has_time =
        |span: Span| times.range(span.earliest..).next().is_some_and(|time| *time <= span.latest);
    let mut forged = BTreeSet::new();
    for segment in logs.iter().flat_map(Log::segments).filter(|one| has_time(one.run().span)) {
        // A segment that cannot be read is reported when it is inspected.
        let _ = segment.visit(
            segment.run().numbers,
            |block: &Block| has_time(block.span),
            |_, original| {
                let copies =
                    event_id_of(original).and_then(|id| by_id.get(&id)).into_iter().flatten();
                forged
                    .extend(copies.filter(|copy| !is_same_record(copy.trim_ascii_end(), original)));
                true
            },
        );
    }
    forged
}
