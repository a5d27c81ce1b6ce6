//! The protocol between a node and its worker processes, which run the same binary and call the
//! PKCS#11 token. Each request and each response is one line of JSON.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::error::Pkcs11Error;

/// Identifies a PKCS#11 token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The path of the token's PKCS#11 library.
    pub module: PathBuf,
    pub label: String,
}

/// The first message to a worker. Without a PIN, the worker does not log in.
#[derive(Serialize, Deserialize)]
pub(crate) struct OpenSession {
    pub(crate) token: Token,
    pub(crate) pin: Option<String>,
}

/// A request to a token. Each `key` field holds a key's label. Every request is safe to retry.
#[derive(Serialize, Deserialize)]
pub enum Request {
    /// Succeeds if the session works and has not lost its login.
    Check,
    /// Returns `[1]` if the token reported a failed login when the session began, else `[0]`.
    CountsWrongPins,
    /// Succeeds if the key exists.
    Find {
        key: String,
    },
    /// Creates the key unless it exists, and checks that it can encrypt.
    Generate {
        key: String,
    },
    /// Destroys the key if it exists.
    Destroy {
        key: String,
    },
    /// Returns the IV (12 or 16 bytes), the ciphertext and the tag of AES-GCM.
    Encrypt {
        key: String,
        plaintext: Vec<u8>,
        aad: Vec<u8>,
    },
    /// Decrypts the output of `Encrypt`.
    Decrypt {
        key: String,
        iv: Vec<u8>,
        ciphertext_and_tag: Vec<u8>,
        aad: Vec<u8>,
    },
    Random {
        count: u32,
    },
}

pub(crate) type Response = Result<Vec<u8>, Failure>;

/// Why a request failed. API clients see the `Display` text; only the operator sees the details.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Failure {
    #[error("The HSM is not present.")]
    Absent(String),
    #[error("The HSM rejects the key store's password.")]
    WrongPin,
    #[error("The HSM's user is locked, or one more wrong password would lock it.")]
    Locked(String),
    #[error("The HSM does not have the key material of this key.")]
    NoKey,
    #[error("The HSM cannot be used with {mechanism}: {reason}.")]
    UnusableMechanism { mechanism: String, reason: String },
    #[error("The HSM did not answer in time.")]
    TimedOut,
    #[error("The HSM reported an error; the node's log has it.")]
    Other(String),
}

impl Failure {
    /// Returns the error that the module reported, if any.
    pub fn detail(&self) -> Option<&str> {
        match self {
            Self::Absent(detail) | Self::Locked(detail) | Self::Other(detail) => Some(detail),
            Self::WrongPin | Self::NoKey | Self::UnusableMechanism { .. } | Self::TimedOut => None,
        }
    }
}

impl From<Pkcs11Error> for Failure {
    fn from(error: Pkcs11Error) -> Self {
        match error {
            Pkcs11Error::NoToken { .. } => Self::Absent(error.to_string()),
            Pkcs11Error::OnePinAttemptLeft(_) | Pkcs11Error::Locked(_) => {
                Self::Locked(error.to_string())
            }
            Pkcs11Error::UnusableMechanism { mechanism, reason } => {
                Self::UnusableMechanism { mechanism: mechanism.into(), reason: reason.into() }
            }
            _ => Self::Other(error.to_string()),
        }
    }
}

impl From<cryptoki::error::Error> for Failure {
    fn from(error: cryptoki::error::Error) -> Self {
        Pkcs11Error::Other(error).into()
    }
}

pub(crate) fn json_line(message: &impl Serialize) -> std::io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}
