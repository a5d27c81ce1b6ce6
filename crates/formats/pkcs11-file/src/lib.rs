//! The file of the PKCS#11 module. `keystead pkcs11 setup` writes it, and the module reads it.
//!
//! The file has the public keys and the certificates, so that a program can list them without a
//! call to the cluster. It has no secret.
#![forbid(unsafe_code)]

mod file;
mod key;
pub mod location;

pub use file::{MAX_KEYS, ModuleFile};
pub use key::{Key, MAX_CHAIN_LEN, TOKEN_LABEL, parse_certificate};
