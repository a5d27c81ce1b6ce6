//! Join tokens. A token is valid once, until it expires. It admits one new node, or gives the root
//! key to one sealed member.
//!
//! `token = "kjt-" ‖ base64url(header ‖ secret (32) ‖ SHA-256 of the CA certificate (32))`, where
//! `header = id (8) ‖ expires (8)`, followed by the node id (8) if the token unseals a member.
//!
//! Members do not store tokens: they derive the secret from `header` and the root key. The state
//! records the used tokens. Neither side sends the secret; both prove that they know it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_crypto::digest::sha256;
use keystead_crypto::{CryptoError, random};
use keystead_raft::peer::join::JoinSecret;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto;
use keystead_types::{NodeId, UnixMillis};
use zeroize::Zeroizing;

use crate::cluster::JoinCredential;
use crate::cluster::ca::{CaError, load_ca};
use crate::join_credential::TOKEN_PREFIX;

const ID_LEN: usize = 8;

/// Issues a token that admits a new node. If `sealed` names a member, the token unseals it instead.
/// `approval` is the id of the request by which holders of shares have approved the token.
pub fn issue(
    region: &RegionServer,
    approval: Option<[u8; ID_LEN]>,
    expires: UnixMillis,
    sealed: Option<NodeId>,
) -> Result<Zeroizing<String>, CaError> {
    let id = approval.map_or_else(random::bytes, Ok)?;
    let mut header = [id, expires.0.to_be_bytes()].concat();
    header.extend(sealed.iter().flat_map(|node| node.0.to_be_bytes()));
    let secret = region.keyring().join_secret(&header)?;
    let authority = sha256(load_ca(region)?.certificate());
    let token = Zeroizing::new([&header[..], &secret[..], &authority].concat());
    Ok(Zeroizing::new([TOKEN_PREFIX, &URL_SAFE_NO_PAD.encode(&token)].concat()))
}

/// Derives a token's secret from `header`: the token's id, expiry and optional node id.
pub(super) fn derive_secret(
    region: &RegionServer,
    header: &[u8],
) -> Result<JoinSecret, CryptoError> {
    Ok(JoinSecret::from_token(header.to_vec(), &*region.keyring().join_secret(header)?))
}

/// Builds the record that marks a token as used. Returns `None` unless the token is of the expected
/// kind: one that unseals `node` if `is_sealed` is set, and otherwise one that admits a new node.
pub(super) fn used_token_record(
    header: &[u8],
    node: NodeId,
    is_sealed: bool,
) -> Option<proto::UsedJoinToken> {
    let (id, rest) = header.split_first_chunk::<ID_LEN>()?;
    let (expires, sealed) = rest.split_first_chunk()?;
    let meant: &[u8] = if is_sealed { &node.0.to_be_bytes() } else { &[] };
    if sealed != meant {
        return None;
    }
    let expires_ms = u64::from_be_bytes(*expires);
    Some(proto::UsedJoinToken { id: id.to_vec(), expires_ms, node_id: node.0 })
}

/// Whether a token was issued for this CA certificate. Always true for the cluster's join secret.
pub(super) fn matches_ca(ticket: &JoinCredential, authority: &[u8]) -> bool {
    ticket.ca_fingerprint.is_none_or(|meant| sha256(authority) == meant)
}
