//! Keeps the public key sets (JWKS) of OIDC issuers across restarts.

use keystead_types::Issuer;

/// Stores key sets exactly as they were fetched.
pub trait JwksStore: Send + Sync {
    fn read(&self, issuer: &Issuer) -> Option<Vec<u8>>;

    fn write(&self, issuer: &Issuer, document: &[u8]);

    /// Removes the key set of an issuer that is no longer registered.
    fn remove(&self, issuer: &Issuer);
}
