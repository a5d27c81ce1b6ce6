//! Access keys, and the timed tokens that prove them: `kt.ACCESS_KEY_ID.TIME.PROOF`.

use std::time::SystemTime;

use crate::token::hmac_hex;

/// A long-term access key, from which the client computes a token for each call.
#[derive(Clone)]
pub struct AccessKey {
    id: String,
    secret: String,
    region: String,
}

impl AccessKey {
    /// Takes the id and the secret of the access key, and the name of the Region to call.
    pub fn new(
        id: impl Into<String>,
        secret: impl Into<String>,
        region: impl Into<String>,
    ) -> Self {
        Self { id: id.into(), secret: secret.into(), region: region.into() }
    }

    /// Returns a bearer token that the nodes of the Region accept within five minutes of `time`.
    #[must_use]
    pub fn timed_token(&self, time: SystemTime) -> String {
        let Self { id, secret, region } = self;
        let seconds = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        let proof = hmac_hex(secret, &format!("keystead timed token\n{region}\n{seconds}"));
        format!("kt.{id}.{seconds}.{proof}")
    }
}

impl std::fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccessKey").field("region", &self.region).finish_non_exhaustive()
    }
}
