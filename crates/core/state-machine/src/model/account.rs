//! Accounts and their access keys.

use keystead_types::{AccessKeyId, AccountId, Principal, ServiceName, UnixMillis, UserId};

/// An account in this Region, owned by a customer or by a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub id: AccountId,
    pub created: UnixMillis,
    /// Whether the account is suspended, which blocks all requests of its principals.
    pub suspended: bool,
    /// The log index of the last suspension. Commands authorised before that index are stale.
    pub rights_removed_at: u64,
    /// The account root's sessions are revoked if issued before this time. Zero revokes none.
    pub sessions_valid_after: UnixMillis,
    /// The time of the last suspension. All the account's sessions issued before it stay invalid.
    pub suspension_cutoff: UnixMillis,
    /// The service that owns the account, if any. Its principal then takes the place of the root.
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
    /// The secret, encrypted by the keyring for `Purpose::Credential` and bound to `id`.
    pub encrypted_secret: Vec<u8>,
    pub created: UnixMillis,
    /// Whether the access key may sign requests.
    pub active: bool,
    /// The log index of the last deactivation. Commands authorised before that index are stale.
    pub rights_removed_at: u64,
    /// The log index of creation or last deactivation. Sessions and cached signing keys derived
    /// from this access key are valid only for the same version.
    pub version: u64,
}
