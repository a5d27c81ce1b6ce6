//! The index of a packed segment: where its blocks are, and a Bloom filter of each block's terms.
//!
//! The filters are stored crosswise: row `n` has bit `n` of every filter. So a search reads a few
//! short rows to learn which blocks may have a term.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use foldhash::HashSet;
use serde::{Deserialize, Serialize};

use crate::blocks::{Block, Span};
use crate::files::invalid;
use crate::journal::{Journal, to_line};
use crate::packed::MAX_FRAME_BYTES;
use crate::record::parts::Parts;
use crate::record::{Field, Record, Term, last_segment, split_lines};

/// With these two numbers, about one block in 300 is read in vain.
const BITS_PER_TERM: usize = 12;
const ROWS_PER_TERM: u64 = 6;
/// A block is stored as four numbers: length, records, earliest and latest time.
const BLOCK_ENTRY_BYTES: u64 = 32;
const MAX_HEADER_BYTES: u64 = 4096;

/// Which terms an index has. Release 0.3.0 reads only the first format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IndexFormat {
    #[default]
    First = 1,
    /// Also has the terms of `Record::visit_later_terms`.
    Second = 2,
    /// Also has those of `Record::visit_credential_terms`. Release 0.5.0 does not read it.
    Third = 3,
    /// Also has those of `Record::visit_person_terms`. Release 0.6.0 does not read it.
    Fourth = 4,
}

/// The first line of an index.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Summary {
    format: u32,
    pub origin: String,
    /// The number of the segment's first record in its tree, and the number after its last.
    pub first: u64,
    pub end: u64,
    pub span: Span,
    blocks: u64,
    rows: u64,
    /// The CRC-32 of the compressed records.
    crc: u32,
}

#[derive(Default)]
pub(crate) struct IndexBuilder {
    blocks: Vec<(Block, Vec<u64>)>,
    crc: flate2::Crc,
    format: IndexFormat,
    skips_known_parts: bool,
}

impl IndexBuilder {
    /// Returns a quicker builder, for lines that are as a node wrote them. `verify` parses every line.
    pub fn for_own_records(format: IndexFormat) -> Self {
        Self { skips_known_parts: true, ..Self::new(format) }
    }

    pub fn new(format: IndexFormat) -> Self {
        Self { format, ..Self::default() }
    }

    /// Adds a block by its lines and their compressed form.
    pub fn add(&mut self, lines: &[u8], frame: &[u8]) {
        let mut block = Block { length: frame.len() as u64, ..Block::default() };
        let (mut hashes, mut known) = (Vec::new(), HashSet::default());
        for line in split_lines(lines) {
            keystead_background::give_way();
            block.count(line);
            let parts = if self.skips_known_parts { Parts::of(line) } else { None };
            if let Some(parts) = &parts
                && parts.recurring.iter().all(|part| known.contains(part))
            {
                parts.visit_own_terms(|field, value| hashes.push(term_hash(field, value)));
                if self.format >= IndexFormat::Third {
                    parts.visit_own_credential_terms(|field, id| hashes.push(term_hash(field, id)));
                }
            } else if let Some(record) = Record::parse(line) {
                known.extend(parts.iter().flat_map(|parts| parts.recurring));
                record.visit_terms(|field, value| hashes.push(term_hash(field, value)));
                if self.format >= IndexFormat::Fourth {
                    record.visit_person_terms(|field, id| hashes.push(term_hash(field, id)));
                }
                if self.format >= IndexFormat::Third {
                    record.visit_credential_terms(|field, id| hashes.push(term_hash(field, id)));
                }
                if self.format != IndexFormat::First {
                    record.visit_later_terms(|field, value| hashes.push(term_hash(field, value)));
                }
            }
        }
        hashes.sort_unstable();
        hashes.dedup();
        hashes.shrink_to_fit();
        self.crc.update(frame);
        self.blocks.push((block, hashes));
    }

