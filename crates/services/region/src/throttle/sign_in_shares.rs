//! Tells which callers stay within their share of an account's quota of sign-ins.

use std::convert::Infallible;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Arc;

use quick_cache::sync::Cache;

use super::bucket::Bucket;

/// A caller's share is the account's quota divided by this, and at least one request per second.
const SHARES_PER_QUOTA: u32 = 20;
/// A caller that is evicted from the cache starts again with a full share.
const MAX_TRACKED_CALLERS: usize = 16_384;

#[derive(Debug)]
pub(super) struct SignInShares {
    /// The cache has only a hash of each name, because a subject can be long.
    hasher: RandomState,
    buckets: Cache<u64, Arc<Bucket>>,
}

impl SignInShares {
    pub(super) fn new() -> Self {
        Self { hasher: RandomState::new(), buckets: Cache::new(MAX_TRACKED_CALLERS) }
    }

    /// Counts a request, and returns whether it is within the caller's share of `quota`.
    pub(super) fn count(&self, caller: impl Hash, now: u64, quota: u32) -> bool {
        let id = self.hasher.hash_one(caller);
        let Ok(bucket) =
            self.buckets.get_or_insert_with(&id, || Ok::<_, Infallible>(Arc::default()));
        let is_within_share = bucket.try_take(now, (quota / SHARES_PER_QUOTA).max(1));
        if !is_within_share {
            // The share returns only when the caller slows down.
            bucket.empty(now);
        }
        is_within_share
    }
}
