//! Pages through a search.

use crate::{
    FOURTH_VERSION, Filter, NEEDS_THIRD_VERSION, Request, SECOND_VERSION, Search, Searched,
    THIRD_VERSION, Wanted,
};
use anyhow::{Result, ensure};
use keystead_types::RequestId;

use super::coverage::Coverage;
use super::transport::{Transport, ask};

/// With a range of addresses, few records of a page may match.
const RECORDS_FOR_RANGE: usize = 1000;

pub struct SearchEnd {
    pub has_more: bool,
    pub coverage: Coverage,
}

/// Returns one page. Moves `search` to the next, and what the page lacks to `coverage`.
pub async fn next_page(
    trail: &mut impl Transport,
    search: &mut Search,
    coverage: &mut Coverage,
) -> Result<Searched> {
    let request = Request::Search(Search { version: SECOND_VERSION, ..search.clone() });
    let mut searched: Searched = ask(trail, &request).await?;
    ensure!(
        searched.version >= SECOND_VERSION || !search.filter.needs_second_version(),
        "this needs a node of version 0.4.0 or later"
    );
    ensure!(
        searched.version >= FOURTH_VERSION || search.filter.person.is_none(),
        "a search for a person needs a node of version 0.7.0 or later"
    );
    if let Some(alias) = search.filter.alias.as_ref().filter(|_| searched.version < FOURTH_VERSION)
    {
        coverage.selections.insert(format!(
            "A node before version 0.7.0 does not take this name for an alias. If you mean a key, \
             write {alias}."
        ));
    }
    coverage.selections.extend(searched.selection.take());
    coverage.person = searched.person.take();
    if searched.version < THIRD_VERSION && search.filter.needs_third_version() {
        coverage.add_failure(NEEDS_THIRD_VERSION.to_owned());
    }
    searched.page.records.retain(|found| search.filter.is_in_source_range(&found.line));
    coverage.add_gaps(searched.page.gaps.drain(..));
    searched.failures.drain(..).for_each(|failure| coverage.add_failure(failure));
    (search.after, coverage.has_start) = (searched.page.next, search.since.is_some());
    Ok(searched)
}

/// Calls `visit` with each record, up to `limit` of them.
pub async fn search(
    trail: &mut impl Transport,
    mut search: Search,
    mut limit: usize,
    mut visit: impl FnMut(&str) -> Result<()>,
) -> Result<SearchEnd> {
    let mut coverage = Coverage::default();
    loop {
        let has_range = search.filter.source_range.is_some();
        search.limit = if has_range { limit.max(RECORDS_FOR_RANGE) } else { limit };
        let mut records = next_page(trail, &mut search, &mut coverage).await?.page.records;
        let is_cut = has_range && records.len() > limit;
        if is_cut {
            records.truncate(limit);
        }
        records.iter().try_for_each(|found| visit(found.line.trim()))?;
        limit = limit.saturating_sub(records.len());
        if search.after.is_none() || limit == 0 {
            return Ok(SearchEnd { has_more: is_cut || search.after.is_some(), coverage });
        }
    }
}

/// Returns what any search would lack. It looks for an id that no record has, so it opens every segment
/// and reads few.
pub async fn coverage_since(trail: &mut impl Transport, since: Option<u64>) -> Result<Coverage> {
    let filter = Filter { id: Some(RequestId::new([0; 16]).to_string()), ..Filter::default() };
    let nothing = Search { filter, since, wanted: Wanted::Gaps, ..Search::default() };
    Ok(search(trail, nothing, usize::MAX, |_| Ok(())).await?.coverage)
}
