//! What the state knows about each kind of record.

use prost::Message;

use crate::subject::Subject;
use crate::transition::Transition;
use crate::view::View;

/// A row key, and a function that encodes the row's record on demand.
pub(super) type LazyRow<'v> = (Vec<u8>, Box<dyn Fn() -> Vec<u8> + 'v>);

/// Loads a row (key and record) into a View. Returns `None` if the row is malformed.
pub(crate) type Load = fn(&mut Transition<'_>, &[u8], &[u8]) -> Option<()>;

pub(crate) struct RecordKind {
    /// The first byte of the row keys.
    pub(super) tag: u8,
    /// The name for error messages.
    pub(crate) name: &'static str,
    pub(super) subject: Subject,
    /// Returns all rows of this kind, in any order.
    pub(super) rows: for<'v> fn(&'v View) -> Vec<LazyRow<'v>>,
    /// `None` for the kinds that `loader` reads in bulk.
    pub(crate) load: Option<Load>,
}

pub(super) fn to_rows<'v, T: 'v>(
    all: impl IntoIterator<Item = &'v T>,
    row: impl Fn(&T) -> Vec<u8>,
    record: impl Fn(&T) -> Vec<u8> + Copy + 'v,
) -> Vec<LazyRow<'v>> {
    let one = |one: &'v T| -> LazyRow<'v> { (row(one), Box::new(move || record(one))) };
    all.into_iter().map(one).collect()
}

pub(crate) fn decode<M: Message + Default>(value: &[u8]) -> Option<M> {
    M::decode(value).ok()
}
