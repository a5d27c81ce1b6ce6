//! Converts a View to and from rows.

mod kind;
mod table;

pub(crate) use kind::{Load, RecordKind, decode};
use table::KINDS;

use crate::subject::Subject;
use crate::view::View;

const _: () = {
    let mut place = 1;
    while place < KINDS.len() {
        assert!(
            KINDS[place - 1].tag < KINDS[place].tag,
            "the kinds are not in order of their tags"
        );
        place += 1;
    }
};

pub(crate) fn kind_of(row: &[u8]) -> Option<&'static RecordKind> {
    KINDS.iter().find(|kind| row.first() == Some(&kind.tag))
}

pub(crate) fn subjects() -> impl Iterator<Item = Subject> {
    KINDS.iter().map(|kind| kind.subject)
}

pub(crate) fn kind_name(row: &[u8]) -> &'static str {
    kind_of(row).map_or("unknown", |kind| kind.name)
}

impl View {
    /// Returns every row key with its encoded record, ordered by row key.
    pub fn rows(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        KINDS.iter().flat_map(|kind| {
            let mut rows = (kind.rows)(self);
            rows.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
            rows.into_iter().map(|(key, record)| (key, record()))
        })
    }
}
