//! Caches the digests of lasting tokens, so that a request need not decrypt its access key's secret.
//!
//! The cache admits no caller: each request still finds its access key active in its View.

use keystead_api::Error;
use keystead_state_machine::AccessKey;
use keystead_types::AccessKeyId;
use quick_cache::sync::Cache;

const CAPACITY: usize = 10_000;

/// By the id and the version of an access key. The version changes with the secret.
pub struct TokenDigests(Cache<(AccessKeyId, u64), [u8; 32]>);

impl TokenDigests {
    pub(crate) fn new() -> Self {
        Self(Cache::new(CAPACITY))
    }

    /// Calls `compute` on a cache miss.
    pub fn get(
        &self,
        credential: &AccessKey,
        compute: impl FnOnce() -> Result<[u8; 32], Error>,
    ) -> Result<[u8; 32], Error> {
        self.0.get_or_insert_with(&(credential.id.clone(), credential.version), compute)
    }
}
