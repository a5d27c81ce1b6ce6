//! Checks the proof of a bearer token that lasts as long as an access key.

use keystead_api::Error;
use keystead_crypto::{bearer_token, constant_time_eq, digest};
use keystead_region::region::RegionServer;
use keystead_state_machine::AccessKey;

pub(crate) fn is_valid(
    given: &str,
    credential: &AccessKey,
    region: &RegionServer,
) -> Result<bool, Error> {
    let expected = region.token_digests.get(credential, || {
        let secret = region.decrypt_access_key_secret(credential)?;
        Ok(digest::sha256(bearer_token::proof_of_access_key(&secret).as_bytes()))
    })?;
    Ok(constant_time_eq(&expected, &digest::sha256(given.as_bytes())))
}
