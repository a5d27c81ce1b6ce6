//! What each kind of store implements. Paths start at the location, and that of a folder is empty or
//! ends with `/`.

use std::path::PathBuf;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};

use crate::error::Result;

/// Each call makes one attempt, without a timeout. [`crate::Storage`] does the rest.
#[async_trait]
pub trait Driver: Send + Sync {
    async fn list(&self, request: &ListRequest<'_>) -> Result<Page>;

    /// Lists versions and delete markers. A store that keeps none returns an empty page.
    async fn list_versions(&self, _request: &ListRequest<'_>) -> Result<Page> {
        Ok(Page::default())
    }

    async fn read(&self, request: &ReadRequest<'_>) -> Result<Download>;

    /// Writes a file durably, as a whole or not at all.
    async fn write(&self, path: &str, contents: &Contents, metadata: &[(&str, &str)])
    -> Result<()>;

    /// Removes a file, if it exists.
    async fn remove(&self, path: &str) -> Result<()>;

    /// Makes the next request read the credentials again.
    fn forget_credentials(&self) {}

    /// Returns the location's path without links, if the store has links.
    async fn real_path(&self) -> Result<Option<PathBuf>> {
        Ok(None)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    List,
    ListVersions,
    Read,
    Write,
    Remove,
}

#[derive(Debug, Clone)]
pub struct ListRequest<'a> {
    pub folder: &'a str,
    /// Whether to list the files at any depth, instead of the folder's own files and folders.
    pub is_recursive: bool,
    /// The caller needs only the first `limit` paths after `after`. A driver may return others, too.
    pub after: &'a str,
    pub limit: usize,
    pub cursor: Option<Cursor>,
}

/// Where a listing continues. Only the driver knows what it means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    pub token: String,
    pub version: Option<String>,
}

#[derive(Debug, Default)]
pub struct Page {
    pub files: Vec<String>,
    pub folders: Vec<String>,
    /// The versions of one file are listed newest first. Delete markers are left out.
    pub versions: Vec<Version>,
    pub next: Option<Cursor>,
}

#[derive(Debug)]
pub struct Version {
    pub path: String,
    pub id: String,
    /// Whether a plain read returns this version.
    pub is_current: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct ReadRequest<'a> {
    pub path: &'a str,
    pub version: Option<&'a str>,
    pub start: u64,
    /// The offset before which to stop. It is greater than `start`.
    pub end: Option<u64>,
}

/// A part of a file. If it is shorter than the caller needs, the caller asks for the rest.
pub struct Download {
    /// The offset of the body in the file. It is zero if the store ignores ranges.
    pub start: u64,
    /// The length of the whole file, if the store tells it.
    pub file_length: Option<u64>,
    /// Changes when the file is replaced.
    pub tag: Option<String>,
    pub body: BoxStream<'static, Result<Bytes>>,
}

impl Download {
    pub fn whole(bytes: impl Into<Bytes>) -> Self {
        let bytes = bytes.into();
        let file_length = Some(bytes.len() as u64);
        Self { start: 0, file_length, tag: None, body: stream::iter([Ok(bytes)]).boxed() }
    }
}

/// What to write.
#[derive(Clone)]
pub enum Contents {
    Bytes(Bytes),
    /// A local file, which may not fit into memory.
    File {
        path: PathBuf,
        length: u64,
    },
}

impl Contents {
    pub fn length(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::File { length, .. } => *length,
        }
    }
}
