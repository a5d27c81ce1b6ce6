//! Says which records a store holds, and reads them by their numbers.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Store;
use crate::blocks::Span;
use crate::coverage::{FILES_MISSING, Holdings};
use crate::extent::Extent;
use crate::gap::Gap;
use crate::log::LogName;
use crate::runs::DISORDER_SECONDS;
use crate::segment::Segment;

const ALTERED: &str = "their files are not as they were written; run `keystead audit verify`";

impl Store {
    /// Reads no file. The changes are those that `list_changes` has seen.
    pub fn holdings(&self) -> Holdings {
        let mut holdings = self.own_holdings();
        self.inherited().values().for_each(|store| holdings.add("", store.own_holdings()));
        if self.is_importing.load(Ordering::Acquire) {
            let cause = "the file of the earlier release is still being read";
            holdings.gaps.push(Gap::lost(LogName::Earlier, Span::ALL, cause));
        }
        if self.is_copy_without_requests() {
            holdings.gaps.push(Gap::lost(LogName::Requests, Span::ALL, FILES_MISSING));
        }
        holdings
    }

    fn own_holdings(&self) -> Holdings {
        let mut holdings = Holdings::default();
        for log in &self.logs {
            if self.lock.is_some() {
                holdings.trees.entry(log.origin()).or_default().is_written = true;
            }
            for segment in log.segments() {
                let mut run = segment.run();
                if segment.is_damaged() {
                    let is_unknown = run.span.is_empty() && !run.numbers.is_empty();
                    holdings.gaps.push(Gap::lost(
                        log.name,
                        if is_unknown { Span::ALL } else { run.span },
                        ALTERED,
                    ));
                } else if log.name == LogName::Changes {
                    holdings.changes.add_all(&segment.contents().changes);
                }
                if log.name != LogName::Earlier && run.span != Span::ALL {
                    // Copies of old changes must not make the segment look older, or a gap before it shorter.
                    let begun = segment.files.sequence.min(run.span.latest);
                    run.span.earliest =
                        run.span.earliest.max(begun.saturating_sub(DISORDER_SECONDS));
                }
                if !segment.origin.is_empty() {
                    holdings.trees.entry(segment.origin.clone()).or_default().runs.add(run);
                }
            }
        }
        // A drop changes the note first, so this has each segment that the lists above lack.
        let note = self.drop_note.lock();
        for (origin, first_kept) in note.first_kept() {
            let until = note.dropped_until.get(&LogName::of_origin(&origin)).copied();
            let tree = holdings.trees.entry(origin).or_default();
            (tree.first_kept, tree.dropped_until) = (first_kept, until);
        }
        for (origin, loss) in &note.losses {
            let gap = Gap::lost(LogName::of_origin(origin), loss.records.span, FILES_MISSING);
            let extent = Extent::records(origin, loss.records.numbers.clone());
            holdings.gaps.push(gap.with_extent(extent));
        }
        holdings
    }

    /// Calls `visit` with the number and the line of each record of a tree among `numbers`, in order,
    /// until it returns `false`. Leaves out what is gone or damaged.
    pub fn read_tree(
        &self,
        origin: &str,
        mut numbers: Range<u64>,
        mut visit: impl FnMut(u64, &[u8]) -> bool,
    ) -> io::Result<()> {
        let (log, inherited) = (LogName::of_origin(origin), self.inherited());
        let stores = inherited.values().map(Arc::as_ref).chain([self]);
        let mut segments: Vec<Arc<Segment>> =
            stores.flat_map(|store| store.log(log).own_segments()).collect();
        segments.retain(|segment| segment.origin == origin);
        segments.sort_by_key(|segment| segment.first);
        for segment in segments {
            let wanted = numbers.start.max(segment.first)..numbers.end.min(segment.contents().end);
            if wanted.is_empty() {
                continue;
            }
            let read = segment.visit(
                wanted,
                |_| true,
                |number, line| {
                    let goes_on = visit(number, line);
                    numbers.start = if goes_on { number + 1 } else { numbers.end };
                    goes_on
                },
            );
            self.note_read(&segment, read)?;
        }
        Ok(())
    }
}
