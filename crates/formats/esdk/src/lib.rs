//! The message format of the AWS Encryption SDK, version 2, as a stream in constant memory.
//!
//! Source: the AWS Encryption SDK Specification, "Data format". A message has a header with the
//! encrypted data keys, frames, and a signature if its suite has one. The caller gets the data key
//! from KMS.
#![forbid(unsafe_code)]

mod decrypt;
mod encrypt;
mod error;
mod frame;
mod header;
mod output;

pub use decrypt::Decryptor;
pub use encrypt::Encryptor;
pub use error::Error;
pub use header::{EncryptedDataKey, EncryptionContext, MAX_DATA_KEYS, is_message};
