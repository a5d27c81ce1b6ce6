//! Follows the pages of a list. A server that repeats a page causes an error, and no endless loop.

use std::collections::HashSet;

use anyhow::{Result, ensure};

/// The place in a list, for a caller that handles each page as it comes, or stops early.
pub struct Pager<'a> {
    operation: &'a str,
    due: Option<String>,
    seen: HashSet<String>,
}

impl<'a> Pager<'a> {
    pub fn new(operation: &'a str) -> Self {
        Self { operation, due: Some(String::new()), seen: HashSet::new() }
    }

    /// Returns the marker of the page to read, or `None` after the last page. The marker of the
    /// first page is empty.
    pub fn next_page(&mut self) -> Option<String> {
        self.due.take()
    }

    /// Takes the marker with which a page has ended. An absent or empty one ends the list.
    pub fn continue_at(&mut self, marker: Option<String>) -> Result<()> {
        if let Some(marker) = marker.filter(|marker| !marker.is_empty()) {
            ensure!(self.seen.insert(marker.clone()), "{} repeats its page", self.operation);
            self.due = Some(marker);
        }
        Ok(())
    }
}

/// Returns the items of all pages. `page` gets the marker of a page, which the first one lacks, and
/// returns its items and the marker of the next one.
pub async fn all<T, F>(operation: &str, mut page: impl FnMut(Option<String>) -> F) -> Result<Vec<T>>
where
    F: Future<Output = Result<(Vec<T>, Option<String>)>>,
{
    let (mut items, mut pager) = (Vec::new(), Pager::new(operation));
    while let Some(marker) = pager.next_page() {
        let (more, next) = page(Some(marker).filter(|marker| !marker.is_empty())).await?;
        items.extend(more);
        pager.continue_at(next)?;
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    /// Reads pages that end with these markers. Each page lists the marker that has asked for it.
    fn read(ends: &[Option<&str>]) -> Result<Vec<Option<String>>> {
        let mut ends = ends.iter();
        let page = |marker| {
            let end = ends.next().expect("the list has no further page");
            std::future::ready(Ok((vec![marker], end.map(str::to_owned))))
        };
        all("ListKeys", page).now_or_never().unwrap()
    }

    #[test]
    fn an_absent_or_empty_marker_ends_the_list() {
        for end in [None, Some("")] {
            let asked = read(&[Some("a"), Some("b"), end]).unwrap();
            assert_eq!(asked, [None, Some("a".to_owned()), Some("b".to_owned())]);
        }
    }

    #[test]
    fn a_marker_of_any_earlier_page_is_an_error() {
        for repeated in ["a", "b"] {
            let error = read(&[Some("a"), Some("b"), Some(repeated)]).unwrap_err();
            assert_eq!(error.to_string(), "ListKeys repeats its page");
        }
    }
}
