//! Remembers where the latest pages of Locate have ended on one connection.
//!
//! A client asks for the next page by an offset, which shifts when an object is added or destroyed.
//! Connections share no bookmarks: behind a load balancer, a node would take the bookmark of an
//! earlier listing for that of the present one, and leave keys out.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use keystead_state_machine::Age;
use parking_lot::Mutex;

const MAX_BOOKMARKS: usize = 64;
const LIFETIME_SECONDS: i64 = 600;

#[derive(Default)]
pub struct Bookmarks(Mutex<VecDeque<Bookmark>>);

#[derive(Clone)]
pub(crate) struct Bookmark {
    /// The hash of the filters.
    pub search: [u8; 32],
    /// After a short page, a client adds either its length or Maximum Items to the offset.
    pub next_offsets: RangeInclusive<usize>,
    /// The place of the page's last object.
    pub last: Age,
    /// Seconds since 1970.
    pub time: i64,
}

impl Bookmarks {
    /// Returns the end of the page before this offset. The offset 0 begins a search anew.
    pub(crate) fn resume(&self, search: [u8; 32], offset: usize, now: i64) -> Option<Bookmark> {
        let mut marks = self.0.lock();
        marks.retain(|mark| {
            now - mark.time < LIFETIME_SECONDS && (offset > 0 || mark.search != search)
        });
        marks
            .iter()
            .find(|mark| mark.search == search && mark.next_offsets.contains(&offset))
            .cloned()
    }

    pub(crate) fn add(&self, bookmark: Bookmark) {
        let mut marks = self.0.lock();
        marks.truncate(MAX_BOOKMARKS - 1);
        marks.push_front(bookmark);
    }
}
