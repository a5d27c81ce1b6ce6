//! The credential with which a new node joins a cluster.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_raft::peer::join::{JoinSecret, WeakSecret};
use zeroize::Zeroizing;

pub(crate) const TOKEN_PREFIX: &str = "kjt-";

/// A join secret, or a join token, which contains a secret and the fingerprint of the cluster's CA.
#[derive(Clone)]
pub struct JoinCredential {
    /// The secret. The node proves to a member that it knows this value.
    pub secret: JoinSecret,
    /// The SHA-256 of the cluster's CA certificate. `None` unless the credential is a token.
    pub(super) ca_fingerprint: Option<[u8; 32]>,
}

impl JoinCredential {
    pub fn parse(bytes: &[u8]) -> Result<Self, WeakSecret> {
        let Some(token) = bytes.trim_ascii().strip_prefix(TOKEN_PREFIX.as_bytes()) else {
            return Ok(Self { secret: JoinSecret::new(bytes)?, ca_fingerprint: None });
        };
        let token = Zeroizing::new(URL_SAFE_NO_PAD.decode(token).map_err(|_| WeakSecret)?);
        let (rest, authority) = token.split_last_chunk().ok_or(WeakSecret)?;
        let (header, secret) = rest.split_last_chunk().ok_or(WeakSecret)?;
        let secret = JoinSecret::from_token(header.to_vec(), secret);
        Ok(Self { secret, ca_fingerprint: Some(*authority) })
    }
}
