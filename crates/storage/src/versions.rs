//! The files of a bucket with versioning, including those that delete markers hide.

use std::collections::BTreeMap;

use crate::driver::Version;
use crate::error::StorageError;

#[derive(Debug, Clone, Default)]
pub struct Versions {
    /// Sorted by path.
    pub files: Vec<VersionedFile>,
    /// Why the store does not list versions. `files` then has only the visible files.
    pub unavailable: Option<StorageError>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionedFile {
    pub path: String,
    /// Whether a delete marker hides the file from plain listings and reads.
    pub is_hidden: bool,
    /// The ids of its versions, newest first. Empty if the store lists none.
    pub versions: Vec<String>,
}

impl Versions {
    pub(crate) fn group(versions: Vec<Version>) -> Self {
        let mut files = BTreeMap::new();
        for Version { path, id, is_current } in versions {
            let new = VersionedFile { path: path.clone(), is_hidden: true, versions: Vec::new() };
            let file = files.entry(path).or_insert(new);
            if is_current {
                file.is_hidden = false;
                file.versions.insert(0, id);
            } else {
                file.versions.push(id);
            }
        }
        Self { files: files.into_values().collect(), unavailable: None }
    }

    pub(crate) fn only_visible(paths: Vec<String>, unavailable: Option<StorageError>) -> Self {
        let visible = |path| VersionedFile { path, is_hidden: false, versions: Vec::new() };
        Self { files: paths.into_iter().map(visible).collect(), unavailable }
    }
}
