//! Listings. Each page has its own timeout and its own retries.

use std::time::Duration;

use super::Storage;
use crate::driver::{ListRequest, Operation, Page};
use crate::error::{ErrorKind, Result, StorageError};
use crate::versions::Versions;

/// A store may have to skip many delete markers to fill one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

impl Storage {
    /// Returns the first `limit` paths after `after`, in order, of the files at any depth of `folder`.
    pub async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<String>> {
        let request = ListRequest { folder, is_recursive: true, after, limit, cursor: None };
        let mut paths = self.all_pages(Operation::List, request).await?.files;
        paths.sort_unstable();
        paths.truncate(limit);
        Ok(paths)
    }

    /// Returns the names of the files directly in `folder`, in order.
    pub async fn files(&self, folder: &str) -> Result<Vec<String>> {
        let listing = self.all_pages(Operation::List, entries_of(folder)).await?;
        Ok(names_in(folder, &listing.files))
    }

    /// Returns the names of the folders in `folder`, in order.
    pub async fn folders(&self, folder: &str) -> Result<Vec<String>> {
        let listing = self.all_pages(Operation::List, entries_of(folder)).await?;
        Ok(names_in(folder, &listing.folders))
    }

    /// Returns the names of the broken symbolic links in `folder` that may stand for folders.
    pub async fn broken_links(&self, folder: &str) -> Result<Vec<String>> {
        if !self.is_directory() {
            return Ok(Vec::new());
        }
        // A directory lists such a link both as a file and as a folder.
        let files = self.files(folder).await?;
        let mut links = self.folders(folder).await?;
        links.retain(|name| files.contains(name));
        Ok(links)
    }

    /// Also returns the folders whose files are all hidden, if the store lists versions.
    pub async fn folders_with_hidden(&self, folder: &str) -> Result<Vec<String>> {
        let mut paths = self.all_pages(Operation::List, entries_of(folder)).await?.folders;
        match self.all_pages(Operation::ListVersions, entries_of(folder)).await {
            Ok(listing) => paths.extend(listing.folders),
            Err(error) if is_outage(&error) => return Err(error),
            Err(_) => {}
        }
        Ok(names_in(folder, &paths))
    }

    /// Lists the files at any depth of `folder`, with those that delete markers hide.
    pub async fn list_versions(&self, folder: &str) -> Result<Versions> {
        let request = ListRequest { is_recursive: true, ..entries_of(folder) };
        let mut versions = Vec::new();
        let mut unavailable = None;
        match self.all_pages(Operation::ListVersions, request).await {
            Ok(listing) => versions = listing.versions,
            Err(error) if is_outage(&error) => return Err(error),
            Err(error) => unavailable = Some(error),
        }
        // Some releases of SeaweedFS silently list the versions of only 1,000 files in each folder.
        let visible = self.list(folder, "", usize::MAX).await?;
        Ok(Versions::merge(versions, visible, unavailable))
    }

    async fn all_pages(&self, operation: Operation, mut request: ListRequest<'_>) -> Result<Page> {
        let call = self.call(operation, request.folder);
        let limit = if self.is_essential { self.answer_timeout() } else { PAGE_TIMEOUT };
        let mut all = Page::default();
        loop {
            let next_page = || match operation {
                Operation::ListVersions => self.driver.list_versions(&request),
                _ => self.driver.list(&request),
            };
            let page = self.repeat(call, limit, next_page).await?;
            all.files.extend(page.files.into_iter().filter(|path| path.as_str() > request.after));
            all.folders.extend(page.folders);
            all.versions.extend(page.versions);
            if page.next.is_none() || all.files.len() >= request.limit {
                return Ok(all);
            }
            if page.next == request.cursor {
                return Err(StorageError::other("the store repeats one page of a listing"));
            }
            request.cursor = page.next;
        }
    }
}

fn entries_of(folder: &str) -> ListRequest<'_> {
    ListRequest { folder, is_recursive: false, after: "", limit: usize::MAX, cursor: None }
}

fn names_in(folder: &str, paths: &[String]) -> Vec<String> {
    let names = paths.iter().filter_map(|path| path.strip_prefix(folder));
    let mut names = Vec::from_iter(names.map(|name| name.trim_end_matches('/').to_owned()));
    names.sort_unstable();
    names.dedup();
    names
}

fn is_outage(error: &StorageError) -> bool {
    matches!(error.kind(), ErrorKind::NoAnswer | ErrorKind::Throttled)
}
