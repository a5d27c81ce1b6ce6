//! Opens a seal with secrets that operators enter: a passphrase, or shares one at a time.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use keystead_crypto::seal::shares::{self, Share, ShareError, ShareScheme};
use keystead_crypto::seal::{self, Seal, SealError, SealKind, WrappedRootKey, passphrase};
use keystead_types::ClusterId;

/// How long an incomplete set of shares is kept.
const SHARE_TIMEOUT: Duration = Duration::from_secs(600);
/// After this many wrong secrets within a minute, further attempts are rejected.
const MAX_FAILURES_PER_MINUTE: usize = 10;
const MINUTE: Duration = Duration::from_secs(60);

/// The times at which wrong secrets were submitted in the last minute. Used to limit guessing.
#[derive(Debug, Default)]
pub struct FailedAttempts(VecDeque<Instant>);

impl FailedAttempts {
    pub fn is_limit_reached(&mut self) -> bool {
        while self.0.front().is_some_and(|wrong| wrong.elapsed() >= MINUTE) {
            self.0.pop_front();
        }
        self.0.len() >= MAX_FAILURES_PER_MINUTE
    }

    pub fn record_failure(&mut self) {
        self.0.push_back(Instant::now());
    }

    /// Takes back the last failure. Callers may record one in advance, and undo it on success.
    pub fn undo_last(&mut self) {
        self.0.pop_back();
    }
}

#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    #[error("this is no share, and no seal of the cluster is opened by a passphrase")]
    NoPassphraseSeal,
    #[error("wrong passphrase for the approved seals; {0} was not tried: {1}")]
    NotAllTried(String, SealError),
    /// The secret is wrong.
    #[error(transparent)]
    Seal(#[from] SealError),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnsealProgress {
    pub seal_id: String,
    pub shares_given: usize,
    pub shares_needed: usize,
    /// The numbers of the shares that were given. A passphrase has none.
    pub share_numbers: Vec<u32>,
}

impl UnsealProgress {
    /// One secret has opened the seal.
    pub(super) fn without_shares(seal_id: String) -> Self {
        Self { seal_id, shares_given: 1, shares_needed: 1, share_numbers: Vec::new() }
    }
}

/// The shares submitted so far.
#[derive(Debug, Default)]
pub struct SecretCollector {
    shares: Vec<Share>,
    last_share_at: Option<Instant>,
}

impl SecretCollector {
    /// Tries to open a seal of `roots` with a passphrase or one more share. This may take about
    /// a second per seal. Returns the progress, and the seal once it is open.
    ///
    /// # Errors
    /// See [`SecretError`]. A wrong share does not discard the earlier ones.
    pub fn submit(
        &mut self,
        secret: &str,
        roots: &[WrappedRootKey],
        cluster: ClusterId,
    ) -> Result<(UnsealProgress, Option<Seal>), SecretError> {
        self.expire_shares();
        let (progress, opened) = match Share::parse(secret) {
            Ok(share) => self.add_share(share, roots)?,
            // Do not report a mistyped share as a wrong passphrase.
            Err(error) => open_with_passphrase(secret, roots)
                .map_err(|other| if looks_like_share(secret) { error.into() } else { other })?,
        };
        if let Some(seal) = &opened {
            // The secret opened the seal. Check that the seal also unwraps the root key.
            seal::unseal(std::slice::from_ref(seal), roots, cluster)?;
        }
        Ok((progress, opened))
    }

    /// Returns the progress of opening a share-based seal, if a share has been submitted.
    pub fn progress(&mut self, roots: &[WrappedRootKey]) -> Option<UnsealProgress> {
        self.expire_shares();
        let seal_id = self.shares.first()?.seal_id();
        let root = roots.iter().find(|root| root.seal_id == seal_id)?;
        let shares_needed = usize::from(ShareScheme::parse(root).ok()?.threshold);
        Some(self.progress_of(root, shares_needed))
    }

    fn progress_of(&self, root: &WrappedRootKey, shares_needed: usize) -> UnsealProgress {
        UnsealProgress {
            seal_id: root.seal_id.clone(),
            shares_given: self.shares.len(),
            shares_needed,
            share_numbers: self.shares.iter().map(|share| share.number().into()).collect(),
        }
    }

