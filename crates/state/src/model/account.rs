//! Accounts and their access keys.

use keystead_types::{AccessKeyId, AccountId, Principal, ServiceName, UnixMillis, UserId};

/// An account in this Region, owned by a customer or by a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub id: AccountId,
    pub created: UnixMillis,
    /// Whether the account is suspended, which blocks all requests of its principals.
    pub suspended: bool,
    /// The log index of the last suspension.
    pub rights_removed_at: u64,
    /// Sessions of the account root issued before this time are revoked; zero if none are.
    pub sessions_valid_after: UnixMillis,
    /// The cutoff of the last suspension: all sessions issued before this time are invalid.
    pub suspension_cutoff: UnixMillis,
    /// The service that owns the account, if any. That service is then the account root.
    pub service: Option<ServiceName>,
}

impl Account {
    /// Returns the principal that the account's own access keys authenticate.
    pub fn principal(&self) -> Principal {
        match &self.service {
            Some(name) => Principal::Service { account: self.id, name: name.clone() },
            None => Principal::Root(self.id),
        }
    }
}

/// An access key. It authenticates a user, or the root of its account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessKey {
    pub id: AccessKeyId,
    pub account: AccountId,
    /// The user that owns the access key, or `None` for the account root.
    pub user: Option<UserId>,
    /// The secret, sealed for the purpose "credential" and bound to the id.
    pub sealed_secret: Vec<u8>,
    pub created: UnixMillis,
    /// Whether the access key may sign requests.
    pub active: bool,
    /// The log index of the last change that removed a permission.
    pub rights_removed_at: u64,
    /// The log index of creation or last deactivation; part of every cache key for the secret.
    pub version: u64,
}
