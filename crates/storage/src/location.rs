//! The names of storage locations.

/// A location in a bucket of S3 or of S3-compatible storage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3Location {
    pub bucket: String,
    /// The prefix of object names. It is empty or ends with `/`.
    pub prefix: String,
    /// The Region of the bucket. If `None`, the Region comes from the environment.
    pub region: Option<String>,
    /// The endpoint of the storage; `None` for AWS S3.
    pub endpoint: Option<String>,
}
