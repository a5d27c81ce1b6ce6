//! The journal of a segment: the state of the tree at its start, and at each checkpoint in it.

use std::path::Path;
use std::{fs, io};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::change_id::ChangeId;
use crate::files::invalid;
use crate::merkle::{Fingerprint, Tree};
use crate::note::Extensions;

const FORMAT: u32 = 1;
/// When a segment is packed, entries are merged until each has so many records.
const RECORDS_PER_PACKED_ENTRY: usize = 1024;

/// The first line of a journal.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Header {
    format: u32,
    pub origin: String,
    /// The tree before the segment's first record.
    pub tree: Tree,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_change: Option<ChangeId>,
}

impl Header {
    pub fn new(origin: String, tree: Tree, last_change: Option<ChangeId>) -> Self {
        Self { format: FORMAT, origin, tree, last_change }
    }
}

/// A further line of a journal. It covers the records since the line before it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Entry {
    pub tree: Tree,
    /// The length of the segment's records so far, before compression.
    pub bytes: u64,
    #[serde(serialize_with = "to_base64", deserialize_with = "from_base64")]
    pub fingerprints: Vec<Fingerprint>,
    /// The signed checkpoint of `tree`. Missing if the node had no key at the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_change: Option<ChangeId>,
    /// Whether the segment ends here.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closed: bool,
}

impl Entry {
    pub fn extensions(&self) -> Extensions {
        self.checkpoint.as_deref().map(Extensions::parse).unwrap_or_default()
    }
}

fn to_base64<S: Serializer>(all: &[Fingerprint], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&STANDARD.encode(all.as_flattened()))
}

fn from_base64<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Fingerprint>, D::Error> {
    let bytes = STANDARD.decode(String::deserialize(deserializer)?).map_err(de::Error::custom)?;
    Ok(bytes.as_chunks().0.to_vec())
}

pub(crate) fn to_line(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    Ok(line)
}

#[derive(Debug)]
pub(crate) struct Journal {
    pub header: Header,
    pub entries: Vec<Entry>,
    /// The length of the file without a last line that a crash cut short.
    pub length: u64,
}

impl Journal {
    pub fn read(path: &Path) -> io::Result<Self> {
        let text = fs::read(path)?;
        let length = memchr::memrchr(b'\n', &text).ok_or_else(|| invalid("it has no header"))?;
        let mut lines = text[..length].split(|byte| *byte == b'\n');
        let header: Header = serde_json::from_slice(lines.next().unwrap_or_default())?;
        if header.format != FORMAT {
            return Err(invalid(format!("it has format {}, of a later version", header.format)));
        }
        let entries = lines.map(serde_json::from_slice).collect::<Result<Vec<Entry>, _>>()?;
        let (mut size, mut is_well_formed) = (header.tree.size, header.tree.is_well_formed());
        for entry in &entries {
            size = size.saturating_add(entry.fingerprints.len() as u64);
            is_well_formed &= entry.tree.size == size && entry.tree.is_well_formed();
        }
        if !is_well_formed {
            return Err(invalid("its sizes do not add up"));
        }
        Ok(Self { header, entries, length: length as u64 + 1 })
    }

    /// Returns the tree after the last record that the journal covers.
    pub fn tree(&self) -> &Tree {
        self.entries.last().map_or(&self.header.tree, |entry| &entry.tree)
    }

    /// Returns the length of the records that the journal covers.
    pub fn bytes(&self) -> u64 {
        self.entries.last().map_or(0, |entry| entry.bytes)
    }

    /// Returns the length that the file has as a node writes it.
    pub fn written_length(&self) -> io::Result<u64> {
        let lines = self.entries.iter().map(to_line).chain([to_line(&self.header)]);
        lines.map(|line| Ok(line?.len() as u64)).sum()
    }

    pub fn is_closed(&self) -> bool {
        self.entries.last().is_some_and(|entry| entry.closed)
    }

    pub fn last_change(&self) -> Option<ChangeId> {
        self.entries.last().map_or(self.header.last_change, |entry| entry.last_change)
    }

    /// Returns the file with fewer entries: a quiet node writes one for almost each record.
    pub fn to_packed_file(&self) -> io::Result<Vec<u8>> {
        let (mut text, mut fingerprints) = (to_line(&self.header)?, Vec::new());
        for (at, entry) in self.entries.iter().enumerate() {
            fingerprints.extend_from_slice(&entry.fingerprints);
            let next_says_as_much = self.entries.get(at + 1).is_some_and(|next| {
                next.checkpoint.is_some()
                    && !next.closed
                    && next.extensions().adopted.starts_with(&entry.extensions().adopted)
            });
            if fingerprints.len() >= RECORDS_PER_PACKED_ENTRY || !next_says_as_much {
                let fingerprints = std::mem::take(&mut fingerprints);
                text.extend(to_line(&Entry { fingerprints, ..entry.clone() })?);
            }
        }
        Ok(text)
    }
}
