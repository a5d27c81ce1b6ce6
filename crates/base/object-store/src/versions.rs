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
    /// Groups the versions by file, and adds the visible files of which none is listed.
    pub(crate) fn merge(
        versions: Vec<Version>,
        visible: Vec<String>,
        unavailable: Option<StorageError>,
    ) -> Self {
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
        for path in visible {
            let new = VersionedFile { path: path.clone(), is_hidden: false, versions: Vec::new() };
            files.entry(path).or_insert(new);
        }
        Self { files: files.into_values().collect(), unavailable }
    }
}
