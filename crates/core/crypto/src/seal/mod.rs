//! Seals, which protect the root key at rest.
//!
//! Every seal is a 32-byte key that wraps the root key. [`SealKind`] says where the seal's key is kept.
//! The cluster stores its root key only in wrapped form, as one [`WrappedRootKey`] per seal. Any
//! single seal is enough to recover the root key.

pub mod file;
pub mod passphrase;
pub mod shares;

use std::path::PathBuf;
use std::{fmt, io};

use keystead_types::ClusterId;

use crate::envelope::{self, Label};
use crate::error::{CryptoError, DecryptError};
use crate::fips::{NotApproved, Service};
use crate::root_key::RootKey;
use crate::secret::Key32;
use crate::{constant_time_eq, kbkdf};

const CHECK_LABEL: &str = "keystead.v1.seal-check";
const CHECK_LEN: usize = 16;

/// Where the key of a seal is kept. A seal's id begins with the name of its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SealKind {
    /// In a file that only its owner can read.
    File,
    /// In this process only.
    Memory,
    /// Derived from a passphrase.
    Passphrase,
    /// Split into shares, of which a threshold is needed.
    Shares,
    /// Encrypted by a key in a PKCS#11 token. The ciphertext is stored in `parameters`.
    Pkcs11,
    /// Encrypted by a key of another KMS. The ciphertext is stored in `parameters`.
    Kms,
}

impl SealKind {
    const ALL: [Self; 6] =
        [Self::File, Self::Memory, Self::Passphrase, Self::Shares, Self::Pkcs11, Self::Kms];

