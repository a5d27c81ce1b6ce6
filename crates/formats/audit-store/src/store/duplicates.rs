//! Recognises the changes that an earlier node with this audit directory has written already.

use std::collections::{BTreeSet, HashMap};

use super::Store;
use crate::blocks::Span;
use crate::log::LogName;
use crate::record::{event_id_of, is_same_record, time_of};

impl Store {
    /// Returns those of the lines whose records the log `requests` lacks.
    pub fn absent_from_requests(&self, mut lines: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let times = BTreeSet::from_iter(lines.iter().filter_map(|line| time_of(line)));
        let may_have_some = |span: Span| {
            times.range(span.earliest..).next().is_some_and(|time| *time <= span.latest)
        };
        let mut index_by_id = HashMap::new();
        for (index, line) in lines.iter().enumerate() {
            index_by_id.insert(event_id_of(line), index);
        }
        let mut clear_duplicate = |_: u64, written: &[u8]| {
            if let Some(&index) = index_by_id.get(&event_id_of(written))
                && is_same_record(&lines[index], written)
            {
                lines[index].clear();
            }
            true
        };
        for segment in self.log(LogName::Requests).own_segments() {
            let run = segment.run();
            if may_have_some(run.span) {
                // What cannot be read counts as absent, because a duplicate is better than a loss.
                let _ = segment.visit(
                    run.numbers,
                    |block| may_have_some(block.span),
                    &mut clear_duplicate,
                );
            }
        }
        lines.retain(|line| !line.is_empty());
        lines
    }
}
