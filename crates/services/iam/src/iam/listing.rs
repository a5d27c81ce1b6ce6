//! Pagination of IAM lists.

use keystead_api::query::{Fault, messages};
use keystead_region::paging::{self, Page, Paginator};
use serde::Serialize;

use super::call::Call;

const DEFAULT_PAGE_SIZE: usize = 100;

const MAX_PAGE_SIZE: usize = 1000;

/// A request for one page of a list.
pub(super) struct Listing<'a> {
    paginator: Paginator<'a>,
    marker: Option<&'a str>,
    limit: usize,
}

impl<'a> Listing<'a> {
    /// Creates a listing whose markers are valid only for `operation` and `entity`. `entity` is
    /// the id of the entity whose items are listed, or "" if there is none.
    pub(super) fn new(
        call: Call<'a>,
        operation: &str,
        entity: impl std::fmt::Display,
        marker: Option<&'a str>,
        max_items: Option<i32>,
    ) -> Self {
        let entity = entity.to_string();
        let list =
            Paginator::new(call.region.keyring(), operation, call.account(), &[Some(&entity)]);
        Self {
            paginator: list,
            marker,
            limit: paging::page_limit(max_items, DEFAULT_PAGE_SIZE, MAX_PAGE_SIZE),
        }
    }

    /// Returns the id of the previous page's last item.
    ///
    /// # Errors
    /// The marker does not belong to this list.
    pub(super) fn previous_last_id<T: std::str::FromStr>(&self) -> Result<Option<T>, Fault> {
        self.paginator.decode_marker(self.marker).map_err(|_| messages::invalid_marker())
    }

    /// Builds a page from `items`, which must start after the marker. `show` converts an item for
    /// the response. The page ends early if it grows too large in bytes.
    pub(super) fn page<S, T: Serialize>(
        &self,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        show: impl Fn(S) -> T,
    ) -> Result<Page<T>, Fault> {
        self.paginator.size_limited_page(self.limit, items, id, show).map_err(Fault::from)
    }

    /// Builds a page that `show` can end early: it converts an item, and returns true to stop.
    pub(super) fn page_until_full<S, T>(
        &self,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        show: impl FnMut(S) -> Result<(T, bool), Fault>,
    ) -> Result<Page<T>, Fault> {
        self.paginator.page_until_full(self.limit, items, id, show)
    }

    /// Sorts all `items` and builds the page after the marker. For short lists of small items.
    ///
    /// # Errors
    /// The marker does not belong to this list.
    pub(super) fn sorted_page<S, T>(
        &self,
        items: impl Iterator<Item = S>,
        id: impl Fn(&S) -> String,
        show: impl Fn(S) -> T,
    ) -> Result<Page<T>, Fault> {
        let after: Option<String> = self.previous_last_id()?;
        let mut items: Vec<_> = items.map(|item| (id(&item), item)).collect();
        items.sort_by(|(a, _), (b, _)| a.cmp(b));
        let rest = items.into_iter().filter(|(id, _)| after.as_ref().is_none_or(|last| id > last));
        self.page_until_full(rest, |(id, _)| id.clone(), |(_, item)| Ok((show(item), false)))
    }
}

/// Builds a list response from a page. `$member` is the response's field for the items.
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