    pub fn name(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Memory => "memory",
            Self::Passphrase => "passphrase",
            Self::Shares => "shares",
            Self::Pkcs11 => "pkcs11",
            Self::Kms => "kms",
        }
    }

    /// Whether a node needs input from operators to open the seal.
    pub fn is_manual(self) -> bool {
        matches!(self, Self::Passphrase | Self::Shares)
    }

    /// Returns the kind of a seal id, or `None` for a kind that a later version introduced.
    pub fn from_seal_id(seal_id: &str) -> Option<Self> {
        let (name, _) = seal_id.split_once('-')?;
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

impl fmt::Display for SealKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The root key wrapped by one seal. It contains no secret, so it may be stored and sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WrappedRootKey {
    pub seal_id: String,
    /// Public data that the seal needs to recover its key. The format depends on the kind.
    pub parameters: Vec<u8>,
    /// 16 bytes, derived from the seal's key, that identify the seal.
    pub check_value: Vec<u8>,
    pub ciphertext: Vec<u8>,
}

impl WrappedRootKey {
    /// Returns the root key's epoch (its generation number). Only unwrapping authenticates it.
    pub fn epoch(&self) -> Result<u32, DecryptError> {
        envelope::epoch(&self.ciphertext)
    }

    /// Returns the algorithm outside the FIPS module that opens this seal, if there is one.
    pub fn unapproved_service(&self) -> Option<Service> {
        match SealKind::from_seal_id(&self.seal_id)? {
            SealKind::Shares => Some(Service::Shamir),
            SealKind::Passphrase if !passphrase::uses_pbkdf2(&self.seal_id, &self.parameters) => {
                Some(Service::Argon2id)
            }
            _ => None,
        }
    }
}

/// Returns the highest root key epoch in `sealed`, or 0 if there is none.
pub fn newest_epoch(sealed: &[WrappedRootKey]) -> u32 {
    sealed.iter().filter_map(|root| root.epoch().ok()).max().unwrap_or_default()
}

#[derive(Debug, thiserror::Error)]
pub enum SealError {
    /// The root key was wrapped by another seal.
    #[error(
        "wrong seal: here the root key is sealed by {sealed_by}, not by {tried}. If a seal was \
        replaced while this node was down, configure the old one, too, or move the data directory \
        aside and let the node join again"
    )]
    WrongSeal {
        /// The seals that wrapped the root key.
        sealed_by: String,
        /// The seals that were tried.
        tried: String,
    },
    #[error("cannot open the root key with seal {0}: it is damaged or belongs to another cluster")]
    Damaged(String),
    #[error("no seal is available to open the root key")]
    NoSeal,
    /// The seal file cannot be read or written.
    #[error("seal file {}: {cause}", path.display())]
    File { path: PathBuf, cause: io::Error },
    /// The seal file has the wrong type, owner, mode, length or contents.
    #[error("seal file {} {problem}", path.display())]
    InvalidFile {
        path: PathBuf,
        /// What is wrong and what to do.
        problem: String,
    },
    /// The external service or token that holds the seal's key did not provide it.
    #[error("{0}")]
    External(String),
    #[error("wrong passphrase for seal {0}")]
    WrongPassphrase(String),
    #[error("a passphrase must have at least {0} characters")]
    WeakPassphrase(usize),
    #[error("{0}. Use a new passphrase seal, or start the node with that setting false")]
    NotApproved(NotApproved),
    #[error(transparent)]
    Share(#[from] shares::ShareError),
    #[error(transparent)]
    Crypto(#[from] CryptoError),
}

// Not with `#[from]`: the cause would be printed twice.
impl From<NotApproved> for SealError {
    fn from(refusal: NotApproved) -> Self {
        Self::NotApproved(refusal)
    }
}

/// An open seal: its key is in memory, so it can wrap and unwrap the root key.
#[derive(Debug)]
pub struct Seal {
    id: String,
    kind: SealKind,
    parameters: Vec<u8>,
    check_value: [u8; CHECK_LEN],
    key: Key32,
}

impl Seal {
    fn new(kind: SealKind, parameters: Vec<u8>, key: Key32) -> Result<Self, CryptoError> {
        let mut check_value = [0; CHECK_LEN];
        kbkdf::derive(key.expose(), CHECK_LABEL, &[], &mut check_value)?;
        let [a, b, c, d, ..] = check_value;
        let id = format!("{kind}-{:08x}", u32::from_be_bytes([a, b, c, d]));
        Ok(Self { id, kind, parameters, check_value, key })
    }

    /// Creates a seal whose random key exists only in this process, for in-memory clusters.
    pub fn in_memory() -> Result<Self, CryptoError> {
        Self::generate(SealKind::Memory)
    }

    /// Creates a seal with a random key, which the caller must store.
    pub fn generate(kind: SealKind) -> Result<Self, CryptoError> {
        Self::new(kind, Vec::new(), Key32::generate()?)
    }

    /// Restores a seal from its externally stored key.
    pub fn from_key(
        kind: SealKind,
        parameters: Vec<u8>,
        key: &[u8; 32],
    ) -> Result<Self, CryptoError> {
        Self::new(kind, parameters, Key32::from_bytes(key)?)
    }

    /// Sets the public parameters from which the seal's key can be recovered.
    #[must_use]
    pub fn with_parameters(self, parameters: Vec<u8>) -> Self {
        Self { parameters, ..self }
    }

    /// Copies the seal, including its key.
    pub(crate) fn duplicate(&self) -> Result<Self, CryptoError> {
        let (id, parameters) = (self.id.clone(), self.parameters.clone());
        let key = Key32::from_bytes(self.key.expose())?;
        Ok(Self { id, kind: self.kind, parameters, check_value: self.check_value, key })
    }

    /// Returns the seal's key, for external storage.
    pub fn key(&self) -> &Key32 {
        &self.key
    }

    /// Returns the seal's id, which is derived from its kind and its key.
    pub fn id(&self) -> &str {
        &self.id
    }

    pub fn kind(&self) -> SealKind {
        self.kind
    }

    /// Whether this seal wrapped `sealed`.
    pub fn matches(&self, sealed: &WrappedRootKey) -> bool {
        constant_time_eq(&sealed.check_value, &self.check_value)
    }

    pub fn wrap(&self, root: &RootKey, cluster: ClusterId) -> Result<WrappedRootKey, CryptoError> {
        let binding = associated_data(cluster, &self.id);
        // The envelope records the root key's epoch. A seal has no epoch, as its key never changes.
        let ciphertext =
            envelope::encrypt(Label::RootKey, &self.key, root.epoch(), &binding, &root.encode())?;
        Ok(WrappedRootKey {
            seal_id: self.id.clone(),
            parameters: self.parameters.clone(),
            check_value: self.check_value.to_vec(),
            ciphertext,
        })
    }

    /// Unwraps the root key of a cluster.
    ///
    /// # Errors
    /// [`SealError::WrongSeal`] if another seal wrapped the root key, or [`SealError::Damaged`] if
    /// this seal did but unwrapping fails.
    pub fn unwrap(
        &self,
        sealed: &WrappedRootKey,
        cluster: ClusterId,
    ) -> Result<RootKey, SealError> {
        if !self.matches(sealed) {
            let sealed_by = sealed.seal_id.clone();
            return Err(SealError::WrongSeal { sealed_by, tried: self.id.clone() });
        }
        let damaged = || SealError::Damaged(self.id.clone());
        let binding = associated_data(cluster, &sealed.seal_id);
        let root = envelope::decrypt(Label::RootKey, &self.key, &binding, &sealed.ciphertext)
            .map_err(|_| damaged())?;
        RootKey::decode(&root).map_err(|_| damaged())
    }
}

/// Unwraps the root key with any of `seals` that matches an entry of `sealed`.
pub fn unseal(
    seals: &[Seal],
    sealed: &[WrappedRootKey],
    cluster: ClusterId,
) -> Result<RootKey, SealError> {
    let mut failure = None;
    for seal in seals {
        let Some(sealed) = sealed.iter().find(|sealed| seal.matches(sealed)) else { continue };
        match seal.unwrap(sealed, cluster) {
            Ok(root) => return Ok(root),
            Err(error) => failure = Some(error),
        }
    }
    let listed = |ids: Vec<&str>| ids.join(", ");
    Err(failure.unwrap_or_else(|| match seals {
        [] => SealError::NoSeal,
        _ => SealError::WrongSeal {
            sealed_by: listed(sealed.iter().map(|sealed| &*sealed.seal_id).collect()),
            tried: listed(seals.iter().map(Seal::id).collect()),
        },
    }))
}

fn associated_data(cluster: ClusterId, seal_id: &str) -> Vec<u8> {
    [cluster.bytes(), seal_id.as_bytes()].concat()
}
