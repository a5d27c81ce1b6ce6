//! The reasons why a message cannot be written or read.

use std::io;

use keystead_crypto::CryptoError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "this is not a file of `keystead encrypt` or of the AWS Encryption SDK; for the output of `keystead key encrypt`, use `keystead key decrypt`"
    )]
    NotAMessage,
    #[error("the file is cut short")]
    Truncated,
    #[error("the file is damaged: {0}")]
    Damaged(String),
    #[error("{0}")]
    Unsupported(String),
    #[error("read the input")]
    Read(#[source] io::Error),
    #[error("write the output")]
    Write(#[source] io::Error),
    #[error(transparent)]
    Crypto(#[from] CryptoError),
}

impl Error {
    pub(crate) fn damaged(reason: impl Into<String>) -> Self {
        Self::Damaged(reason.into())
    }

    /// Converts the error of a read that needs a certain number of bytes.
    pub(crate) fn of_read(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Truncated,
            _ => Self::Read(error),
        }
    }
}
