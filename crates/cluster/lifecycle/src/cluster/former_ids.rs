//! What a data directory knows about the node ids that it has had, in the file `former-ids`.
//!
//! The file stays when the database is set aside. So the new id finds the member whose role it takes,
//! and a copy that was refused stays refused after the restart of any node.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use keystead_types::NodeId;

const FILE_NAME: &str = "former-ids";

/// How an id has ended. A later variant overrides an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum IdEnd {
    /// The node may take the place of this id at once.
    Replaced,
    /// The node has not replaced its old id yet, and no member has found it at that id's address. It may
    /// be a copy.
    Moved,
    /// The members have shown that the directory is a copy.
    Clone,
}

impl IdEnd {
    const ALL: [Self; 3] = [Self::Replaced, Self::Moved, Self::Clone];

    fn word(self) -> &'static str {
        match self {
            Self::Replaced => "replaced",
            Self::Moved => "moved",
            Self::Clone => "clone",
        }
    }
}

/// The default has no ids and no file.
#[derive(Debug, Clone, Default)]
pub struct FormerIds {
    path: Option<PathBuf>,
    ends: BTreeMap<NodeId, IdEnd>,
}

impl FormerIds {
    /// Reads the file, and skips its damaged lines.
    pub fn read(data_dir: &Path) -> Self {
        let path = data_dir.join(FILE_NAME);
        let bytes = fs::read(&path).unwrap_or_default();
        let ends = String::from_utf8_lossy(&bytes).lines().filter_map(parse_line).collect();
        Self { path: Some(path), ends }
    }

    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub fn end_of(&self, id: NodeId) -> Option<IdEnd> {
        self.ends.get(&id).copied()
    }

    pub(super) fn has_moved(&self) -> bool {
        self.ends.values().any(|end| *end == IdEnd::Moved)
    }

    /// Notes that the directory has its place, and so is no longer suspected of being a copy.
    pub(super) fn end_moves(&mut self) -> io::Result<()> {
        if !self.has_moved() {
            return Ok(());
        }
        for end in self.ends.values_mut().filter(|end| **end == IdEnd::Moved) {
            *end = IdEnd::Replaced;
        }
        self.save()
    }

    /// Notes durably how an id has ended. If the write fails, only this value knows it.
    pub fn note(&mut self, id: NodeId, end: IdEnd) -> io::Result<()> {
        if self.end_of(id) >= Some(end) {
            return Ok(());
        }
        self.ends.insert(id, end);
        self.save()
    }

    fn save(&self) -> io::Result<()> {
        let Some(path) = &self.path else { return Ok(()) };
        let lines: Vec<String> =
            self.ends.iter().map(|(id, end)| format!("{id} {}\n", end.word())).collect();
        keystead_files::atomic::replace(path, lines.concat().as_bytes())
    }
}

fn parse_line(line: &str) -> Option<(NodeId, IdEnd)> {
    let (id, word) = line.split_once(' ')?;
    let end = IdEnd::ALL.into_iter().find(|end| end.word() == word)?;
    Some((NodeId(u64::from_str_radix(id, 16).ok()?), end))
}
