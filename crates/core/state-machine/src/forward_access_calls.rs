//! The GetForwardAccessToken calls by which services obtained credentials to act for users. To
//! prevent replays, each call is stored until it is too old to be accepted.

use keystead_types::UnixMillis;
use rpds::RedBlackTreeSetSync;

use crate::proto;

/// Identifies one GetForwardAccessToken call of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ForwardedCall {
    pub(crate) signed_at: UnixMillis,
    /// The digest of the service's signature.
    pub(crate) digest: [u8; 32],
}

/// The stored calls, ordered by signing time.
#[derive(Debug, Clone, Default)]
pub(crate) struct ForwardedCalls(RedBlackTreeSetSync<ForwardedCall>);

impl ForwardedCalls {
    pub(crate) fn contains(&self, forwarding: &ForwardedCall) -> bool {
        self.0.contains(forwarding)
    }

    pub(crate) fn oldest(&self) -> Option<ForwardedCall> {
        self.0.first().copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = ForwardedCall> {
        self.0.iter().copied()
    }

    pub(crate) fn count(&self) -> usize {
        self.0.size()
    }

    pub(crate) fn put(&mut self, forwarding: ForwardedCall) {
        self.0.insert_mut(forwarding);
    }

    pub(crate) fn remove(&mut self, forwarding: ForwardedCall) {
        self.0.remove_mut(&forwarding);
    }
}

impl ForwardedCall {
    pub(crate) fn to_record(self) -> proto::ForwardedRecord {
        proto::ForwardedRecord { digest: self.digest.to_vec(), signed_ms: self.signed_at.0 }
    }

    pub(crate) fn from_record(record: &proto::ForwardedRecord) -> Option<Self> {
        let digest = record.digest.as_slice().try_into().ok()?;
        Some(Self { signed_at: UnixMillis(record.signed_ms), digest })
    }
}
