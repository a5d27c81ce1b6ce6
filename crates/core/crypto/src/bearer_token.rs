//! The bearer tokens that a client derives from its own credentials.
//!
//! - `kt.ACCESS_KEY_ID.TIME.PROOF` is a timed token, for gRPC. Its proof covers a Region and the time,
//!   so it lasts as long as a signature does.
//! - `ks.ACCESS_KEY_ID.PROOF` lasts as long as an access key. The proof is derived from the secret, so
//!   the token cannot sign a request to AWS's API.
//! - `SESSION_TOKEN~PROOF` belongs to a session. A session token is not secret: every signed request
//!   and presigned URL contains it. So it cannot authenticate without the proof that its sender knows
//!   the session's secret access key. The client crate computes the same proof.

use keystead_types::lower_hex;

use crate::digest::hmac_sha256;

/// Responses of IAM and STS have this header if clients should send the proofs of sessions.
pub const PROOF_EXPECTED_HEADER: &str = "x-keystead-token-proof";

const ACCESS_KEY_PREFIX: &str = "ks.";
const TIMED_PREFIX: &str = "kt.";
/// Separates a session's token and proof. RFC 6750 allows `~`, and no session token or JWT contains it.
const SEPARATOR: char = '~';

pub fn of_access_key(id: &str, secret: &str) -> String {
    format!("{ACCESS_KEY_PREFIX}{id}.{}", proof_of_access_key(secret.as_bytes()))
}

/// Returns the id of the access key and the proof.
pub fn split_access_key(token: &str) -> Option<(&str, &str)> {
    token.strip_prefix(ACCESS_KEY_PREFIX)?.rsplit_once('.')
}

pub fn proof_of_access_key(secret: &[u8]) -> String {
    lower_hex(&hmac_sha256(secret, b"keystead transit token"))
}

/// The parts of a timed token.
pub struct Timed<'a> {
    pub access_key_id: &'a str,
    /// Seconds since 1970.
    pub time: u64,
    pub proof: &'a str,
}

/// Whether this is meant as a timed token. It may be malformed.
pub fn is_timed(token: &str) -> bool {
    token.starts_with(TIMED_PREFIX)
}

pub fn split_timed(token: &str) -> Option<Timed<'_>> {
    let (rest, proof) = token.strip_prefix(TIMED_PREFIX)?.rsplit_once('.')?;
    let (access_key_id, time) = rest.rsplit_once('.')?;
    // The proof covers the time in its shortest form, so no other form may stand for it.
    if time.starts_with(['0', '+']) {
        return None;
    }
    Some(Timed { access_key_id, time: time.parse().ok()?, proof })
}

pub fn timed_proof(secret: &[u8], region: &str, time: u64) -> String {
    lower_hex(&hmac_sha256(secret, format!("keystead timed token\n{region}\n{time}").as_bytes()))
}

pub fn of_session(session_token: &str, secret: &str) -> String {
    format!("{session_token}{SEPARATOR}{}", proof_of_session(secret))
}

/// Returns the session token and the optional proof.
pub fn split_session(bearer: &str) -> (&str, Option<&str>) {
    bearer.split_once(SEPARATOR).map_or((bearer, None), |(token, proof)| (token, Some(proof)))
}

/// The proof need not name the session, because each session has its own secret.
pub fn proof_of_session(secret: &str) -> String {
    lower_hex(&hmac_sha256(secret.as_bytes(), b"keystead bearer token"))
}
