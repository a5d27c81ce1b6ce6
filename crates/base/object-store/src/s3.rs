//! The driver for S3, which the binary installs from `keystead-aws-drivers`.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;

use crate::driver::{Contents, Download, Driver, ListRequest, Page, ReadRequest};
use crate::error::{Result, StorageError};
use crate::location::S3Location;

const ABSENT: &str = "this program was built without the feature `s3`, and cannot call it";

type NewDriver = fn(S3Location) -> Arc<dyn Driver>;

static NEW_DRIVER: OnceLock<NewDriver> = OnceLock::new();

/// Sets the function that makes the driver of each bucket. Only the first call has an effect.
pub fn install_s3_driver(new_driver: NewDriver) {
    NEW_DRIVER.get_or_init(|| new_driver);
}

pub(crate) fn s3_driver(location: &S3Location) -> Arc<dyn Driver> {
    match NEW_DRIVER.get() {
        Some(new_driver) => new_driver(location.clone()),
        None => Arc::new(AbsentDriver),
    }
}

/// The driver in builds without AWS's SDK. Each request fails, and says why.
struct AbsentDriver;

#[async_trait]
impl Driver for AbsentDriver {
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
