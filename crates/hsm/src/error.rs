//! The errors of modules and tokens.

use std::io;
use std::path::{Path, PathBuf};

use cryptoki::error::Error;

/// Why a token did not do what it was asked for.
#[derive(Debug, thiserror::Error)]
pub enum Pkcs11Error {
    /// The PIN file cannot be read.
    #[error("PIN file {}: {cause}", unless_pin(path))]
    PinFile {
        /// Its path.
        path: PathBuf,
        /// The system's word on it.
        cause: io::Error,
    },
    /// The module is missing, or is none.
    #[error("{} cannot be loaded as a PKCS#11 module: {}", path.display(), reason(cause))]
    Module {
        /// Its path.
        path: PathBuf,
        /// What is wrong with it.
        cause: Error,
    },
    /// The token is not there.
    #[error("token {token:?} not found among {present:?}: connect it, or correct the label")]
    NoToken {
        /// The label that was looked for.
        token: String,
        /// The labels of those that are there.
        present: Vec<String>,
    },
    /// The label does not say which token is meant.
    #[error("several tokens have the label {0:?}: give them different labels")]
    SeveralTokens(String),
    /// The token has refused the PIN, now or before.
    #[error(
        "token {token:?} refuses the PIN in {}: correct the file; this PIN is not tried again \
         before the next start, because wrong ones lock the token", pin_file.display()
    )]
    WrongPin {
        /// The token.
        token: String,
        /// Where the PIN is from.
        pin_file: PathBuf,
    },
    /// One more wrong PIN would lock the token.
    #[error(
        "one more wrong PIN would lock token {0:?}: log in to it once by hand with the right one, \
         such as by `pkcs11-tool --login --list-objects`"
    )]
    LastTry(String),
    /// There were too many wrong PINs.
    #[error("token {0:?} is locked after too many wrong PINs: its security officer can unlock it")]
    Locked(String),
    /// The token does not have the key.
    #[error("token {token:?} has no AES key {key:?}: create it, or correct the label")]
    NoKey {
        /// The token.
        token: String,
        /// The label that was looked for.
        key: String,
    },
    /// The label does not say which key is meant.
    #[error("token {token:?} has several AES keys {key:?}: give the others another label")]
    SeveralKeys {
        /// The token.
        token: String,
        /// Their label.
        key: String,
    },
    /// The key does not protect anything as it should.
    #[error(
        "key {0:?} must be an AES key of 256 bits that cannot leave its token: create another one, \
         such as by `pkcs11-tool --login --keygen --key-type AES:32 --sensitive --label LABEL`"
    )]
    WeakKey(String),
    /// The token has AES-GCM, but not as others do.
    #[error("token {0:?} cannot be used: it cannot decrypt its own AES-GCM ciphertext")]
    Unusable(String),
    /// The ciphertext is none.
    #[error("this is no ciphertext of a PKCS#11 token, or one of a later version of Keystead")]
    Format,
    /// The key does not decrypt the ciphertext.
    #[error(
        "key {key:?} does not decrypt this ({}): it was encrypted by another key or for another \
         cluster, or it is damaged",
        reason(cause)
    )]
    Refused {
        /// The label of the key.
        key: String,
        /// The token's word on it.
        cause: Error,
    },
    /// Something else went wrong in the module or the token.
    #[error("the PKCS#11 module reports an error: {}", reason(.0))]
    Failed(#[from] Error),
}

/// A path, unless it may be the PIN itself.
fn unless_pin(path: &Path) -> String {
    if path.is_absolute() || path.exists() {
        return path.display().to_string();
    }
    "of seal.pkcs11_pin_file".to_owned()
}

/// An error in a few words: the library would quote a paragraph of the standard.
fn reason(error: &Error) -> String {
    match error {
        Error::Pkcs11(code, function) => format!("C_{function:?} failed with {code:?}"),
        Error::LibraryLoading(cause) => cause.to_string(),
        other => other.to_string(),
    }
}
