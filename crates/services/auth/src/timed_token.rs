//! Checks the bearer token that a client of gRPC computes from its access key, a Region and the time.

use keystead_crypto::{bearer_token, constant_time_eq};
use keystead_region::region::RegionServer;
use keystead_sigv4::{MAX_SKEW_SECONDS, Rejection};
use keystead_state_machine::{AccessKey, View};
use keystead_types::{Region, UnixMillis};

use crate::credentials::{AuthenticationError, TimedToken};

/// The ids of the access keys of sessions begin so.
const TEMPORARY_PREFIX: &str = "ASIA";

/// Returns the active access key whose secret has made the token for the Region `called`.
pub(crate) fn verify<'v>(
    token: &TimedToken,
    called: &Region,
    now: UnixMillis,
    region: &RegionServer,
    view: &'v View,
) -> Result<&'v AccessKey, AuthenticationError> {
    check_time(token.time, now.seconds())?;
    let Some(credential) = view.access_key_by_text(&token.access_key_id).filter(|key| key.active)
    else {
        if token.access_key_id.starts_with(TEMPORARY_PREFIX) {
            return Err(AuthenticationError::unrecognised_client(
                "A timed token needs a long-term access key. With the credentials of a session, \
                 send SESSION_TOKEN~PROOF.",
            ));
        }
        return Err(Rejection::InvalidToken.into());
    };
    let secret = region.decrypt_access_key_secret(credential)?;
    let expected = bearer_token::timed_proof(&secret, called.as_str(), token.time);
    if !constant_time_eq(expected.as_bytes(), token.proof.as_bytes()) {
        return Err(AuthenticationError::unrecognised_client(format!(
            "The proof of the timed token does not match. Check the secret access key, and that the \
             token is for the Region {called}."
        )));
    }
    Ok(credential)
}

/// Both times are in seconds. A token has the same tolerance as a signature.
fn check_time(made: u64, now: u64) -> Result<(), AuthenticationError> {
    let distance = now.abs_diff(made);
    if distance <= MAX_SKEW_SECONDS.unsigned_abs() {
        return Ok(());
    }
    Err(AuthenticationError::unrecognised_client(if made < now {
        format!(
            "The timed token is {distance} seconds old, and lasts five minutes. Compute a token for \
             each call, and check the clocks of the client and the node."
        )
    } else {
        format!(
            "The time of the timed token is {distance} seconds ahead of the node's clock. Give it in \
             seconds since 1970, and check the clocks of the client and the node."
        )
    }))
}
