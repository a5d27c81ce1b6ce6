//! A bearer token that lasts as long as an access key: `ks.ACCESS_KEY_ID.PROOF`.
//!
//! The proof is derived from the secret, so the token cannot sign a request to AWS's API.

use keystead_api::Error;
use keystead_crypto::{constant_time_eq, digest};
use keystead_region::region::RegionServer;
use keystead_state::AccessKey;

const PREFIX: &str = "ks.";
const HMAC_INPUT: &[u8] = b"keystead transit token";

pub fn of_access_key(id: &str, secret: &str) -> String {
    format!("{PREFIX}{id}.{}", proof(secret.as_bytes()))
}

/// Returns the id of the access key and the proof.
pub fn split(token: &str) -> Option<(&str, &str)> {
    token.strip_prefix(PREFIX)?.rsplit_once('.')
}

pub(crate) fn is_valid(
    given: &str,
    credential: &AccessKey,
    region: &RegionServer,
) -> Result<bool, Error> {
    let expected = region.token_digests.get(credential, || {
        let secret = region.decrypt_access_key_secret(credential)?;
        Ok(digest::sha256(proof(&secret).as_bytes()))
    })?;
    Ok(constant_time_eq(&expected, &digest::sha256(given.as_bytes())))
}

fn proof(secret: &[u8]) -> String {
    hex::encode(digest::hmac_sha256(secret, HMAC_INPUT))
}
