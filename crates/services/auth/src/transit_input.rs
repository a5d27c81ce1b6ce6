//! The inputs of the transit API for which AWS's messages have no member.

use std::sync::atomic::AtomicUsize;

use bytes::Bytes;
use keystead_crypto::public_key::SaltLength;
use keystead_state_machine::proto::TransitTraits;

/// The value of `RequestContext::protocol` in the transit API.
pub const TRANSIT_PROTOCOL: &str = "transit";
/// The same for the routes of a KV mount.
pub const KV_PROTOCOL: &str = "kv";

/// Each variant is for the operations that its comment names.
pub enum TransitInput {
    /// CreateKey.
    NewKey(NewKey),
    /// ImportVaultVersions: what the key was like in Vault, unless an earlier release asks.
    Traits(Option<TransitTraits>),
    /// RetireVaultVersions and ReinstateVaultVersions.
    Versions(Vec<u32>),
    /// SetMinimumVersions. An absent minimum stays as it is.
    MinimumVersions { decryption: Option<u32>, encryption: Option<u32> },
    /// Encrypt, ReEncrypt and the data keys: the version of the new ciphertext.
    EncryptionVersion(u32),
    /// Sign, Verify, GetPublicKey and the MACs.
    Version {
        /// `None` stands for the latest.
        number: Option<u64>,
        salt: SaltLength,
        /// The operation notes the number here, because its response has no member for it.
        used: AtomicUsize,
    },
}

#[derive(Default)]
pub struct NewKey {
    /// The caller's name for the key in Vault, if this one will be its copy.
    pub original: Option<String>,
    pub traits: Option<TransitTraits>,
    /// 0 if the key does not rotate automatically.
    pub rotation_days: u32,
}

/// What the decryption of a ciphertext of Vault needs besides its bytes. Policies see only the
/// request's encryption context, so the adapter must derive that from exactly these values.
pub struct VaultCiphertext {
    pub version: u32,
    pub context: Bytes,
    pub associated_data: Bytes,
}
