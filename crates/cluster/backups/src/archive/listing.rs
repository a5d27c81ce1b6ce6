//! The files of an archive in its store, with those that delete markers hide or later versions replace.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use keystead_object_store::{DRAFT_SUFFIX, ErrorKind};
use parking_lot::{Mutex, MutexGuard};

use super::contents::{File, Problem};
use super::folder::ArchiveFolder;
use super::segment::HEAD_BYTES;

/// A note names so many files at most.
const NAMED_FILES: usize = 5;

pub struct Listing {
    folder: ArchiveFolder,
    pub files: BTreeSet<File>,
    /// Files that look like those of an archive, under names that no node writes.
    pub misnamed: Vec<String>,
    /// The newest version of each file that a delete marker hides.
    hidden: BTreeMap<File, String>,
    /// The newest first.
    earlier_versions: BTreeMap<File, Vec<String>>,
    added: BTreeMap<File, Vec<u8>>,
    /// Why the store has listed only the visible files.
    versions_failure: Option<String>,
    /// The files of which an earlier version has been used.
    overwritten: Mutex<BTreeSet<File>>,
}

impl Listing {
    fn new(folder: &ArchiveFolder) -> Self {
        Self {
            folder: folder.clone(),
            files: BTreeSet::new(),
            misnamed: Vec::new(),
            hidden: BTreeMap::new(),
            earlier_versions: BTreeMap::new(),
            added: BTreeMap::new(),
            versions_failure: None,
            overwritten: Mutex::default(),
        }
    }

    pub async fn of_visible_files(folder: &ArchiveFolder) -> io::Result<Self> {
        let mut listing = Self::new(folder);
        for path in folder.retained_paths().await? {
            listing.add_visible(path);
        }
        Ok(listing)
    }

    pub async fn of_all_versions(folder: &ArchiveFolder) -> io::Result<Self> {
        let mut listing = Self::new(folder);
        let versions = folder.list_versions("").await?;
        listing.versions_failure = versions.unavailable.map(|error| error.to_string());
        for found in versions.files {
            if let Some(file) = File::parse(&found.path)
                && let Some((newest, earlier)) = found.versions.split_first()
            {
                if found.is_hidden {
                    listing.hidden.insert(file, newest.clone());
                }
                if !earlier.is_empty() {
                    listing.earlier_versions.insert(file, earlier.to_vec());
                }
            }
            if !found.is_hidden {
                listing.add_visible(found.path);
            }
        }
        let start = listing.retained_from();
        listing.hidden.retain(|file, _| !file.is_before_base(start));
        listing.files.extend(listing.hidden.keys());
        Ok(listing)
    }

    fn add_visible(&mut self, path: String) {
        // macOS adds files whose names begin with a dot.
        let looks_like_ours = !path.contains("/.")
            && !path.ends_with(DRAFT_SUFFIX)
            && (path.contains(".segment") || path.ends_with(".backup"));
        match File::parse(&path) {
            Some(file) => _ = self.files.insert(file),
            None => self.misnamed.extend(looks_like_ours.then_some(path)),
        }
    }

    /// Returns the index before which retention has removed files on purpose. That is the oldest
    /// visible base, or else the hidden base that the first visible segment needs.
    fn retained_from(&self) -> u64 {
        match self.files.first() {
            None => 0,
            Some(File::Segment(first)) => {
                let bases = self.hidden.keys().map_while(File::base).map(|base| base.index);
                bases.filter(|index| *index <= first.after()).max().unwrap_or_default()
            }
            Some(base) => base.end(),
        }
    }

    pub fn add_backup(&mut self, file: File, bytes: Vec<u8>) {
        self.files.insert(file);
        self.added.insert(file, bytes);
    }

