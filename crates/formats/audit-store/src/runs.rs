//! Sets of numbered records, with their times.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::blocks::Span;

/// The record of a request has the time of its arrival, and is written at its end. So it may be
/// this many seconds earlier than the record before it.
pub const DISORDER_SECONDS: u64 = 30;

/// Records with consecutive numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub numbers: Range<u64>,
    pub span: Span,
}

/// Runs in order, of which no two touch.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Runs(Vec<Run>);

impl Runs {
    pub fn add(&mut self, mut run: Run) {
        let first = self.0.partition_point(|old| old.numbers.end < run.numbers.start);
        let count = self.0[first..].partition_point(|old| old.numbers.start <= run.numbers.end);
        for Run { numbers, span } in self.0.drain(first..first + count) {
            run.numbers = run.numbers.start.min(numbers.start)..run.numbers.end.max(numbers.end);
            run.span = run.span.join(span);
        }
        self.0.insert(first, run);
    }

    pub fn add_all(&mut self, other: &Self) {
        other.iter().for_each(|run| self.add(run.clone()));
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Run> {
        self.0.iter()
    }

    pub fn end(&self) -> u64 {
        self.0.last().map_or(0, |run| run.numbers.end)
    }

    /// Returns the parts of `whole` that no run has. Their neighbours narrow their times.
    pub fn holes(&self, whole: &Run) -> Vec<Run> {
        let (mut holes, mut start, mut earliest) =
            (Vec::new(), whole.numbers.start, whole.span.earliest);
        let after_end = Run { numbers: u64::MAX..u64::MAX, span: Span::default() };
        for Run { numbers, span } in self.0.iter().chain([&after_end]) {
            let span = if *span == Span::ALL { Span::default() } else { *span };
            let latest = span.earliest.saturating_add(DISORDER_SECONDS).min(whole.span.latest);
            let missing = start..numbers.start.min(whole.numbers.end);
            if !missing.is_empty() {
                holes.push(Run {
                    numbers: missing,
                    span: Span::at(earliest).join(Span::at(latest)),
                });
            }
            start = start.max(numbers.end);
            earliest = earliest.max(span.latest.saturating_sub(DISORDER_SECONDS));
        }
        holes
    }
}
