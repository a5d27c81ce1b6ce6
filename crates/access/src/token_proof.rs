//! The proof that the sender of a session token knows the session's secret access key.
//!
//! A session token is no secret: every signed request and every presigned URL contains it. So a
//! bearer token is `SESSION_TOKEN~PROOF`. The proof does not reveal the secret, and the client crate
//! computes the same one.

use keystead_crypto::{constant_time_eq, digest};
use keystead_region::region::RegionServer;

/// The gRPC metadata key that may carry the proof instead. Older nodes ignore it.
pub const METADATA: &str = "keystead-token-proof";
/// Responses of IAM and STS have this header if clients should send proofs.
pub const HEADER: &str = "x-keystead-token-proof";

/// RFC 6750 allows `~` in bearer tokens, and neither session tokens nor JWTs contain it.
const SEPARATOR: char = '~';
/// Each session has its own secret, so the message need not name the session.
const MESSAGE: &[u8] = b"keystead bearer token";
/// From this cluster version on, all members understand proofs.
const CLUSTER_VERSION: u32 = 10;

/// Returns the bearer token of a session: the session token followed by the proof.
pub fn bearer_token(session_token: &str, secret: &str) -> String {
    format!("{session_token}{SEPARATOR}{}", proof(secret))
}

/// Whether clients should send proofs: all members understand them, or this one requires them.
pub fn is_wanted(region: &RegionServer) -> bool {
    region.security.require_token_proof || region.view().cluster_version() >= CLUSTER_VERSION
}

/// Splits a bearer token into the session token and the optional proof.
pub(crate) fn split(bearer: &str) -> (&str, Option<&str>) {
    bearer.split_once(SEPARATOR).map_or((bearer, None), |(token, proof)| (token, Some(proof)))
}

/// Checks a proof against the secret, in constant time.
pub(crate) fn is_valid(given: &str, secret: &str) -> bool {
    constant_time_eq(proof(secret).as_bytes(), given.as_bytes())
}

fn proof(secret: &str) -> String {
    hex::encode(digest::hmac_sha256(secret.as_bytes(), MESSAGE))
}
