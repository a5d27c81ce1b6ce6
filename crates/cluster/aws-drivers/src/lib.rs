//! The two drivers that use AWS's SDK: buckets in S3, and seals in another KMS.
//!
//! The SDK takes minutes to compile. Only the binary depends on this crate, so all other crates are
//! the same in builds with and without it.
#![forbid(unsafe_code)]

mod aws_defaults;
mod kms;
mod s3;

use std::sync::Arc;

/// Lets this process open `s3://` locations.
pub fn install_s3() {
    keystead_object_store::install_s3_driver(|location| Arc::new(s3::S3Driver::new(location)));
}

/// Lets this process use seals whose key another KMS encrypts.
pub fn install_kms() {
    keystead_lifecycle::seals::install_kms_driver(&kms::SdkDriver);
}
