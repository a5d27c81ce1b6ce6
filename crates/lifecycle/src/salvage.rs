//! Carries a key from another history of the cluster to a running member.
//!
//! The command opens both states with seals, and wraps the key material anew. It encrypts the result
//! under the cluster's root key. So no key material travels in clear, and the member knows that the
//! caller has a seal.

use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_region::materials::material_binding;
use keystead_region::region::RegionServer;
use keystead_state::proto::SalvageKey;
use keystead_state::{Key, View};
use keystead_types::KeyId;
use prost::Message;

use crate::recovery::RecoverySource;

#[derive(Debug, thiserror::Error)]
pub enum SalvageError {
    #[error("a domain key cannot be unwrapped")]
    DomainKey,
    #[error("the material of key {0} cannot be unwrapped")]
    Material(KeyId),
    #[error("the request was not made with a seal of this cluster, or the root key has changed")]
    NotSealed,
    #[error("the request cannot be encrypted")]
    Encryption,
}

/// The states of the running cluster and of another history, both opened.
pub struct Salvage {
    cluster: RecoverySource,
    other: RecoverySource,
}

impl Salvage {
    pub fn new(cluster: RecoverySource, other: RecoverySource) -> Result<Self, SalvageError> {
        for source in [&cluster, &other] {
            for key in source.view().domain_keys() {
                let added = source.keyring().add_domain_key(key.epoch, &key.wrapped);
                added.map_err(|_| SalvageError::DomainKey)?;
            }
        }
        Ok(Self { cluster, other })
    }

    pub fn views(&self) -> (&View, &View) {
        (self.cluster.view(), self.other.view())
    }

    /// Returns the request that adds a key of the other history.
    pub fn seal_request(&self, key: &Key) -> Result<Vec<u8>, SalvageError> {
        let (keyring, mut key) = (self.cluster.keyring(), key.clone());
        for material in key.materials.iter_mut().filter(|material| material.is_present()) {
            let binding = material_binding(key.account, key.id, material, key.spec, key.usage);
            let clear = self.other.keyring().unwrap_material(&binding, &material.wrapped);
            let clear = clear.map_err(|_| SalvageError::Material(key.id))?;
            let wrapped = keyring.wrap_material(&binding, &clear);
            material.wrapped = wrapped.map_err(|_| SalvageError::Encryption)?.into();
        }
        let (ours, theirs) = self.views();
        let command = ours.salvage_command(theirs, &key).encode_to_vec();
        let sealed = keyring.encrypt_value(Purpose::Token, &binding(ours), &command);
        sealed.map_err(|_| SalvageError::Encryption)
    }
}

/// Opens a request on a member.
pub fn open_request(region: &RegionServer, request: &[u8]) -> Result<SalvageKey, SalvageError> {
    let keyring: &Keyring = region.keyring();
    let opened = keyring.decrypt_value(Purpose::Token, &binding(&region.view()), request);
    let command = opened.ok().and_then(|clear| SalvageKey::decode(&clear[..]).ok());
    command.ok_or(SalvageError::NotSealed)
}

/// Another incarnation has the same root key, but may have other domain keys of the same epochs.
fn binding(view: &View) -> Vec<u8> {
    [&b"salvaged key"[..], &view.incarnation().0.to_be_bytes()].concat()
}
