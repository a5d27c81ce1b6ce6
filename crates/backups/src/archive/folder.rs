//! The archive of one incarnation in one place. Paths start at its folder.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::random;
use keystead_storage::Place;
use tokio::time::timeout;

use super::names::{ArchiveId, BASES, BaseName, SEGMENTS};
use super::segment::HEAD_BYTES;

/// How many segments one listing returns.
pub const PAGE: usize = 1000;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// A write also gets the time that it takes at this rate.
const MIN_BYTES_PER_SECOND: u64 = 32 << 10;

#[derive(Clone)]
pub struct ArchiveFolder {
    pub id: ArchiveId,
    /// The folder's absolute path or URL, for people.
    pub location: String,
    place: Arc<dyn Place>,
    prefix: String,
}

impl ArchiveFolder {
    /// `prefix` leads from the place to the folder.
    pub fn new(place: Arc<dyn Place>, of_place: &str, prefix: String, id: ArchiveId) -> Self {
        let location = format!("{}/{prefix}", of_place.trim_end_matches('/'));
        Self { id, location: location.trim_end_matches('/').to_owned(), place, prefix }
    }

    pub(super) async fn list(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> io::Result<Vec<String>> {
        let paths = self.place.list(&self.path(folder), &self.path(after), limit).await?;
        Ok(paths
            .iter()
            .filter_map(|path| path.strip_prefix(&self.prefix))
            .map(str::to_owned)
            .collect())
    }

    pub(super) async fn page_of_segments(&self, after: &str) -> io::Result<Vec<String>> {
        in_time(0, self.list(SEGMENTS, after, PAGE)).await
    }

    pub(super) async fn base_paths(&self) -> io::Result<Vec<String>> {
        in_time(0, self.list(BASES, "", usize::MAX)).await
    }

    pub(super) async fn bases(&self) -> io::Result<Vec<BaseName>> {
        Ok(self.base_paths().await?.iter().filter_map(|path| BaseName::parse(path)).collect())
    }

    pub(super) async fn read(&self, path: &str, limit: Option<u64>) -> io::Result<Vec<u8>> {
        self.place.read(&self.path(path), limit).await.map_err(naming(path))
    }

    pub(super) async fn read_head(&self, path: &str) -> io::Result<Vec<u8>> {
        in_time(0, self.read(path, Some(HEAD_BYTES))).await
    }

    pub(super) async fn write(&self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
        in_time(bytes.len(), self.place.write(&self.path(path), bytes)).await
    }

    pub(super) async fn remove(&self, path: &str) -> io::Result<()> {
        in_time(0, self.place.remove(&self.path(path))).await.map_err(naming(path))
    }

    fn path(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }
}

pub fn random_id() -> io::Result<u64> {
    random::bytes().map(u64::from_be_bytes).map_err(io::Error::other)
}

pub async fn in_time<T>(bytes: usize, call: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let limit = ANSWER_TIMEOUT + Duration::from_secs(bytes as u64 / MIN_BYTES_PER_SECOND);
    let silent = |_| io::Error::other(format!("no answer within {} s", limit.as_secs()));
    timeout(limit, call).await.map_err(silent)?
}

fn naming(path: &str) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{path}: {error}"))
}