    /// Returns the index file. Without a journal, the segment's place in its tree is unknown.
    pub fn finish(self, journal: Option<&Journal>) -> io::Result<Vec<u8>> {
        let terms = self.blocks.iter().map(|(_, hashes)| hashes.len()).max().unwrap_or_default();
        let (rows, width) = (terms.max(1) * BITS_PER_TERM, self.blocks.len().div_ceil(8));
        let mut file = to_line(&Summary {
            format: self.format as u32,
            origin: journal.map(|journal| journal.header.origin.clone()).unwrap_or_default(),
            first: journal.map_or(0, |journal| journal.header.tree.size),
            end: journal.map_or(0, |journal| journal.tree().size),
            span: self.blocks.iter().fold(Span::default(), |span, (one, _)| span.join(one.span)),
            blocks: self.blocks.len() as u64,
            rows: rows as u64,
            crc: self.crc.sum(),
        })?;
        let mut filters = vec![0_u8; rows * width];
        for (number, (block, hashes)) in self.blocks.iter().enumerate() {
            keystead_background::give_way();
            let entry = [block.length, block.records, block.span.earliest, block.span.latest];
            file.extend(entry.map(u64::to_le_bytes).as_flattened());
            for row in hashes.iter().flat_map(|hash| rows_of(*hash, rows as u64)) {
                filters[row as usize * width + number / 8] |= 1 << (number % 8);
            }
        }
        file.extend(filters);
        Ok(file)
    }
}

/// Hashes a term with FNV-1a and the finaliser of SplitMix64. An ARN and the name at its end have
/// the same hash, so that they take the room of one term.
fn term_hash(field: Field, value: &str) -> u64 {
    let field = match field {
        Field::Username | Field::AssignedName => Field::Principal,
        other => other,
    };
    let bytes = std::iter::once(field as u8).chain(last_segment(value).bytes());
    let mut hash = bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    });
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ (hash >> 31)
}

fn rows_of(hash: u64, rows: u64) -> impl Iterator<Item = u64> {
    let step = hash.rotate_left(32) | 1;
    (0..ROWS_PER_TERM).map(move |at| hash.wrapping_add(at.wrapping_mul(step)) % rows)
}

pub(crate) struct Index {
    file: File,
    pub summary: Summary,
    header_bytes: u64,
}

impl Index {
    pub fn open(path: &Path) -> io::Result<Self> {
        let (file, mut header) = (File::open(path)?, Vec::new());
        BufReader::with_capacity(512, (&file).take(MAX_HEADER_BYTES))
            .read_until(b'\n', &mut header)?;
        let summary: Summary = serde_json::from_slice(&header)?;
        let (blocks, rows) = (u128::from(summary.blocks), u128::from(summary.rows));
        let body = blocks * u128::from(BLOCK_ENTRY_BYTES) + rows * blocks.div_ceil(8);
        let has_its_size = header.len() as u128 + body == u128::from(file.metadata()?.len());
        if !(1..=4).contains(&summary.format)
            || summary.first > summary.end
            || rows == 0
            || !has_its_size
        {
            return Err(invalid("the index is damaged"));
        }
        Ok(Self { file, summary, header_bytes: header.len() as u64 })
    }

    pub fn format(&self) -> IndexFormat {
        match self.summary.format {
            1 => IndexFormat::First,
            2 => IndexFormat::Second,
            3 => IndexFormat::Third,
            _ => IndexFormat::Fourth,
        }
    }

    /// Returns the blocks that may have a record that meets all conditions.
    pub fn candidates(&self, conditions: &[Vec<Term>]) -> io::Result<Vec<Block>> {
        let width = self.summary.blocks.div_ceil(8) as usize;
        let mut possible = vec![u8::MAX; width];
        for terms in conditions {
            let mut with_any = vec![0; width];
            for term in terms {
                let with_term = self.blocks_with(term, possible.clone())?;
                with_any.iter_mut().zip(with_term).for_each(|(any, this)| *any |= this);
            }
            possible = with_any;
            if possible.iter().all(|bits| *bits == 0) {
                return Ok(Vec::new());
            }
        }
        let blocks = self.blocks()?.into_iter().enumerate();
        let blocks = blocks.filter(|(number, _)| possible[number / 8] & (1 << (number % 8)) != 0);
        Ok(blocks.map(|(_, block)| block).collect())
    }

