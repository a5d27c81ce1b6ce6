//! Carries a key from another history of the cluster to a running member.
//!
//! The command opens both states with seals, and wraps the key material anew. It encrypts the result
//! under the cluster's root key. So no key material travels in clear, and the member knows that the
//! caller has a seal.

use keystead_crypto::keyring::{Keyring, Purpose};
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::SalvageKey;
use prost::Message;

use crate::recovery::{RecoveryError, RecoverySource};

#[derive(Debug, thiserror::Error)]
#[error("the request was not made with a seal of this cluster, or the root key has changed")]
pub struct NotSealed;

/// Returns the request that gives a command to the running `cluster`.
pub fn seal_request(
    cluster: &RecoverySource,
    command: &SalvageKey,
) -> Result<Vec<u8>, RecoveryError> {
    let binding = binding(cluster.view());
    Ok(cluster.keyring().encrypt_value(Purpose::Token, &binding, &command.encode_to_vec())?)
}

/// Opens a request on a member.
pub fn open_request(region: &RegionServer, request: &[u8]) -> Result<SalvageKey, NotSealed> {
    let keyring: &Keyring = region.keyring();
    let opened = keyring.decrypt_value(Purpose::Token, &binding(&region.view()), request);
    let command = opened.ok().and_then(|clear| SalvageKey::decode(&clear[..]).ok());
    command.ok_or(NotSealed)
}

/// Another incarnation has the same root key, but may have other domain keys of the same epochs.
fn binding(view: &View) -> Vec<u8> {
    [&b"salvaged key"[..], &view.incarnation().0.to_be_bytes()].concat()
}
