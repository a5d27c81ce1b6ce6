//! The names of storage locations.

use std::fmt;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Location {
    Directory(PathBuf),
    S3(S3Location),
}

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

impl Location {
    /// Parses `s3://BUCKET/PREFIX` or the path of a directory. Returns `None` if the bucket is empty.
    pub fn parse(text: &str, region: Option<String>, endpoint: Option<String>) -> Option<Self> {
        let Some(rest) = text.strip_prefix("s3://") else {
            return Some(Self::Directory(text.into()));
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() {
            return None;
        }
        let prefix = as_prefix(prefix);
        Some(Self::S3(S3Location { bucket: bucket.to_owned(), prefix, region, endpoint }))
    }

    /// Takes the location as that of one file, and returns its folder and its name.
    pub fn split_file(&self) -> Option<(Self, String)> {
        match self {
            Self::Directory(path) => {
                let name = path.file_name()?.to_str()?;
                Some((Self::Directory(path.parent()?.to_owned()), name.to_owned()))
            }
            Self::S3(s3) => {
                let key = s3.prefix.strip_suffix('/')?;
                let name = key.rsplit('/').next()?;
                let prefix = key.strip_suffix(name)?.to_owned();
                Some((Self::S3(S3Location { prefix, ..s3.clone() }), name.to_owned()))
            }
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::S3(s3) => {
                f.write_str(format!("s3://{}/{}", s3.bucket, s3.prefix).trim_end_matches('/'))
            }
        }
    }
}

fn as_prefix(path: &str) -> String {
    match path.trim_matches('/') {
        "" => String::new(),
        path => format!("{path}/"),
    }
}
