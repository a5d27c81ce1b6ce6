//! Checks the proof that the sender of a session token knows the session's secret access key.

use keystead_crypto::{bearer_token, constant_time_eq};
use keystead_region::region::RegionServer;

use crate::sessions::{self, Session};

/// The gRPC metadata key for sending the proof apart from the token. Older nodes ignore it.
pub const GRPC_METADATA_KEY: &str = "keystead-token-proof";

/// The first cluster version in which all members support proofs.
const MIN_CLUSTER_VERSION: u32 = 10;

/// Returns the session of a bearer token that this Region has issued, if its proof is right. The
/// session may have ended.
pub fn open(region: &RegionServer, bearer: &str) -> Option<Session> {
    let (token, proof) = bearer_token::split_session(bearer);
    let (session, secret) = sessions::decrypt(region.keyring(), token).ok()??;
    is_valid(proof?, &secret).then_some(session)
}

/// Returns whether clients should send proofs: this node requires them or all members accept them.
pub fn is_expected(region: &RegionServer) -> bool {
    region.settings.security.require_token_proof
        || region.view().cluster_version() >= MIN_CLUSTER_VERSION
}

/// Checks a proof against the secret, in constant time.
pub(crate) fn is_valid(given: &str, secret: &str) -> bool {
    constant_time_eq(bearer_token::proof_of_session(secret).as_bytes(), given.as_bytes())
}
