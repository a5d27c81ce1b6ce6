//! Storage locations: directories, and buckets of S3 or of compatible stores.
#![forbid(unsafe_code)]

#[cfg(feature = "aws-sdk")]
pub mod aws_defaults;
mod bucket;
mod directory;
mod location;
mod place;
pub mod s3;

pub use bucket::BucketPlace;
pub use directory::{DRAFT_SUFFIX, Directory, remove_if_exists};
pub use location::S3Location;
pub use place::Place;
