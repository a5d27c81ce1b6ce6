//! Resource quotas of accounts and keys.

use crate::limits::{ALIASES_PER_KEY, GRANTS_PER_KEY, KEYS_PER_ACCOUNT, TAGS_PER_KEY};
use crate::properties::Flag;
use crate::proto::{Command, ResourceQuotas};

/// The quotas that apply to a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quotas {
    /// The maximum number of keys per account, in any key state, not counting AWS managed keys.
    pub keys_per_account: usize,
    pub aliases_per_key: usize,
    pub grants_per_key: usize,
    pub tags_per_key: usize,
}

impl Default for Quotas {
    /// Returns the default quotas of AWS.
    fn default() -> Self {
        Self {
            keys_per_account: KEYS_PER_ACCOUNT,
            aliases_per_key: ALIASES_PER_KEY,
            grants_per_key: GRANTS_PER_KEY,
            tags_per_key: TAGS_PER_KEY,
        }
    }
}

impl Quotas {
    /// Adds the quotas to the command, if its operation is subject to a quota.
    pub fn add_to_command(self, command: &mut Command) {
        if command.operation.as_ref().is_some_and(|operation| operation.has(Flag::HasQuota)) {
            command.quotas = Some(self.into());
        }
    }

    /// Returns the quotas that a command carries. A command without quotas, such as one from the
    /// node itself, gets the AWS defaults but no limit on the number of keys.
    pub(crate) fn from_command(command: &Command) -> Self {
        let aws = Self::default();
        let Some(given) = command.quotas else {
            return Self { keys_per_account: usize::MAX, ..aws };
        };
        let or = |given: u32, default| match usize::try_from(given) {
            Ok(0) | Err(_) => default,
            Ok(given) => given,
        };
        Self {
            keys_per_account: or(given.keys_per_account, aws.keys_per_account),
            aliases_per_key: or(given.aliases_per_key, aws.aliases_per_key),
            grants_per_key: or(given.grants_per_key, aws.grants_per_key),
            tags_per_key: or(given.tags_per_key, aws.tags_per_key),
        }
    }
}

impl From<Quotas> for ResourceQuotas {
    fn from(quotas: Quotas) -> Self {
        let number = |quota| u32::try_from(quota).unwrap_or(u32::MAX);
        Self {
            keys_per_account: number(quotas.keys_per_account),
            aliases_per_key: number(quotas.aliases_per_key),
            grants_per_key: number(quotas.grants_per_key),
            tags_per_key: number(quotas.tags_per_key),
        }
    }
}
