//! The proof that one record is in a log, in the format of C2SP's `tlog-proof`. It has the record
//! as its extra data, and only hashes of other records.

use std::str::FromStr;
use std::sync::Arc;
use std::{fmt, io};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::files::invalid;
use crate::journal::Journal;
use crate::log::Log;
use crate::merkle::{Hash, root_of_path};
use crate::note::{Checkpoint, Extensions, Verifier};
use crate::record::{Field, Term, event_id_of, split_lines};
use crate::segment::Segment;

const FIRST_LINE: &str = "c2sp.org/tlog-proof@v1";

#[derive(Debug, Clone)]
pub struct Proof {
    pub record: Vec<u8>,
    /// The number of the record in its tree.
    pub index: u64,
    path: Vec<Hash>,
    note: String,
}

impl Proof {
    /// Returns the checkpoint that contains the record, or why the proof is wrong.
    pub fn verify(&self, verifier: &Verifier) -> Result<Checkpoint, &'static str> {
        let checkpoint = verifier.open_checkpoint(&self.note);
        let checkpoint = checkpoint.ok_or("its checkpoint is not signed by this key")?;
        if !self.leads_to(&checkpoint) {
            return Err("its record is not in the tree of its checkpoint");
        }
        Ok(checkpoint)
    }

    /// Returns whether the node signed the record only after it had found it on its disk.
    pub fn is_adopted(&self) -> bool {
        Extensions::parse(&self.note).adopted.iter().any(|records| records.contains(&self.index))
    }

    fn leads_to(&self, checkpoint: &Checkpoint) -> bool {
        let leaf = Hash::of_leaf(&self.record);
        root_of_path(leaf, self.index, checkpoint.size, &self.path) == Some(checkpoint.root)
    }
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{FIRST_LINE}\nextra {}\nindex {}", STANDARD.encode(&self.record), self.index)?;
        self.path.iter().try_for_each(|hash| writeln!(f, "{}", String::from(*hash)))?;
        write!(f, "\n{}", self.note)
    }
}

impl FromStr for Proof {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (head, note) = text.split_once("\n\n")?;
            let mut lines = head.strip_prefix(FIRST_LINE)?.strip_prefix('\n')?.lines();
            let record = STANDARD.decode(lines.next()?.strip_prefix("extra ")?).ok()?;
            let index = lines.next()?.strip_prefix("index ")?.parse().ok()?;
            let path = lines.map(|line| line.to_owned().try_into().ok()).collect::<Option<_>>()?;
            Some(Self { record, index, path, note: format!("{}\n", note.trim_end()) })
        };
        parse().ok_or("it is no proof of `keystead audit prove`")
    }
}

/// Proves the first record of a log that has this id. A later one cannot override it.
pub(crate) fn prove(log: &Log, event_id: &str) -> io::Result<Option<Proof>> {
    let conditions = [vec![Term(Field::EventId, event_id.to_owned())]];
    let segments = log.segments();
    for (at, segment) in segments.iter().enumerate() {
        // Skip what cannot be read: another segment or another member may have the record.
        let Ok(blocks) = segment.candidates(&conditions) else { continue };
        for lines in blocks.blocks.iter().flat_map(|block| blocks.read(block)) {
            let has_id =
                |line: &&[u8]| event_id_of(line).is_some_and(|id| id.to_string() == event_id);
            if let Some(record) = split_lines(&lines).find(has_id) {
                return prove_record(record, &segments[at..]).map(Some);
            }
        }
    }
    Ok(None)
}

/// Proves a record of the first segment against the first signed checkpoint after it.
fn prove_record(record: &[u8], segments: &[Arc<Segment>]) -> io::Result<Proof> {
    let altered = || invalid("the records around it were changed; run `keystead audit verify`");
    let (leaf, mut leaves, mut start) = (Hash::of_leaf(record), Vec::new(), None);
    for segment in segments {
        let journal = Journal::read(&segment.files.journal())?;
        let blocks = segment.candidates(&[])?;
        for block in &blocks.blocks {
            keystead_background::give_way();
            leaves.extend(split_lines(&blocks.read(block)?).map(Hash::of_leaf));
        }
        let start = start.get_or_insert(journal.header.tree);
        let index =
            start.size + leaves.iter().position(|one| *one == leaf).ok_or_else(altered)? as u64;
        let mut covering = journal.entries.into_iter().filter(|entry| entry.tree.size > index);
        let Some(note) = covering.find_map(|entry| entry.checkpoint) else { continue };
        let checkpoint = Checkpoint::parse(&note).ok_or_else(altered)?;
        let covered = leaves.get(..checkpoint.size.saturating_sub(start.size) as usize);
        let path =
            covered.and_then(|covered| start.audit_path(covered, index)).ok_or_else(altered)?;
        let proof = Proof { record: record.to_vec(), index, path, note };
        return if proof.leads_to(&checkpoint) { Ok(proof) } else { Err(altered()) };
    }
    Err(invalid("no signed checkpoint covers it yet"))
}
