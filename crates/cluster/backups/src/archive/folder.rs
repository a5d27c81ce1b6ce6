//! The archive of one incarnation in one place. Paths start at its folder.

use std::io;

use keystead_crypto::random;
use keystead_object_store::{Storage, Versions};

use super::names::{ArchiveId, BASES, BaseName, SEGMENTS, SegmentName};
use super::segment::HEAD_BYTES;

/// How many segments one listing returns.
pub const PAGE: usize = 1000;
/// The file with which a restore asks whether the cluster still runs.
pub const ROLL_CALL: &str = "roll-call";
const MAX_ROLL_CALL_BYTES: u64 = 64;

#[derive(Clone)]
pub struct ArchiveFolder {
    pub id: ArchiveId,
    /// The folder's absolute path or URL, for people.
    pub location: String,
    storage: Storage,
    prefix: String,
}

impl ArchiveFolder {
    /// `prefix` leads from the place to the folder.
    pub fn new(storage: Storage, prefix: String, id: ArchiveId) -> Self {
        let location = format!("{}/{prefix}", storage.name().trim_end_matches('/'));
        Self { id, location: location.trim_end_matches('/').to_owned(), storage, prefix }
    }

    pub fn storage(&self) -> &Storage {
        &self.storage
    }

    pub(super) async fn list(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> io::Result<Vec<String>> {
        let paths = self.storage.list(&self.path(folder), &self.path(after), limit).await?;
        let paths = paths.iter().filter_map(|path| path.strip_prefix(&self.prefix));
        Ok(paths.map(str::to_owned).collect())
    }

    /// Also lists the files that delete markers hide.
    pub async fn list_versions(&self, folder: &str) -> io::Result<Versions> {
        let mut listing = self.storage.list_versions(&self.path(folder)).await?;
        for file in &mut listing.files {
            file.path = file.path.strip_prefix(&self.prefix).unwrap_or(&file.path).to_owned();
        }
        Ok(listing)
    }

    pub(super) async fn page_of_segments(&self, after: &str) -> io::Result<Vec<String>> {
        self.essential().list(SEGMENTS, after, PAGE).await
    }

    /// Lists the bases, and the segments from the oldest base on. That skips the delete markers that
    /// retention has left in a versioned bucket.
    pub(super) async fn retained_paths(&self) -> io::Result<Vec<String>> {
        let mut paths = self.base_paths().await?;
        let oldest = paths.iter().find_map(|path| BaseName::parse(path));
        let after = SegmentName::prefix(oldest.map_or(0, |base| base.index));
        paths.extend(self.list(SEGMENTS, &after, usize::MAX).await?);
        Ok(paths)
    }

    pub(super) async fn base_paths(&self) -> io::Result<Vec<String>> {
        self.list(BASES, "", usize::MAX).await
    }

    pub(super) async fn bases(&self) -> io::Result<Vec<BaseName>> {
        Ok(self.base_paths().await?.iter().filter_map(|path| BaseName::parse(path)).collect())
    }

    pub(super) async fn read(&self, path: &str, limit: Option<u64>) -> io::Result<Vec<u8>> {
        let read = self.storage.read(&self.path(path), limit).await;
        read.map_err(|error| error.about(path).into())
    }

    pub async fn read_version(
        &self,
        path: &str,
        version: &str,
        limit: Option<u64>,
    ) -> io::Result<Vec<u8>> {
        let read = self.storage.read_version(&self.path(path), version, limit).await;
        read.map_err(|error| error.about(path).into())
    }

    pub(super) async fn read_head(&self, path: &str) -> io::Result<Vec<u8>> {
        self.essential().read(path, Some(HEAD_BYTES)).await
    }

    pub(super) async fn read_roll_call(&self) -> io::Result<Vec<u8>> {
        if self.storage.is_directory() {
            // An NFS client remembers that a file is missing until it looks at the folder again.
            self.storage.files(&self.prefix).await?;
        }
        self.read(ROLL_CALL, Some(MAX_ROLL_CALL_BYTES)).await
    }

    pub(super) async fn write(&self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
        let is_segment = path.starts_with(SEGMENTS);
        let storage = if is_segment { &self.storage.essential() } else { &self.storage };
        Ok(storage.write(&self.path(path), bytes).await?)
    }

    pub(super) async fn remove(&self, path: &str) -> io::Result<()> {
        self.storage.remove(&self.path(path)).await.map_err(|error| error.about(path).into())
    }

    /// Returns the folder for requests that the next segment waits for. See [`Storage::essential`].
    pub(super) fn essential(&self) -> Self {
        Self { storage: self.storage.essential(), ..self.clone() }
    }

    fn path(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }
}

pub fn random_id() -> io::Result<u64> {
    random::bytes().map(u64::from_be_bytes).map_err(io::Error::other)
}
