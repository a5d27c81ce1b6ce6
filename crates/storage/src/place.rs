//! What the archive needs of a directory or a bucket.

use std::io;

use async_trait::async_trait;

/// Paths start at the place. That of a folder is empty or ends with `/`.
#[async_trait]
pub trait Place: Send + Sync {
    /// Returns the first `limit` paths after `after`, in order, of the files at any depth of `folder`.
    async fn list(&self, folder: &str, after: &str, limit: usize) -> io::Result<Vec<String>>;

    /// Returns the names of the folders in `folder`.
    async fn folders(&self, folder: &str) -> io::Result<Vec<String>>;

    /// Reads a file, or at least its first `limit` bytes.
    async fn read(&self, path: &str, limit: Option<u64>) -> io::Result<Vec<u8>>;

    /// Writes a new file durably, as a whole or not at all. After an error it may exist.
    async fn write(&self, path: &str, bytes: Vec<u8>) -> io::Result<()>;

    /// Removes a file, if it exists.
    async fn remove(&self, path: &str) -> io::Result<()>;
}
