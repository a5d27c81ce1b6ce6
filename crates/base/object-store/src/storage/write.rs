//! Writes and removals. A write whose reply is lost is not repeated if the file is found, because
//! some buckets refuse overwrites and others keep each one as a version.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use keystead_background::spawn_blocking;

use super::Storage;
use crate::driver::{Contents, Operation, ReadRequest};
use crate::error::{ErrorKind, Result, StorageError};

/// A write also gets the time that it takes at this rate, up to the maximum.
const MIN_BYTES_PER_SECOND: u64 = 32 << 10;
const MAX_TRANSFER_TIME: Duration = Duration::from_secs(3600);
/// How much of a file is in memory while it is compared.
const COMPARED_BYTES: u64 = 8 << 20;

impl Storage {
    /// Writes a new file durably, as a whole or not at all. After an error it may exist.
    ///
    /// If the store refuses to overwrite a file that has the same contents, the write succeeds.
    pub async fn write(&self, path: &str, bytes: Vec<u8>) -> Result<()> {
        self.write_with_metadata(path, bytes, &[]).await
    }

    /// Like [`Self::write`]. Only buckets take metadata.
    pub async fn write_with_metadata(
        &self,
        path: &str,
        bytes: Vec<u8>,
        metadata: &[(&str, &str)],
    ) -> Result<()> {
        self.put(path, &Contents::Bytes(bytes.into()), metadata).await
    }

    /// Like [`Self::write`], for a local file that need not fit into memory.
    pub async fn upload(&self, path: &str, from: &Path) -> Result<()> {
        let unreadable = |error| StorageError::other(format!("{}: {error}", from.display()));
        let length = tokio::fs::metadata(from).await.map_err(unreadable)?.len();
        self.put(path, &Contents::File { path: from.to_owned(), length }, &[]).await
    }

    /// Removes a file, if it exists. A bucket with versioning only hides it.
    pub async fn remove(&self, path: &str) -> Result<()> {
        let call = self.call(Operation::Remove, path);
        self.repeat(call, self.answer_timeout(), || self.driver.remove(path)).await
    }

    async fn put(&self, path: &str, contents: &Contents, metadata: &[(&str, &str)]) -> Result<()> {
        let call = self.call(Operation::Write, path);
        let transfer_time = Duration::from_secs(contents.length() / MIN_BYTES_PER_SECOND);
        let limit = self.answer_timeout() + transfer_time.min(MAX_TRANSFER_TIME);
        let mut retries = self.retries();
        loop {
            let request = self.driver.write(path, contents, metadata);
            let Err(error) = self.attempt(call, limit, request).await else { return Ok(()) };
            if error.kind() != ErrorKind::Exists {
                self.back_off(call, &mut retries, error.clone()).await?;
            }
            if !matches!(error.kind(), ErrorKind::Exists | ErrorKind::NoAnswer) {
                continue;
            }
            match self.has_contents(path, contents).await.map_err(|failure| failure.kind()) {
                Ok(true) => break,
                Ok(false) => {
                    let message = format!("{path} exists there with other contents");
                    return Err(StorageError::new(ErrorKind::Exists, message));
                }
                // The credentials may allow no reads. S3 also refuses to read a missing file if they
                // allow no listings.
                Err(ErrorKind::Missing | ErrorKind::Refused)
                    if error.kind() == ErrorKind::NoAnswer => {}
                Err(_) => return Err(error),
            }
        }
        if let Some(pace) = self.pace() {
            pace.record(call, None);
        }
        Ok(())
    }

    async fn has_contents(&self, path: &str, contents: &Contents) -> Result<bool> {
        let length = contents.length();
        for start in (0..length.max(1)).step_by(COMPARED_BYTES as usize) {
            // One more byte shows whether the stored file is longer.
            let end = start + COMPARED_BYTES + 1;
            let range = ReadRequest { path, version: None, start, end: Some(end) };
            let stored = self.read_range(range).await?;
            let own = part_of(contents, start..end.min(length)).await;
            if stored != own.map_err(StorageError::other)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

async fn part_of(contents: &Contents, range: Range<u64>) -> io::Result<Bytes> {
    let path = match contents {
        Contents::Bytes(bytes) => return Ok(bytes.slice(range.start as usize..range.end as usize)),
        Contents::File { path, .. } => path.clone(),
    };
    let reading = spawn_blocking(move || {
        let mut part = vec![0; (range.end - range.start) as usize];
        File::open(path)?.read_exact_at(&mut part, range.start)?;
        Ok(part.into())
    });
    reading.await?
}
