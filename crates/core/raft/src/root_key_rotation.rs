//! Root key rotation: sends the next root key to all members before it is used.
//!
//! The key goes from member to member and never into the log, because anyone with the previous root
//! key can read the log. The sender encrypts the key for one-time keys of the receiver, so even a
//! recording of the connection with its TLS keys does not reveal the root key.

use std::sync::Arc;
use std::time::Duration;

use futures::future;
use keystead_crypto::CryptoError;
use keystead_crypto::keyring::RootKey;
use keystead_crypto::region::{ReceiverKeys, encrypt_message};
use keystead_crypto::seal::WrappedRootKey;
use keystead_types::NodeId;

use crate::node_core::Core;
use crate::peer::join::root_key_aad;
use crate::requests::NextRootKey;
use crate::traits::{ConnectionPurpose, NoAnswer};

/// How long a member may take to answer each of the two requests that deliver the key.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

impl Core {
    /// Generates one-time keys for receiving an encrypted root key, and returns the public keys.
    pub(crate) fn new_receiver_keys(&self) -> Result<Vec<u8>, NoAnswer> {
        let receiver = ReceiverKeys::generate().map_err(|error| NoAnswer(error.to_string()))?;
        let public = receiver.public_keys().to_vec();
        *self.root_key_receiver.lock() = Some(receiver);
        Ok(public)
    }

    /// Decrypts the next root key and keeps it in memory until the rotation activates it.
    /// Returns the key wrapped by each automatic seal that this node has opened.
    pub(crate) fn add_pending_root_key(
        &self,
        next: NextRootKey,
    ) -> Result<Vec<WrappedRootKey>, NoAnswer> {
        let receiver = self.root_key_receiver.lock().take();
        let receiver = receiver.ok_or_else(|| NoAnswer("no letter is expected".to_owned()))?;
        let opened = receiver.decrypt(&self.root_key_aad_for(self.node_id), &next.encrypted_key);
        let root = opened.and_then(|bytes| RootKey::decode(&bytes));
        let root = root.map_err(|error| NoAnswer(error.to_string()))?;
        let sealed = self.wrap_with_open_seals(&root);
        self.codec.keyring().add_pending_root_key(Arc::new(root), next.wrapped_root_keys);
        sealed.map_err(|error| NoAnswer(error.to_string()))
    }

    fn wrap_with_open_seals(&self, root: &RootKey) -> Result<Vec<WrappedRootKey>, CryptoError> {
        let (keyring, view) = (self.codec.keyring(), self.view_publisher.view());
        keyring.wrap_with_open_seals(root, self.codec.cluster_id(), view.wrapped_root_keys())
    }

    /// Sends the next root key to every other member. Returns two lists: the key as wrapped by the
    /// open automatic seals of each member (this one too), and the members that did not confirm.
    pub(crate) async fn send_next_root_key(
        &self,
        root: &RootKey,
        sealed: &[WrappedRootKey],
    ) -> (Vec<WrappedRootKey>, Vec<NodeId>) {
        let membership = self.membership();
        let others = membership.membership().nodes().filter(|(id, _)| **id != self.node_id.0);
        let told = others.map(|(id, member)| async move {
            let id = NodeId(*id);
            let peer = self.peers.get(id, member, ConnectionPurpose::Forwarding);
            let telling = async {
                let keys = peer.new_receiver_keys(REQUEST_TIMEOUT).await?;
                let encrypted_key =
                    encrypt_message(&keys, &self.root_key_aad_for(id), &root.encode())
                        .map_err(|error| NoAnswer(error.to_string()))?;
                peer.add_pending_root_key(
                    NextRootKey { encrypted_key, wrapped_root_keys: sealed.to_vec() },
                    REQUEST_TIMEOUT,
                )
                .await
            };
            telling.await.map_err(|error| {
                tracing::warn!(node = %id, %error, "cannot send the next root key to a member");
                id
            })
        });
        let own = self.wrap_with_open_seals(root);
        let (mut sealed, mut untold) = (own.unwrap_or_default(), Vec::new());
        for told in future::join_all(told).await {
            match told {
                Ok(under) => sealed.extend(under),
                Err(id) => untold.push(id),
            }
        }
        (sealed, untold)
    }

    fn root_key_aad_for(&self, member: NodeId) -> Vec<u8> {
        root_key_aad(self.codec.cluster_id(), member)
    }
}
