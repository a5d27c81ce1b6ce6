//! Continues a log after a stop or a crash.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::appender::{Appender, QueuedEntry, SegmentWriter};
use crate::blocks::{BlockTable, read_blocks};
use crate::files::{private_file, unless_missing};
use crate::integrity::replay;
use crate::journal::{Entry, Journal};
use crate::merkle::Hash;
use crate::note::{Checkpoint, Extensions};
use crate::record::{last_change, split_lines};
use crate::segment::{Segment, SegmentFiles};

/// Gives `appender` the tree of the last segment, and closes the segments that a crash left open.
/// Returns the numbers of the records that no signed checkpoint covers. If the last journal is lost, the
/// appender keeps its new tree.
pub(super) fn resume(appender: &mut Appender, segments: &[Arc<Segment>]) -> io::Result<Range<u64>> {
    // Go back to the latest signed checkpoint.
    let mut journals: Vec<(&Arc<Segment>, Journal)> = Vec::new();
    for segment in segments.iter().rev() {
        let Ok(journal) = Journal::read(&segment.files.journal()) else { break };
        if journals.last().is_some_and(|(_, later)| later.header.origin != journal.header.origin) {
            break;
        }
        appender.last_signed = journal.entries.iter().rev().find_map(|entry| {
            let checkpoint = Checkpoint::of_tree(&journal.header.origin, &entry.tree);
            Some((checkpoint, entry.checkpoint.clone()?))
        });
        journals.push((segment, journal));
        if appender.last_signed.is_some() {
            appender.signed_segment = segment.files.sequence;
            break;
        }
    }
    for (at, (segment, journal)) in journals.into_iter().rev().enumerate() {
        if appender.last_signed.is_some() {
            // Anyone can write a header, or an entry without a signature.
            let ends_unsigned = journal.entries.last().is_some_and(|one| one.checkpoint.is_none());
            appender.continues_signed &= (at == 0 || appender.tree == journal.header.tree)
                && (!ends_unsigned || replay(&segment.files, &journal).is_ok());
        }
        appender.origin.clone_from(&journal.header.origin);
        (appender.tree, appender.last_change) = (journal.tree().clone(), journal.last_change());
        if !journal.is_closed() {
            close_after_crash(appender, segment, &journal)?;
        }
    }
    let mut signed = 0;
    if let Some((checkpoint, note)) = &appender.last_signed {
        (signed, appender.adopted) = (checkpoint.size, Extensions::parse(note).adopted);
    }
    appender.adopt_from(signed);
    Ok(signed..appender.tree.size)
}

/// Removes the last segment in a log's directory if a stop came before it got any contents.
pub(crate) fn remove_empty_end(dir: &Path) -> io::Result<()> {
    let Some(last) = SegmentFiles::list(dir)?.pop() else { return Ok(()) };
    let journal = unless_missing(fs::read(last.journal()))?.unwrap_or_default();
    let has_records =
        last.packed().exists() || last.plain().metadata().is_ok_and(|file| file.len() > 0);
    if !has_records && split_lines(&journal).count() <= 1 { last.remove() } else { Ok(()) }
}

/// Adds the whole lines after the journal's last entry to the tree, and cuts off an incomplete one.
fn close_after_crash(
    appender: &mut Appender,
    segment: &Arc<Segment>,
    journal: &Journal,
) -> io::Result<()> {
    let path = segment.files.plain();
    let Some(mut records) = unless_missing(private_file().read(true).open(&path))? else {
        return Ok(());
    };
    let mut bytes = journal.bytes().min(records.metadata()?.len());
    let mut fingerprints = Vec::new();
    records.seek(SeekFrom::Start(bytes))?;
    read_blocks(&records, |lines| {
        let lines = &lines[..memchr::memrchr(b'\n', lines).map_or(0, |at| at + 1)];
        for leaf in split_lines(lines).map(Hash::of_leaf) {
            appender.tree.push(leaf);
            fingerprints.push(leaf.fingerprint());
        }
        appender.last_change = last_change(appender.last_change, lines);
        bytes += lines.len() as u64;
        Ok(())
    })?;
    if records.metadata()?.len() > bytes {
        records.set_len(bytes)?;
        segment.contents().plain = Some(BlockTable::scan(File::open(&path)?)?);
    }
    let (tree, last_change) = (appender.tree.clone(), appender.last_change);
    let mut contents = segment.contents();
    (contents.end, contents.is_finished) = (tree.size, false);
    let entry = Entry { tree, bytes, fingerprints, checkpoint: None, last_change, closed: true };
    let file = private_file().open(segment.files.journal())?;
    let writer = Arc::new(SegmentWriter::new(segment.clone(), records, file, journal.length));
    appender.queue.push_back(QueuedEntry { writer, entry, is_own: false });
    Ok(())
}
