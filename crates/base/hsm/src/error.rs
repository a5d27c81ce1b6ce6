//! Errors of PKCS#11 modules and tokens.

use std::io;
use std::path::{Path, PathBuf};

use cryptoki::error::Error;

#[derive(Debug, thiserror::Error)]
pub enum Pkcs11Error {
    /// The PIN file cannot be read.
    #[error("PIN file {}: {cause}", redacted_path(path))]
    PinFile { path: PathBuf, cause: io::Error },
    /// The module is missing, or is not a PKCS#11 library.
    #[error("{} cannot be loaded as a PKCS#11 module: {}", path.display(), short_message(cause))]
    ModuleLoad { path: PathBuf, cause: Error },
    #[error("token {token:?} not found among {present_labels:?}: connect it, or correct the label")]
    NoToken {
        /// The requested label.
        token: String,
        present_labels: Vec<String>,
    },
    #[error("several tokens have the label {0:?}: give them different labels")]
    SeveralTokens(String),
    /// The token rejected the PIN, in this login attempt or an earlier one.
    #[error(
        "token {token:?} refuses the PIN in {}: correct the file; this PIN is not tried again \
         before the next start, because wrong ones lock the token", pin_file.display()
    )]
    WrongPin {
        /// The token's label.
        token: String,
        pin_file: PathBuf,
    },
    #[error(
        "one more wrong PIN would lock token {0:?}: log in to it once by hand with the right one, \
         such as by `pkcs11-tool --login --list-objects`"
    )]
    OnePinAttemptLeft(String),
    #[error("token {0:?} is locked after too many wrong PINs: its security officer can unlock it")]
    Locked(String),
    #[error("token {token:?} has no AES key {key:?}: create it, or correct the label")]
    NoKey {
        /// The token's label.
        token: String,
        /// The requested key label.
        key: String,
    },
    #[error("token {token:?} has several AES keys {key:?}: give the others another label")]
    SeveralKeys {
        /// The token's label.
        token: String,
        /// The label that the keys share.
        key: String,
    },
    /// The key is extractable, is not marked as sensitive, or does not have 256 bits.
    #[error(
        "key {0:?} must be an AES key of 256 bits that cannot leave its token: create another one, \
         such as by `pkcs11-tool --login --keygen --key-type AES:32 --sensitive --label LABEL`"
    )]
    WeakKey(String),
    /// The token lacks a mechanism, or the mechanism does not behave as the standard says.
    #[error("the token cannot be used with {mechanism}: {reason}")]
    UnusableMechanism { mechanism: &'static str, reason: &'static str },
    #[error("the session with token {0:?} has lost its login")]
    LoginLost(String),
    #[error("this is no ciphertext of a PKCS#11 token, or one of a later version of Keystead")]
    UnknownFormat,
    #[error(
        "key {key:?} does not decrypt this ({}): it was encrypted by another key or for another \
         cluster, or it is damaged",
        short_message(cause)
    )]
    DecryptionFailed {
        /// The label of the key.
        key: String,
        cause: Error,
    },
    #[error("the PKCS#11 module reports an error: {}", short_message(.0))]
    Other(#[from] Error),
}

/// Formats the PIN file's path. Hides it if it might be the PIN itself, configured by mistake.
fn redacted_path(path: &Path) -> String {
    if path.is_absolute() || path.exists() {
        return path.display().to_string();
    }
    "of seal.pkcs11_pin_file".to_owned()
}

/// Formats an error briefly. The library's own message quotes a paragraph of the standard.
fn short_message(error: &Error) -> String {
    match error {
        Error::Pkcs11(code, function) => format!("C_{function:?} failed with {code:?}"),
        Error::LibraryLoading(cause) => cause.to_string(),
        other => other.to_string(),
    }
}
