//! Access to PKCS#11 tokens, such as HSMs, for seals and for custom key stores.

#![forbid(unsafe_code)]

mod aes_gcm;
mod error;
mod key_creation;
mod pool;
mod protocol;
mod seal_key;
mod token;
mod worker;

pub use error::Pkcs11Error;
pub use pool::{LastLoginFailure, Pool, WORKER_COMMAND};
pub use protocol::{Failure, Request, Token};
pub use seal_key::Pkcs11Key;
pub use worker::serve;
