//! The checks that a node makes before it acts on the files of a segment. Unlike `verify`, they only
//! say whether the files are as they were written. `verifier` is `None` before the cluster has a key.

use std::fs::File;
use std::io::{self, Read};
use std::sync::Arc;

use crate::blocks::{Block, Span, read_blocks};
use crate::files::{invalid, unless_missing};
use crate::index::Index;
use crate::journal::{Entry, Journal};
use crate::merkle::Hash;
use crate::note::{Checkpoint, Verifier};
use crate::record::split_lines;
use crate::segment::{Segment, SegmentFiles};

/// Compares what a start has read of a segment with its journal. Reads no packed records, unless a
/// plain file lies beside them.
pub(crate) fn inspect(segment: &Segment, verifier: Option<&Verifier>) -> io::Result<()> {
    let (files, journal) = (&segment.files, Journal::read(&segment.files.journal())?);
    let is_plain = files.plain().exists();
    // Packing merges entries, so it must not hide a wrong signature.
    for entry in journal.entries.iter().rev().take(if is_plain { usize::MAX } else { 1 }) {
        check_signature(&journal, entry, verifier)?;
    }
    if let Some(signed) = journal.entries.last().and_then(|entry| entry.extensions().times) {
        let found = std::mem::replace(&mut segment.contents().span, signed);
        require(found == signed || found == Span::ALL, "its times are not the signed ones")?;
    }
    check_place(segment, &journal)?;
    // The size of the files decides how many records retention drops.
    let is_padded =
        journal.is_closed() && files.journal().metadata()?.len() > journal.written_length()?;
    require(!is_padded, "its journal is longer than its entries")?;
    if is_plain {
        return replay(files, &journal).map(drop);
    }
    let length = files.packed().metadata()?.len();
    let Some(index) = unless_missing(Index::open(&files.index()))? else { return Ok(()) };
    let indexed: u64 = index.candidates(&[])?.iter().map(|block| block.length).sum();
    require(length == indexed, "its packed file does not have the length in its index")
}

/// Checks that a signature covers every record of the first segment, and that none is later than the
/// segment claims. The others must follow it in its log.
pub(crate) fn prove(segments: &[Arc<Segment>], verifier: Option<&Verifier>) -> io::Result<()> {
    let mut unsigned = Vec::new();
    for segment in segments.iter().filter(|one| one.origin == segments[0].origin) {
        let journal = Journal::read(&segment.files.journal())?;
        let (span, tree) = (replay(&segment.files, &journal)?, journal.tree());
        match unsigned.last() {
            Some((_, before)) => {
                require(*before == journal.header.tree, "the next segment does not continue it")?
            }
            None if segment.contents().is_finished => check_place(segment, &journal)?,
            None => {}
        }
        require(span.latest <= segment.contents().span.latest, "its index has wrong times")?;
        let last = journal.entries.iter().rfind(|entry| entry.checkpoint.is_some());
        let covering = last.filter(|entry| !unsigned.is_empty() || entry.tree == *tree);
        covering.map_or(Ok(()), |entry| check_signature(&journal, entry, verifier))?;
        let needs_none =
            verifier.is_none() || (unsigned.is_empty() && *tree == journal.header.tree);
        if covering.is_some() || needs_none || segment.contents().proven_end.as_ref() == Some(tree)
        {
            // A cluster may have run for long without a key. Do not read that chain for each segment.
            for (earlier, end) in unsigned {
                Segment::contents(earlier).proven_end = Some(end);
            }
            return Ok(());
        }
        unsigned.push((&**segment, tree.clone()));
    }
    Err(invalid("no signed checkpoint covers it"))
}

/// Checks that each file of records leads to the trees in the journal. Returns the records' times.
pub(crate) fn replay(files: &SegmentFiles, journal: &Journal) -> io::Result<Span> {
    let mut span = None;
    if let Some(plain) = unless_missing(File::open(files.plain()))? {
        // An open segment has records after its last entry.
        let length = if journal.is_closed() { u64::MAX } else { journal.bytes() };
        span = Some(replay_lines(plain.take(length), journal)?);
    }
    if let Some(packed) = unless_missing(File::open(files.packed()))? {
        let most =
            if packed.metadata()?.len() == 0 { 0 } else { journal.bytes().saturating_add(1) };
        span = Some(replay_lines(zstd::Decoder::new(packed)?.take(most), journal)?);
    }
    span.ok_or_else(|| invalid("its records are gone"))
}

fn replay_lines(records: impl Read, journal: &Journal) -> io::Result<Span> {
    let (mut tree, mut all) = (journal.header.tree.clone(), Block::default());
    let mut entries = journal.entries.iter().peekable();
    read_blocks(records, |lines| {
        for line in split_lines(lines) {
            keystead_background::give_way();
            while entries.next_if(|entry| entry.tree == tree).is_some() {}
            tree.push(Hash::of_leaf(line));
            all.count(line);
        }
        Ok(())
    })?;
    let fits = entries.all(|entry| entry.tree == tree) && *journal.tree() == tree;
    require(fits, "its records are not those in its journal").map(|()| all.span)
}

fn check_place(segment: &Segment, journal: &Journal) -> io::Result<()> {
    let numbers = journal.header.tree.size..journal.tree().size;
    let fits = segment.origin == journal.header.origin && segment.run().numbers == numbers;
    require(fits, "its index and its journal name different records")
}

fn check_signature(
    journal: &Journal,
    entry: &Entry,
    verifier: Option<&Verifier>,
) -> io::Result<()> {
    let Some((note, verifier)) = entry.checkpoint.as_ref().zip(verifier) else { return Ok(()) };
    let expected = Checkpoint::of_tree(&journal.header.origin, &entry.tree);
    require(
        verifier.open_checkpoint(note) == Some(expected),
        "this cluster did not sign its journal",
    )
}

fn require(holds: bool, otherwise: &str) -> io::Result<()> {
    if holds { Ok(()) } else { Err(invalid(otherwise)) }
}
