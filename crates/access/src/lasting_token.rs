//! A bearer token that lasts as long as an access key: `ks.ACCESS_KEY_ID.PROOF`.
//!
//! The proof is derived from the secret, so the token cannot sign a request to AWS's API.

use keystead_crypto::{constant_time_eq, digest};

const PREFIX: &str = "ks.";
const HMAC_INPUT: &[u8] = b"keystead transit token";

pub fn of_access_key(id: &str, secret: &str) -> String {
    format!("{PREFIX}{id}.{}", proof(secret.as_bytes()))
}

/// Returns the id of the access key and the proof.
pub fn split(token: &str) -> Option<(&str, &str)> {
    token.strip_prefix(PREFIX)?.rsplit_once('.')
}

pub(crate) fn is_valid(given: &str, secret: &[u8]) -> bool {
    constant_time_eq(proof(secret).as_bytes(), given.as_bytes())
}

fn proof(secret: &[u8]) -> String {
    hex::encode(digest::hmac_sha256(secret, HMAC_INPUT))
}
