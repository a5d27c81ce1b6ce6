//! Fields that several kinds of audit records share.

use std::fmt;

use keystead_types::{AccountId, KmsArn};
use serde::{Serialize, Serializer};

/// Serialises a value as its `Display` string.
#[derive(Debug, Clone)]
pub struct AsText<T>(pub T);

impl<T: fmt::Display> Serialize for AsText<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

#[derive(Debug, Serialize)]
pub struct ResourceEntry {
    #[serde(rename = "accountId")]
    account_id: AsText<AccountId>,
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(rename = "ARN")]
    arn: AsText<KmsArn>,
}

impl ResourceEntry {
    /// Creates the entry for a key or an alias. Both are logged with the type `AWS::KMS::Key`.
    pub fn key(account: AccountId, arn: KmsArn) -> Self {
        Self { account_id: AsText(account), kind: "AWS::KMS::Key", arn: AsText(arn) }
    }
}
