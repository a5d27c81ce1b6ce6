//! The IAM actions for stored keys. Their resource is the KMS key.

use keystead_policy::{Action, action};
use serde_json::{Value, json};

pub const LIST: Action = action!("kms:ListStoredKeys");
pub const CREATE: Action = action!("kms:CreateStoredKey");
pub const UPDATE: Action = action!("kms:UpdateStoredKey");
pub const DESTROY: Action = action!("kms:DestroyStoredKey");
pub const RESTORE: Action = action!("kms:RestoreStoredKey");
/// Deletes and undeletes a version in KV, which keeps its data.
pub const HIDE: Action = action!("kms:HideStoredKey");
/// Chooses the number and the time of a new version in KV.
pub const IMPORT_KV: Action = action!("kms:ImportKvVersion");

/// Fetches a stored key, or uses it.
pub const FETCH: Action = action!("kms:Decrypt");

/// What a KMIP client needs for all operations.
pub const OF_KMIP_CLIENT: [Action; 8] = [
    LIST,
    CREATE,
    UPDATE,
    DESTROY,
    FETCH,
    action!("kms:Encrypt"),
    action!("kms:GenerateDataKey"),
    action!("kms:GenerateDataKeyPair"),
];

/// What a client of KV 2 needs to read, write and delete.
pub const OF_KV_CLIENT: [Action; 5] = [LIST, CREATE, FETCH, action!("kms:Encrypt"), HIDE];

/// The name of the inline policy of a KMIP client's role.
pub const POLICY_NAME: &str = "stored-keys";

/// Returns the identity policy that allows these actions on one KMS key.
pub fn policy(actions: &[Action], key_arn: &str) -> Value {
    let actions = Vec::from_iter(actions.iter().map(|action| action.name()));
    let statement = json!({ "Effect": "Allow", "Action": actions, "Resource": key_arn });
    json!({ "Version": "2012-10-17", "Statement": [statement] })
}
