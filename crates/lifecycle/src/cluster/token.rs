//! Join tokens. A token is valid once, until it expires. It admits one new node, or gives the root
//! key to one sealed member.
//!
//! `token = "kjt-" ‖ base64url(about ‖ secret (32) ‖ SHA-256 of the CA certificate (32))`, where
//! `about = id (8) ‖ expires (8)`, followed by the node id (8) if the token unseals a member.
//!
//! Members do not store tokens: they derive the secret from `about` and the root key. The state
//! records the used tokens. Neither side sends the secret; both prove that they know it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_crypto::digest::sha256;
use keystead_crypto::{CryptoError, random};
use keystead_raft::peer::join::Secret;
use keystead_region::region::RegionServer;
use keystead_state::proto;
use keystead_types::{NodeId, UnixMillis};
use zeroize::Zeroizing;

use crate::cluster::Ticket;
use crate::cluster::authority::{AuthorityError, load_authority};
use crate::ticket::PREFIX;

const ID_LEN: usize = 8;

/// Issues a token that admits a new node or, if `sealed` is set, unseals that member.
///
/// # Errors
/// The cluster has no CA yet.
pub fn issue(
    region: &RegionServer,
    expires: UnixMillis,
    sealed: Option<NodeId>,
) -> Result<Zeroizing<String>, AuthorityError> {
    let mut about = [random::bytes::<ID_LEN>()?, expires.0.to_be_bytes()].concat();
    about.extend(sealed.iter().flat_map(|node| node.0.to_be_bytes()));
    let secret = region.keyring().join_secret(&about)?;
    let authority = sha256(load_authority(region)?.certificate());
    let token = Zeroizing::new([&about[..], &secret[..], &authority].concat());
    Ok(Zeroizing::new([PREFIX, &URL_SAFE_NO_PAD.encode(&token)].concat()))
}

/// Derives a token's secret from `about`: the token's id, expiry and optional node id.
pub(super) fn secret_of(region: &RegionServer, about: &[u8]) -> Result<Secret, CryptoError> {
    Ok(Secret::from_token(about.to_vec(), &*region.keyring().join_secret(about)?))
}

/// Returns the record of a token's use, or `None` if the token is for another purpose or node.
pub(super) fn usage_record(
    about: &[u8],
    node: NodeId,
    is_sealed: bool,
) -> Option<proto::UsedJoinToken> {
    let (id, rest) = about.split_first_chunk::<ID_LEN>()?;
    let (expires, sealed) = rest.split_first_chunk()?;
    let meant: &[u8] = if is_sealed { &node.0.to_be_bytes() } else { &[] };
    if sealed != meant {
        return None;
    }
    let expires_ms = u64::from_be_bytes(*expires);
    Some(proto::UsedJoinToken { id: id.to_vec(), expires_ms, node_id: node.0 })
}

/// Whether a CA certificate is the one for which the token was issued.
pub(super) fn matches_authority(ticket: &Ticket, authority: &[u8]) -> bool {
    ticket.authority.is_none_or(|meant| sha256(authority) == meant)
}
