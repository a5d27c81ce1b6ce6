//! The changes that must survive a disaster. The contents of a state show them, without its lineage.

use std::fmt;

use keystead_recovery::Shortfall;
use keystead_state_machine::{RecordId, View};
use keystead_types::{AccountId, KeyId, KeyState};

use crate::sim::commands::access_key_of;

/// Clients never undo one of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    KeyCreated(KeyId),
    KeyDisabled(KeyId),
    /// The only access key of the account with this number was deleted.
    AccessKeyDeleted(u64),
}

impl Change {
    pub(super) fn is_in(self, view: &View) -> bool {
        let has_subject = match self {
            Self::KeyCreated(key) | Self::KeyDisabled(key) => view.key(&key).is_some(),
            Self::AccessKeyDeleted(account) => {
                AccountId::from_number(account).is_some_and(|id| view.account(id).is_some())
            }
        };
        has_subject && !self.is_dropped_by(view)
    }

    /// Whether the key is missing, or what was revoked works.
    pub(super) fn is_dropped_by(self, view: &View) -> bool {
        match self {
            Self::KeyCreated(key) => view.key(&key).is_none(),
            Self::KeyDisabled(key) => {
                view.key(&key).is_some_and(|key| key.state == KeyState::Enabled)
            }
            Self::AccessKeyDeleted(account) => {
                view.access_key_by_text(&access_key_of(account)).is_some()
            }
        }
    }

    pub(super) fn is_listed_in(self, shortfall: &Shortfall) -> bool {
        let is_revoked = |subject: RecordId| {
            shortfall.revocations.iter().any(|revocation| revocation.subject == subject)
        };
        match self {
            Self::KeyCreated(key) => shortfall.keys.iter().any(|loss| loss.key.id == key),
            Self::KeyDisabled(key) => is_revoked(RecordId::Key(key)),
            Self::AccessKeyDeleted(account) => {
                access_key_of(account).parse().map(RecordId::AccessKey).is_ok_and(is_revoked)
            }
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeyCreated(key) => write!(f, "key {key}"),
            Self::KeyDisabled(key) => write!(f, "the disabling of key {key}"),
            Self::AccessKeyDeleted(account) => {
                write!(f, "the deletion of access key {}", access_key_of(*account))
            }
        }
    }
}
