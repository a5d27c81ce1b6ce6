//! Grant tokens, which CreateGrant returns along with the grant id.
//!
//! A token is a key id and a grant id, encrypted against forgery and encoded in base64url (purpose
//! "token" in `docs/guarantees/cryptography.md`). It only names a grant: it is not secret and gives
//! no access. No token is needed to use a new grant, because grants take effect at once on every
//! node.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_api::{Error, messages};
use keystead_crypto::keyring::Purpose;
use keystead_region::region::RegionServer;
use keystead_types::{GrantId, KeyId};

/// The associated data that distinguishes grant tokens from other tokens.
const AAD: &[u8] = b"grant token";

const IDS_LEN: usize = 1 + 16 + 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrantTokenIds {
    pub key: KeyId,
    pub grant: GrantId,
}

/// Creates a token for a grant. Each call returns a different token.
pub fn create(region: &RegionServer, key: KeyId, grant: GrantId) -> Result<String, Error> {
    let mut ids = Vec::with_capacity(IDS_LEN);
    ids.push(u8::from(key.is_multi_region()));
    ids.extend_from_slice(key.bytes());
    ids.extend_from_slice(grant.bytes());
    let sealed = region
        .keyring()
        .encrypt_value(Purpose::Token, AAD, &ids)
        .map_err(|_| messages::internal())?;
    Ok(URL_SAFE_NO_PAD.encode(sealed))
}

/// Returns the ids in a token, whether or not the grant still exists.
///
/// # Errors
/// `InvalidGrantTokenException` if this Region did not issue the token.
pub fn decode(region: &RegionServer, token: &str) -> Result<GrantTokenIds, Error> {
    let named = || {
        let sealed = URL_SAFE_NO_PAD.decode(token).ok()?;
        let ids = region.keyring().decrypt_value(Purpose::Token, AAD, &sealed).ok()?;
        let (flag, ids) = ids.split_first()?;
        let (key, grant) = ids.split_at_checked(16)?;
        let key = KeyId::new(key.try_into().ok()?, *flag == 1);
        Some(GrantTokenIds { key, grant: GrantId::new(grant.try_into().ok()?) })
    };
    named().ok_or_else(messages::invalid_grant_token)
}

/// Rejects invalid tokens. Does not check whether their grants exist.
pub fn check_all(region: &RegionServer, tokens: &[String]) -> Result<(), Error> {
    tokens.iter().try_for_each(|token| decode(region, token).map(|_| ()))
}
