//! Storage locations: directories, and buckets of S3 or of compatible stores.
//!
//! ```text
//! Location ─► Storage ─► Driver: a directory, S3, or memory
//!               │          makes one attempt
//!               └ timeouts, retries, the pace of requests, renewal of credentials
//! ```
#![forbid(unsafe_code)]

mod directory;
pub mod driver;
mod error;
mod location;
mod outage;
mod pace;
mod retry;
mod s3;
mod storage;
#[cfg(any(test, feature = "testkit"))]
pub mod testkit;
#[cfg(test)]
mod tests;
mod versions;

pub use directory::{DRAFT_SUFFIX, remove_if_exists};
pub use driver::{Driver, Operation};
pub use error::{ErrorKind, Result, StorageError};
pub use location::{Location, S3Location};
pub use outage::MAX_OUTAGE_PAUSE;
pub use s3::install_s3_driver;
pub use storage::Storage;
pub use versions::{VersionedFile, Versions};
