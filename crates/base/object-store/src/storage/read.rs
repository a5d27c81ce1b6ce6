//! Downloads. One that breaks continues where it stopped.

use futures::TryStreamExt;

use super::Storage;
use crate::driver::{Operation, ReadRequest};
use crate::error::{ErrorKind, Result, StorageError};
use crate::retry::within;

/// What the attempts of one read have received so far.
#[derive(Default)]
struct Received {
    bytes: Vec<u8>,
    tag: Option<String>,
}

impl Storage {
    /// Reads a file, or its first `limit` bytes.
    pub async fn read(&self, path: &str, limit: Option<u64>) -> Result<Vec<u8>> {
        self.read_range(ReadRequest { path, version: None, start: 0, end: limit }).await
    }

    /// Reads a version that [`Self::list_versions`] has named.
    pub async fn read_version(
        &self,
        path: &str,
        version: &str,
        limit: Option<u64>,
    ) -> Result<Vec<u8>> {
        self.read_range(ReadRequest { path, version: Some(version), start: 0, end: limit }).await
    }

    pub(super) async fn read_range(&self, range: ReadRequest<'_>) -> Result<Vec<u8>> {
        let call = self.call(Operation::Read, range.path);
        let mut received = Received::default();
        let mut retries = self.retries();
        let mut longest = 0;
        while let Err(error) = self.read_rest(range, &mut received).await {
            if received.bytes.len() > longest {
                longest = received.bytes.len();
                retries = self.retries();
            } else {
                self.back_off(call, &mut retries, error).await?;
            }
        }
        Ok(received.bytes)
    }

    /// Makes one request. Succeeds only if `received` is then complete.
    async fn read_rest(&self, range: ReadRequest<'_>, received: &mut Received) -> Result<()> {
        let broken = |message| StorageError::new(ErrorKind::NoAnswer, message);
        let request = ReadRequest { start: range.start + received.bytes.len() as u64, ..range };
        let call = self.call(Operation::Read, range.path);
        let limit = self.answer_timeout();
        let mut download = self.attempt(call, limit, self.driver.read(&request)).await?;
        if !received.bytes.is_empty() && download.tag != received.tag {
            received.bytes.clear();
            return Err(broken("the file changed while it was read"));
        }
        received.tag = download.tag;
        if download.start > request.start {
            return Err(StorageError::other("the store sends another part of the file"));
        }
        let end = range.end.unwrap_or(u64::MAX).min(download.file_length.unwrap_or(u64::MAX));
        if download.file_length.is_some() {
            // A vector that grows by itself needs up to three times its size meanwhile.
            let rest = usize::try_from(end.saturating_sub(request.start)).unwrap_or(usize::MAX);
            let reserved = received.bytes.try_reserve_exact(rest);
            reserved.map_err(|_| StorageError::other("the file does not fit into memory"))?;
        }
        let mut offset = download.start;
        while offset < end {
            let Some(chunk) = within(limit, download.body.try_next()).await? else {
                return match download.file_length {
                    Some(_) => Err(broken("the download ended early")),
                    None => Ok(()),
                };
            };
            // A store may ignore the range, and send the whole file.
            let to = (end - offset).min(chunk.len() as u64);
            let from = request.start.saturating_sub(offset).min(to);
            received.bytes.extend_from_slice(&chunk[from as usize..to as usize]);
            offset += to;
        }
        Ok(())
    }
}
