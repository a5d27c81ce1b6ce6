//! The errors of storage locations.

use std::{fmt, io};

pub type Result<T> = std::result::Result<T, StorageError>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The file, or the location's directory, does not exist.
    Missing,
    /// The file exists but cannot be read, as in cold storage. Other files may be readable.
    Unreadable,
    /// The store rejects the request or the credentials.
    Refused,
    /// The store asks the client to try again later.
    Throttled,
    /// The answer did not arrive, or not all of it. A write may have taken effect.
    NoAnswer,
    /// The store does not overwrite the file that is there.
    Exists,
    /// Any other failure, such as a full disk. It is not retried.
    Other,
}

impl ErrorKind {
    /// Returns the kind of the [`StorageError`] from which `error` was made, if there is one.
    pub fn of(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().map(StorageError::kind)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageError {
    kind: ErrorKind,
    message: String,
}

impl StorageError {
    pub fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        Self { kind, message: message.to_string() }
    }

    pub fn other(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Other, message)
    }

    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Puts the name of a file before the message.
    pub fn about(self, path: &str) -> Self {
        Self::new(self.kind, format_args!("{path}: {self}"))
    }
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for StorageError {}

impl From<StorageError> for io::Error {
    fn from(error: StorageError) -> Self {
        let kind = match error.kind {
            ErrorKind::Missing => io::ErrorKind::NotFound,
            ErrorKind::Refused => io::ErrorKind::PermissionDenied,
            ErrorKind::Throttled => io::ErrorKind::ResourceBusy,
            ErrorKind::NoAnswer => io::ErrorKind::TimedOut,
            ErrorKind::Exists => io::ErrorKind::AlreadyExists,
            ErrorKind::Unreadable | ErrorKind::Other => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
