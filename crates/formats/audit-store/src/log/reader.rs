//! Reads a log in the order in which it was written.

use std::io;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Log;
use crate::record::split_lines;
use crate::segment::Segment;

/// A place between two records of a log. The default is its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub segment: u64,
    /// How many records of the segment come before this place.
    pub records: u64,
}

impl Log {
    pub fn end(&self) -> Position {
        let Some(last) = self.segments().pop() else { return Position::default() };
        Position {
            segment: last.files.sequence,
            records: last.contents().end.saturating_sub(last.first),
        }
    }

    /// Returns the number that the first record from `position` on has in the tree of `origin`.
    pub fn number_at(&self, origin: &str, position: Position) -> Option<u64> {
        let is_from =
            |one: &Arc<Segment>| one.origin == origin && one.files.sequence >= position.segment;
        let segment = self.segments().into_iter().find(is_from)?;
        let before = if segment.files.sequence == position.segment { position.records } else { 0 };
        Some(segment.first.saturating_add(before).min(segment.contents().end))
    }

    /// Calls `visit` with each record from `start` on, until it returns `false` or `end` is reached.
    /// Returns the position after the last visited record, and whether records had to be skipped
    /// because they are gone or damaged.
    pub fn read(
        &self,
        start: Position,
        end: Position,
        mut visit: impl FnMut(&[u8]) -> bool,
    ) -> io::Result<(Position, bool)> {
        let segments = self.segments();
        let is_gone = segments.first().is_some_and(|first| first.files.sequence > start.segment);
        let (mut position, mut skipped) = (start, is_gone && start != Position::default());
        let wanted = start.segment..=end.segment;
        for segment in segments.iter().filter(|one| wanted.contains(&one.files.sequence)) {
            let mut at = Position { segment: segment.files.sequence, records: 0 };
            let Some(blocks) = unless_lost(segment.candidates(&[]))? else {
                at.records = u64::MAX;
                (position, skipped) = (at, skipped || position < at);
                continue;
            };
            for block in &blocks.blocks {
                let block_end =
                    Position { records: at.records.saturating_add(block.records), ..at };
                if block_end > position && at < end {
                    let lines = unless_lost(blocks.read(block))?;
                    skipped |= lines.is_none();
                    for line in split_lines(&lines.unwrap_or_default()) {
                        keystead_background::give_way();
                        at.records += 1;
                        if at > position && at <= end && !visit(line) {
                            return Ok((at, skipped));
                        }
                    }
                }
                at = block_end;
            }
            position = position.max(at.min(end));
        }
        Ok((position, skipped))
    }
}

/// Turns the error for a missing or damaged file into `None`. An error of the system may pass.
fn unless_lost<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound || error.raw_os_error().is_none() => {
            Ok(None)
        }
        other => other.map(Some),
    }
}
