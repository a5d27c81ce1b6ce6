//! A client of S3 and compatible stores, for copies of backups, the archive and the audit trail.

#[cfg_attr(not(feature = "s3"), path = "absent.rs")]
mod sdk;

pub use sdk::Bucket;
