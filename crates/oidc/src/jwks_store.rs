//! Storage that keeps the keys of issuers across restarts.

use keystead_types::Issuer;

/// Stores key sets exactly as they were fetched.
pub trait JwksStore: Send + Sync {
    /// Returns the stored key set of an issuer.
    fn read(&self, issuer: &Issuer) -> Option<Vec<u8>>;

    /// Replaces the stored key set of an issuer.
    fn write(&self, issuer: &Issuer, document: &[u8]);

    /// Removes an issuer that is no longer registered.
    fn forget(&self, issuer: &Issuer);
}
