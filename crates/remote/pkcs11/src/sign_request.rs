//! One call of Sign: its input, and the signature in its output as PKCS#11 encodes it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::ecdsa_encoding;
use keystead_pkcs11_file::Key;
use keystead_types::{MessageType, SigningAlgorithm};
use serde_json::{Value, json};

use crate::failure::{Result, failure, require};
use crate::mechanism::{KeyKind, KeyType};

pub struct PrivateKey {
    pub key: Key,
    pub key_type: KeyType,
    /// Whether the public key of the module's file has verified a signature of the cluster.
    is_confirmed: AtomicBool,
}

impl PrivateKey {
    pub fn new(key: Key) -> Option<Self> {
        let key_type = KeyType::of(key.public_key().spec())?;
        Some(Self { key, key_type, is_confirmed: AtomicBool::new(false) })
    }

    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }
}

/// What Sign gets, besides the key.
pub struct Message {
    pub algorithm: SigningAlgorithm,
    pub message_type: MessageType,
    pub bytes: Vec<u8>,
}

pub struct SignRequest {
    pub private_key: Arc<PrivateKey>,
    pub message: Message,
}

impl SignRequest {
    pub fn input(&self) -> Value {
        json!({
            "KeyId": self.private_key.key.arn(),
            "SigningAlgorithm": self.message.algorithm.as_str(),
            "MessageType": self.message.message_type.as_str(),
            "Message": STANDARD.encode(&self.message.bytes),
        })
    }

    pub fn signature_in(&self, output: &Value) -> Result<Vec<u8>> {
        let malformed = || failure!(CKR_FUNCTION_FAILED, "the answer has no signature of this key");
        let text = output["Signature"].as_str().ok_or_else(malformed)?;
        let signature = STANDARD.decode(text).map_err(|_| malformed())?;
        self.confirm_key(&signature)?;
        let KeyType { kind, signature_len, .. } = self.private_key.key_type;
        let encoded = match kind {
            KeyKind::Ecdsa(_) => ecdsa_encoding::to_fixed(&signature, signature_len / 2),
            _ => Some(signature),
        };
        encoded.filter(|signature| signature.len() == signature_len).ok_or_else(malformed)
    }

    /// Keeps a host from shipping signatures that its certificate does not verify. The first signature
    /// is enough for that, because Sign always uses the same key material for an ARN.
    fn confirm_key(&self, signature: &[u8]) -> Result<()> {
        let PrivateKey { key, is_confirmed, .. } = &*self.private_key;
        if !self.private_key.is_confirmed() {
            let Message { algorithm, message_type, bytes } = &self.message;
            require!(
                key.public_key().verify(*algorithm, *message_type, bytes, signature).is_ok(),
                CKR_FUNCTION_FAILED,
                "the cluster's signature does not match the public key of {} in the module's file; run \
                 `keystead pkcs11 setup` again",
                key.label()
            );
            is_confirmed.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}