    /// Clears the bits of the blocks that lack `term`.
    fn blocks_with(&self, term: &Term, mut blocks: Vec<u8>) -> io::Result<Vec<u8>> {
        if (self.format() == IndexFormat::First && term.may_be_later())
            || (self.format() < IndexFormat::Third && term.is_of_credentials())
            || (self.format() < IndexFormat::Fourth && term.is_of_person())
        {
            return Ok(blocks);
        }
        let start = self.header_bytes + self.summary.blocks * BLOCK_ENTRY_BYTES;
        let mut bits = vec![0; blocks.len()];
        for row in rows_of(term_hash(term.0, &term.1), self.summary.rows) {
            self.file.read_exact_at(&mut bits, start + row * blocks.len() as u64)?;
            blocks.iter_mut().zip(&bits).for_each(|(all, this)| *all &= this);
        }
        Ok(blocks)
    }

    fn blocks(&self) -> io::Result<Vec<Block>> {
        let mut table = vec![0; (self.summary.blocks * BLOCK_ENTRY_BYTES) as usize];
        self.file.read_exact_at(&mut table, self.header_bytes)?;
        let (mut blocks, mut offset) = (Vec::new(), 0_u64);
        for entry in table.as_chunks::<8>().0.as_chunks::<4>().0 {
            let [length, records, earliest, latest] = entry.map(u64::from_le_bytes);
            if length > MAX_FRAME_BYTES {
                return Err(invalid("the index is damaged"));
            }
            blocks.push(Block { offset, length, records, span: Span { earliest, latest }, crc: 0 });
            offset += length;
        }
        Ok(blocks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each `?` becomes a digit, and each part between two `~` may be left out.
    const TEMPLATE: &str = concat!(
        r#"{"eventVersion":"1.11","userIdentity":{"type":"IAMUser","arn":"user/?""#,
        r#"~,"keysteadPerson":{"issuer":"https://i","subject":"?","name":"N?"}~},"#,
        r#""eventTime":"2026-01-01T00:00:0?Z","eventSource":"kms.amazonaws.com","#,
        r#""eventName":"Name?","userAgent":"x,\"requestParameters\":null"~,"errorCode":"E"~,"#,
        r#""requestParameters":{"keyId":"????"~,"aliasName":"alias/\n????"~"#,
        r#"~,"encryptionContext":{"keyId":"????","requestParameters":"","eventID":"?"}~},"#,
        r#""responseElements":null,"additionalEventData":{"keysteadIndex":?"#,
        r#"~,"keysteadCertificate":"C????"~~,"keysteadSourceCertificate":"S????"~"#,
        r#"~,"keysteadSourceAccessKey":"A????"~~,"keysteadFipsUnapproved":["F????"]~},"#,
        r#""requestID":"R????????","eventID":"E????????"~,"readOnly":true~,"#,
        r#""resources":[{"type":"Key","ARN":"key/K?"}],"recipientAccountId":"1"}"#,
        "\n",
    );

    #[test]
    fn skipping_known_parts_changes_no_term() {
        let mut rng = fastrand::Rng::with_seed(1);
        for count in (1..20).cycle().take(200) {
            let template = TEMPLATE.repeat(count);
            let kept = template.split('~').enumerate().filter(|(at, _)| at % 2 == 0 || rng.bool());
            let mut lines = String::from_iter(kept.map(|(_, part)| part)).into_bytes();
            lines
                .iter_mut()
                .filter(|byte| **byte == b'?')
                .for_each(|byte| *byte = rng.u8(b'1'..=b'2'));
            assert!(
                split_lines(&lines).all(|line| Parts::of(line).and(Record::parse(line)).is_some())
            );
            let [quick, exact] = [IndexBuilder::for_own_records, IndexBuilder::new].map(|new| {
                let mut builder = new(IndexFormat::Fourth);
                builder.add(&lines, b"");
                builder.blocks.remove(0).1
            });
            assert_eq!(quick, exact);
        }
    }
}
