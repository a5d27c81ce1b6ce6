//! Bearer tokens: `SESSION_TOKEN~PROOF`, where the proof shows that the sender knows the secret
//! access key of the session.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use tonic::metadata::errors::InvalidMetadataValue;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

const SEPARATOR: char = '~';
const MESSAGE: &str = "keystead bearer token";
const PROOF_METADATA: &str = "keystead-token-proof";

/// Builds the bearer token for [`Credentials::Token`](crate::Credentials) from STS credentials.
#[must_use]
pub fn bearer_token(session_token: &str, secret_access_key: &str) -> String {
    format!("{session_token}{SEPARATOR}{}", hmac_hex(secret_access_key, MESSAGE))
}

/// Returns HMAC-SHA-256 in hexadecimal.
pub(crate) fn hmac_hex(secret: &str, message: &str) -> String {
    let mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes());
    let mac = mac.expect("invariant: HMAC takes keys of any length");
    hex::encode(mac.chain_update(message).finalize().into_bytes())
}

/// A bearer token as gRPC metadata. The proof is a separate header, which Keystead < 0.3 ignores.
pub(crate) struct TokenMetadata {
    authorization: MetadataValue<Ascii>,
    proof: Option<MetadataValue<Ascii>>,
}

impl TokenMetadata {
    pub(crate) fn new(bearer: &str) -> Result<Self, InvalidMetadataValue> {
        let (token, proof) = match bearer.split_once(SEPARATOR) {
            Some((token, proof)) => (token, Some(sensitive(proof)?)),
            None => (bearer, None),
        };
        Ok(Self { authorization: sensitive(&format!("Bearer {token}"))?, proof })
    }

    pub(crate) fn add_to(&self, metadata: &mut MetadataMap) {
        metadata.insert("authorization", self.authorization.clone());
        if let Some(proof) = &self.proof {
            metadata.insert(PROOF_METADATA, proof.clone());
        }
    }
}

fn sensitive(text: &str) -> Result<MetadataValue<Ascii>, InvalidMetadataValue> {
    let mut value = MetadataValue::try_from(text)?;
    value.set_sensitive(true);
    Ok(value)
}