    fn add_share(
        &mut self,
        share: Share,
        roots: &[WrappedRootKey],
    ) -> Result<(UnsealProgress, Option<Seal>), SealError> {
        let root = roots.iter().find(|root| root.seal_id == share.seal_id());
        let root = root.ok_or_else(|| ShareError::OtherSeal(share.seal_id().to_owned()))?;
        share.verify(root)?;
        // Discard shares of other seals, and an earlier copy of this share.
        self.shares
            .retain(|known| known.seal_id() == share.seal_id() && known.number() != share.number());
        self.shares.push(share);
        self.last_share_at = Some(Instant::now());
        let (shares_given, shares_needed) =
            (self.shares.len(), usize::from(ShareScheme::parse(root)?.threshold));
        let seal = if shares_given < shares_needed {
            None
        } else {
            Some(shares::combine(&self.shares, root)?)
        };
        Ok((self.progress_of(root, shares_needed), seal))
    }

    /// Discards an incomplete set of shares after `SHARE_TIMEOUT`.
    pub(super) fn expire_shares(&mut self) {
        if self.last_share_at.is_some_and(|last_share_at| last_share_at.elapsed() >= SHARE_TIMEOUT)
        {
            *self = Self::default();
        }
    }
}

fn open_with_passphrase(
    text: &str,
    roots: &[WrappedRootKey],
) -> Result<(UnsealProgress, Option<Seal>), SecretError> {
    // Each further form costs a derivation, which would only delay the error for a mistyped share.
    let is_mistyped_share =
        looks_like_share(text) && roots.iter().any(|root| text.contains(root.seal_id.as_str()));
    let mut failure = SecretError::NoPassphraseSeal;
    let is_passphrase = |root: &&WrappedRootKey| {
        SealKind::from_seal_id(&root.seal_id) == Some(SealKind::Passphrase)
    };
    let mut attempts = Vec::new();
    for root in roots.iter().filter(is_passphrase) {
        attempts.push((root, true));
        if !is_mistyped_share {
            attempts.push((root, false));
        }
    }
    // The passphrase of an approved seal must not reach Argon2id. Apart from that, the exact form
    // comes first, because the passphrases of two seals may differ only in a space.
    attempts.sort_by_key(|&(root, is_exact)| (root.unapproved_service().is_some(), !is_exact));
    for (root, is_exact) in attempts {
        let open =
            if is_exact { passphrase::open_exactly } else { passphrase::open_with_other_forms };
        match open(text, root) {
            Ok(seal) => {
                return Ok((UnsealProgress::without_shares(root.seal_id.clone()), Some(seal)));
            }
            Err(refusal @ SealError::NotApproved(_))
                if matches!(failure, SecretError::Seal(SealError::WrongPassphrase(_))) =>
            {
                return Err(SecretError::NotAllTried(root.seal_id.clone(), refusal));
            }
            Err(error) => failure = error.into(),
        }
    }
    Err(failure)
}

/// Whether the text was probably meant to be a share.
fn looks_like_share(text: &str) -> bool {
    text.trim_start().to_lowercase().starts_with(SealKind::Shares.name())
}

#[cfg(test)]
mod tests {
    use keystead_crypto::keyring::RootKey;

    use super::*;

    #[test]
    fn a_passphrase_opens_its_own_seal_before_a_similar_one() {
        let (cluster, key) = (ClusterId::new([1; 16]), RootKey::generate().unwrap());
        let roots = ["open sesame, please ", "open sesame, please"]
            .map(|text| passphrase::create(text).unwrap().wrap(&key, cluster).unwrap());
        let (progress, _) = open_with_passphrase("open sesame, please", &roots).unwrap();
        assert_eq!(progress.seal_id, roots[1].seal_id);
    }

    #[test]
    fn incomplete_share_sets_expire() {
        let cluster = ClusterId::new([1; 16]);
        let (seal, shares) = shares::create(2, 3).unwrap();
        let roots = [seal.wrap(&RootKey::generate().unwrap(), cluster).unwrap()];
        let mut secrets = SecretCollector::default();
        for share in &shares[..2] {
            let (progress, opened) = secrets.submit(&share.to_text(), &roots, cluster).unwrap();
            assert_eq!((progress.shares_given, opened.is_none()), (1, true));
            secrets.last_share_at = secrets
                .last_share_at
                .and_then(|last_share_at| last_share_at.checked_sub(SHARE_TIMEOUT));
        }
        assert!(secrets.progress(&roots).is_none() && secrets.shares.is_empty());
    }
}
