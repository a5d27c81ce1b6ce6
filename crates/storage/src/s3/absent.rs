//! The driver for S3 in builds without the AWS SDK. Each request fails, and says why.

use async_trait::async_trait;

use crate::driver::{Contents, Download, Driver, ListRequest, Page, ReadRequest};
use crate::error::{Result, StorageError};
use crate::location::S3Location;

const ABSENT: &str = "this program was built without the feature `s3`, and cannot call it";

pub(crate) struct S3Driver;

impl S3Driver {
    pub fn new(_location: S3Location) -> Self {
        Self
    }
}

#[async_trait]
impl Driver for S3Driver {
    async fn list(&self, _: &ListRequest<'_>) -> Result<Page> {
        Err(StorageError::other(ABSENT))
    }

    async fn read(&self, _: &ReadRequest<'_>) -> Result<Download> {
        Err(StorageError::other(ABSENT))
    }

    async fn write(&self, _: &str, _: &Contents, _: &[(&str, &str)]) -> Result<()> {
        Err(StorageError::other(ABSENT))
    }

    async fn remove(&self, _: &str) -> Result<()> {
        Err(StorageError::other(ABSENT))
    }
}
