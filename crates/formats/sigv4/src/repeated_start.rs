//! Hashes the canonical requests of one signer, without hashing its session token each time.
//!
//! The token is most of a canonical request. What precedes the token changes only once a second, unless
//! the client also signs an id of each call.

use std::sync::{Arc, LazyLock};

use keystead_crypto::digest::{Sha256Prefix, sha256};
use memchr::memmem::Finder;
use parking_lot::Mutex;

/// So much of a token's end is not remembered. It has the authentication tag, without which the rest
/// is no secret.
const SECRET_END_BYTES: usize = 32;
/// Bounds the memory for what precedes the token.
const MAX_BYTES_BEFORE_TOKEN: usize = 512;

/// The start of the latest canonical request, and the state of SHA-256 after it.
#[derive(Default)]
pub(crate) struct RepeatedStart(Mutex<Option<Arc<HashedStart>>>);

struct HashedStart {
    text: Box<[u8]>,
    hashed: Sha256Prefix,
}

impl RepeatedStart {
    /// Returns the SHA-256 of a canonical request whose header has this session token.
    pub(crate) fn hash(&self, canonical_request: &[u8], token: &str) -> [u8; 32] {
        let Some((start, rest)) = split_within_token(canonical_request, token) else {
            return sha256(canonical_request);
        };
        let known = self.0.lock().clone().filter(|known| *known.text == *start);
        let start = known.unwrap_or_else(|| {
            let new = HashedStart { text: start.into(), hashed: Sha256Prefix::new(&[start]) };
            Arc::clone(self.0.lock().insert(Arc::new(new)))
        });
        start.hashed.finish_with(rest)
    }
}

fn split_within_token<'a>(text: &'a [u8], token: &str) -> Option<(&'a [u8], &'a [u8])> {
    static HEADER: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new("\nx-amz-security-token:"));
    let before = HEADER.find(text).filter(|at| *at <= MAX_BYTES_BEFORE_TOKEN)?;
    let public_bytes = token.trim_end_matches('=').len().checked_sub(SECRET_END_BYTES)?;
    text.split_at_checked(before + HEADER.needle().len() + public_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn canonical_request(token: &str) -> Vec<u8> {
        format!("POST\n/\n\nhost:kms\nx-amz-security-token:{token}\nx-amz-target:Encrypt\n").into()
    }

    #[test]
    fn every_byte_counts_also_after_the_start_is_known() {
        let (start, token) = (RepeatedStart::default(), "t".repeat(300));
        let usual = canonical_request(&token);
        for at in 0..usual.len() {
            let mut changed = usual.clone();
            changed[at] ^= 1;
            for text in [&usual, &usual, &changed, &usual, &usual[..at]] {
                assert_eq!(start.hash(text, &token), sha256(text), "{at}");
            }
        }
    }

    #[test]
    fn the_end_of_a_padded_token_is_not_remembered() {
        let token = ["t".repeat(300), "!".repeat(24), "=".repeat(100)].concat();
        let start = RepeatedStart::default();
        start.hash(&canonical_request(&token), &token);
        let known = start.0.into_inner().unwrap();
        assert!(known.text.len() > 300 && !known.text.contains(&b'!'));
    }
}