    pub fn is_wholly_hidden(&self) -> bool {
        self.hidden.len() + self.added.len() == self.files.len()
    }

    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if let Some(failure) = &self.versions_failure {
            notes.push(format!(
                "Hidden versions could not be listed, so files that delete markers hide are not \
                 read: {failure}."
            ));
        }
        if !self.hidden.is_empty() {
            let names = name_some(self.hidden.keys());
            notes.push(format!("Delete markers hide these files, which are read anyway: {names}."));
        }
        let overwritten = self.overwritten();
        if !overwritten.is_empty() {
            let names = name_some(overwritten.iter());
            notes.push(format!(
                "These files were overwritten, and an earlier version is read instead: {names}."
            ));
        }
        notes
    }

    /// Reads the newest version of a file.
    pub async fn read(&self, file: File, limit: Option<u64>) -> io::Result<Vec<u8>> {
        if let Some(bytes) = self.added.get(&file) {
            let length = limit.map_or(bytes.len(), |limit| bytes.len().min(limit as usize));
            return Ok(bytes[..length].to_vec());
        }
        match self.hidden.get(&file) {
            Some(version) => self.folder.read_version(&file.to_string(), version, limit).await,
            None => self.folder.read(&file.to_string(), limit).await,
        }
    }

    /// Parses the beginning of a file, as [`Self::parse`] does.
    pub async fn parse_head<T>(
        &self,
        file: File,
        parse: impl Fn(Vec<u8>) -> Result<T, Problem>,
    ) -> io::Result<Result<T, Problem>> {
        let newest = self.read(file, Some(HEAD_BYTES)).await;
        self.parse(file, newest, Some(HEAD_BYTES), parse).await
    }

    /// Parses what [`Self::read`] has returned, or else an earlier version of the file.
    ///
    /// # Errors
    /// The outer error is a failure of the store, and the inner one a fault of this file.
    pub async fn parse<T>(
        &self,
        file: File,
        mut newest: io::Result<Vec<u8>>,
        limit: Option<u64>,
        parse: impl Fn(Vec<u8>) -> Result<T, Problem>,
    ) -> io::Result<Result<T, Problem>> {
        if let Err(error) = &newest
            && may_concern_all_files(error)
        {
            if !self.serves_other_files(file).await? {
                return newest.map(parse);
            }
            // The store may have recovered in between.
            newest = self.read(file, limit).await;
        }
        let problem = match blame(newest)?.and_then(&parse) {
            Ok(parsed) => return Ok(Ok(parsed)),
            Err(problem) => problem,
        };
        let Some(versions) = self.earlier_versions.get(&file) else { return Ok(Err(problem)) };
        for version in versions {
            let earlier = self.folder.read_version(&file.to_string(), version, limit).await;
            if let Ok(parsed) = blame(earlier)?.and_then(&parse) {
                self.overwritten().insert(file);
                return Ok(Ok(parsed));
            }
        }
        Ok(Err(problem))
    }

    async fn serves_other_files(&self, failed: File) -> io::Result<bool> {
        for file in self.files_to_probe(failed) {
            if blame(self.read(file, Some(1)).await)?.is_ok() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the last segment, the newest base and the oldest one, apart from the file that failed.
    fn files_to_probe(&self, failed: File) -> Vec<File> {
        let others = self.files.iter().copied().filter(|file| *file != failed && !file.is_added());
        let newest_base = others.clone().take_while(|file| file.base().is_some()).last();
        [others.clone().next_back(), newest_base, others.clone().next()]
            .into_iter()
            .flatten()
            .collect()
    }

    fn overwritten(&self) -> MutexGuard<'_, BTreeSet<File>> {
        self.overwritten.lock()
    }
}

/// Revoked credentials and a lost mount give the same errors as a single bad file does.
fn may_concern_all_files(error: &io::Error) -> bool {
    matches!(ErrorKind::of(error), Some(ErrorKind::Missing | ErrorKind::Refused | ErrorKind::Other))
}

/// Separates a store that does not answer from a file that cannot be read.
fn blame(read: io::Result<Vec<u8>>) -> io::Result<Result<Vec<u8>, Problem>> {
    let error = match read {
        Ok(bytes) => return Ok(Ok(bytes)),
        Err(error) => error,
    };
    match ErrorKind::of(&error) {
        None | Some(ErrorKind::NoAnswer | ErrorKind::Throttled) => Err(error),
        Some(_) => Ok(Err(format!("cannot be read: {error}"))),
    }
}

fn name_some<'a>(files: impl ExactSizeIterator<Item = &'a File>) -> String {
    let unnamed = files.len().saturating_sub(NAMED_FILES);
    let names = Vec::from_iter(files.skip(unnamed).map(File::to_string)).join(", ");
    if unnamed == 0 { names } else { format!("{names} and {unnamed} more") }
}
