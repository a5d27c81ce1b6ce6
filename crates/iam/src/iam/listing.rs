//! Pages of lists.

use keystead_api::query::{Fault, messages};
use keystead_region::paging::{self, List, Page};
use serde::Serialize;

use super::call::Call;

/// Items of a page unless the request says otherwise.
const DEFAULT: usize = 100;

/// The most that it may say.
const MAXIMUM: usize = 1000;

/// Which list is asked for, and which part of it.
pub(super) struct Listing<'a> {
    list: List<'a>,
    marker: Option<&'a str>,
    limit: usize,
}

impl<'a> Listing<'a> {
    /// The list of an operation about one entity, by its unique id, or about none.
    pub(super) fn new(
        call: Call<'a>,
        operation: &str,
        entity: impl std::fmt::Display,
        marker: Option<&'a str>,
        max_items: Option<i32>,
    ) -> Self {
        let entity = entity.to_string();
        let list = List::new(call.region.keyring(), operation, call.account(), &[Some(&entity)]);
        Self { list, marker, limit: paging::limit(max_items, DEFAULT, MAXIMUM) }
    }

    /// What the last item of the page before was known by.
    ///
    /// # Errors
    /// The marker is not one of this list.
    pub(super) fn after<T: std::str::FromStr>(&self) -> Result<Option<T>, Fault> {
        self.list.after(self.marker).map_err(|_| messages::invalid_marker())
    }

    /// The page of items that begin after the marker, within the size of a page.
    ///
    /// # Errors
    /// Only those of the random generator and the library.
    pub(super) fn page<S, T: Serialize>(
        &self,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        show: impl Fn(S) -> T,
    ) -> Result<Page<T>, Fault> {
        self.list.sized_page(self.limit, items, id, show).map_err(Fault::from)
    }

    /// The same for items that may be large. `show` also tells whether the page is full with its item.
    ///
    /// # Errors
    /// Those of `show`, the random generator and the library.
    pub(super) fn page_until<S, T>(
        &self,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        show: impl FnMut(S) -> Result<(T, bool), Fault>,
    ) -> Result<Page<T>, Fault> {
        self.list.page_until(self.limit, items, id, show)
    }

    /// The page out of a list that is short enough to be sorted every time, and whose items are small.
    ///
    /// # Errors
    /// The marker is not one of this list.
    pub(super) fn short<S, T>(
        &self,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        show: impl Fn(S) -> T,
    ) -> Result<Page<T>, Fault> {
        let after: Option<String> = self.after()?;
        let mut items: Vec<_> = items.map(|item| (id(&item), item)).collect();
        items.sort_by(|(a, _), (b, _)| a.cmp(b));
        let rest = items.into_iter().filter(|(id, _)| after.as_ref().is_none_or(|last| id > last));
        self.page_until(rest, |(id, _)| id.clone(), |(_, item)| Ok((show(item), false)))
    }
}

/// The answer that a page is: its items in a member, whether there are more, and where they begin.
macro_rules! paged {
    ($page:expr, $member:ident) => {{
        let page = $page;
        Self::Output {
            $member: page.items,
            is_truncated: Some(page.next_marker.is_some()),
            marker: page.next_marker,
        }
    }};
}

pub(super) use paged;
