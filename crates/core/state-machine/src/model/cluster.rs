//! Cluster-wide records: settings, domain keys and the certificate authority.

use keystead_crypto::seal::WrappedRootKey;
use keystead_types::{ClusterId, Incarnation, Region, UnixMillis};

use super::ClockLeaps;
use crate::proto::UsedJoinToken;

/// The identity and settings of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    pub(crate) region: Region,
    pub(crate) version: u32,
    pub(crate) wrapped_root_keys: Vec<WrappedRootKey>,
    pub(crate) domain_key_epoch: u32,
    pub(crate) usage_tracked_since: Option<UnixMillis>,
    pub(crate) incarnation: Incarnation,
    pub(crate) used_join_tokens: Vec<UsedJoinToken>,
    pub(crate) clock_leaps: ClockLeaps,
    /// By how much operators have set the replicated clock back, in all.
    pub(crate) set_back_ms: u64,
    pub(crate) last_drill: Option<UnixMillis>,
    /// When the cluster was raised to `COPY_PROOFS_VERSION`. Zero if it has not been.
    pub(crate) copy_proofs_since: UnixMillis,
}

/// A domain key, wrapped under the root key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DomainKey {
    /// Numbers the Region's successive domain keys, starting at 1.
    pub epoch: u32,
    pub wrapped: Vec<u8>,
    pub created: UnixMillis,
    /// The log index at which the domain key was added; 0 for the first one.
    pub added_at_index: u64,
}

/// The certificate authority (CA) that signs the certificates of members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredCa {
    /// The CA certificate, in DER.
    pub certificate: Vec<u8>,
    /// The CA's private key, in PKCS#8, encrypted under a key derived from the root key.
    pub encrypted_key: Vec<u8>,
    pub created: UnixMillis,
    /// A counter that increases with each step of a CA rotation.
    pub ca_rotation_step: u64,
    /// During a rotation: the next CA's `certificate` and `encrypted_key`. Members trust it too.
    pub next: Option<(Vec<u8>, Vec<u8>)>,
    /// The certificate of the previous CA, while members still trust it.
    pub previous: Option<Vec<u8>>,
}

impl StoredCa {
    pub fn is_rotating(&self) -> bool {
        self.next.is_some() || self.previous.is_some()
    }

    /// Returns the CA certificates that members trust, starting with the one that signs.
    pub fn trusted_cas(&self) -> Vec<&[u8]> {
        let next = self.next.as_ref().map(|(certificate, _)| certificate);
        let others = next.into_iter().chain(&self.previous);
        std::iter::once(&self.certificate).chain(others).map(Vec::as_slice).collect()
    }
}
