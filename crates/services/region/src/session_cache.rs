//! Caches decrypted session tokens, with their secrets in locked memory.
//!
//! The cache admits no caller. Each request still proves its secret, and checks the session in its View.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use keystead_api::{Error, messages};
use keystead_crypto::constant_time_eq;
use keystead_crypto::memory::LockedBytes;
use keystead_sigv4::SigningKey;
use parking_lot::Mutex;
use quick_cache::Weighter;
use quick_cache::sync::Cache;

/// Each entry also takes 64 bytes of locked memory, and about 3 KiB for what its calls prepare.
/// So a full cache has about 40 MiB.
const MAX_ENTRIES: usize = 8192;
/// The least weight of an entry, in bytes of ordinary memory.
const ENTRY_BYTES: usize = 2048;
/// The end of a token holds its authentication tag. The rest is useless without it, and is no secret.
const TOKEN_END_LEN: usize = 24;

pub struct SessionCache {
    /// By the token without its end.
    entries: Cache<Box<str>, Arc<DecryptedToken>, BySize>,
    root_epoch: AtomicU32,
}

pub struct DecryptedToken {
    /// The decoded session. Its type belongs to a crate that builds on this one.
    session: Arc<dyn Any + Send + Sync>,
    session_bytes: usize,
    root_epoch: u32,
    /// The end of the token, and then the secret access key.
    secrets: LockedBytes,
    /// The day, Region and service of the latest signature, and the key for them. The key is in
    /// ordinary memory, as those of access keys are.
    signing_key: Mutex<Option<([String; 3], Arc<SigningKey>)>>,
}

#[derive(Clone)]
struct BySize;

impl Weighter<Box<str>, Arc<DecryptedToken>> for BySize {
    fn weight(&self, start: &Box<str>, token: &Arc<DecryptedToken>) -> u64 {
        // The signing key remembers the start of the token too.
        (2 * start.len() + token.session_bytes).max(ENTRY_BYTES) as u64
    }
}

impl SessionCache {
    pub(crate) fn new() -> Self {
        let entries = Cache::with_weighter(MAX_ENTRIES, (MAX_ENTRIES * ENTRY_BYTES) as u64, BySize);
        Self { entries, root_epoch: AtomicU32::new(0) }
    }

    /// Returns a token that was decrypted with the root key of this epoch. A new epoch empties the cache.
    pub fn get(&self, token: &str, root_epoch: u32) -> Option<Arc<DecryptedToken>> {
        if self.root_epoch.load(Ordering::Relaxed) < root_epoch {
            self.root_epoch.store(root_epoch, Ordering::Relaxed);
            self.entries.clear();
        }
        let (start, end) = split(token)?;
        self.entries.get(start).filter(|known| {
            known.root_epoch == root_epoch
                && constant_time_eq(&known.secrets.expose()[..TOKEN_END_LEN], end.as_bytes())
        })
    }

    /// Adds a token, with its session and the memory that this needs. The caller must have read
    /// `root_epoch` before it decrypted the token.
    pub fn insert(
        &self,
        token: &str,
        root_epoch: u32,
        session: Arc<dyn Any + Send + Sync>,
        session_bytes: usize,
        secret: &str,
    ) -> Result<Arc<DecryptedToken>, Error> {
        let (start, end) = split(token).ok_or_else(messages::internal)?;
        let mut secrets =
            LockedBytes::zeroed(TOKEN_END_LEN + secret.len()).map_err(|_| messages::internal())?;
        secrets.expose_mut()[..TOKEN_END_LEN].copy_from_slice(end.as_bytes());
        secrets.expose_mut()[TOKEN_END_LEN..].copy_from_slice(secret.as_bytes());
        let decrypted = Arc::new(DecryptedToken {
            session,
            session_bytes,
            root_epoch,
            secrets,
            signing_key: Mutex::default(),
        });
        self.entries.insert(start.into(), decrypted.clone());
        Ok(decrypted)
    }
}

fn split(token: &str) -> Option<(&str, &str)> {
    token.split_at_checked(token.len().checked_sub(TOKEN_END_LEN)?)
}

impl DecryptedToken {
    /// Returns the session, or `None` if it was inserted with another type.
    pub fn session<S: Any + Send + Sync>(&self) -> Option<Arc<S>> {
        Arc::clone(&self.session).downcast().ok()
    }

    pub fn secret_access_key(&self) -> &str {
        std::str::from_utf8(&self.secrets.expose()[TOKEN_END_LEN..])
            .expect("invariant: the secret was a text")
    }

    /// Returns the signing key for one day, Region and service.
    pub fn signing_key(&self, scope @ [date, region, service]: [&str; 3]) -> Arc<SigningKey> {
        let mut latest = self.signing_key.lock();
        if let Some((_, key)) = latest.as_ref().filter(|(known, _)| *known == scope) {
            return Arc::clone(key);
        }
        let key = Arc::new(SigningKey::derive(self.secret_access_key(), date, region, service));
        *latest = Some((scope.map(str::to_owned), Arc::clone(&key)));
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_token_under_the_same_root_key_is_found() {
        let (cache, token) = (SessionCache::new(), "A".repeat(200));
        cache.insert(&token, 0, Arc::new(()), 0, "secret").unwrap();
        for at in 0..token.len() {
            let changed = format!("{}B{}", &token[..at], &token[at + 1..]);
            assert!(
                cache.get(&changed, 0).is_none() && cache.get(&token[..at], 0).is_none(),
                "{at}"
            );
        }
        assert_eq!(cache.get(&token, 0).unwrap().secret_access_key(), "secret");
        assert!(cache.get(&token, 1).is_none() && cache.entries.is_empty());
        // A request that began before the rotation adds its token after it.
        cache.insert(&token, 0, Arc::new(()), 0, "secret").unwrap();
        assert!(cache.get(&token, 1).is_none());
    }

    #[test]
    fn each_scope_has_its_own_signing_key() {
        let token =
            SessionCache::new().insert(&"A".repeat(200), 0, Arc::new(()), 0, "secret").unwrap();
        for scope @ [date, region, service] in [
            ["1", "a", "kms"],
            ["1", "a", "kms"],
            ["1", "a", "sts"],
            ["1", "b", "sts"],
            ["2", "b", "sts"],
        ] {
            assert_eq!(
                token.signing_key(scope).sign(b""),
                SigningKey::derive("secret", date, region, service).sign(b"")
            );
        }
    }

    #[test]
    fn the_cache_is_bounded() {
        let cache = SessionCache::new();
        for number in 0..2 * MAX_ENTRIES {
            cache.insert(&format!("{number:A<200}"), 0, Arc::new(()), 0, "secret").unwrap();
        }
        assert!((MAX_ENTRIES / 2..=MAX_ENTRIES).contains(&cache.entries.len()));
    }

    #[test]
    fn large_sessions_take_no_more_memory_than_small_ones() {
        let (cache, session_bytes) = (SessionCache::new(), 16 * ENTRY_BYTES);
        for number in 0..MAX_ENTRIES {
            let token = format!("{number:A<200}");
            cache.insert(&token, 0, Arc::new(()), session_bytes, "secret").unwrap();
        }
        assert!((MAX_ENTRIES / 64..=MAX_ENTRIES / 16).contains(&cache.entries.len()));
    }
}
