//! The versions of the policy evaluation rules: AWS's documented rules, and an older, buggy set.

use crate::kind::Kind;

/// A version of the policy evaluation rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RulesVersion {
    /// The rules in the AWS documentation. Requests are authorised under these rules.
    #[default]
    Current,
    /// The rules that the state machine uses at cluster version 8, when some members may run an
    /// older release. All members must compute the same state, so that release's bugs are kept:
    ///
    /// - A negated or `…IfExists` condition never holds if one of its variables has no value.
    /// - `NotResource` matches nothing if a variable has no value.
    /// - A policy can allow even the `OWNER_ONLY_ACTIONS` to another account.
    /// - Permissions boundaries and session policies also limit a caller whom a statement allows
    ///   through `"Principal": "*"` with a condition on `aws:PrincipalArn`.
    /// - The parser does not know some condition keys, date formats and trust policy actions.
    Version8,
}

/// The variant of the policy language under which a document is parsed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ParseOptions {
    pub(crate) rules: RulesVersion,
    pub(crate) kind: Kind,
    /// Whether policy variables are supported. Only `"Version": "2012-10-17"` has them.
    pub(crate) supports_variables: bool,
}

/// The operations on keys that the AWS KMS API reference marks "Cross-account use: No". Only the
/// account that owns the key can be allowed to call them.
pub(crate) const OWNER_ONLY_ACTIONS: [&str; 25] = [
    "kms:cancelkeydeletion",
    "kms:createalias",
    "kms:deletealias",
    "kms:deleteimportedkeymaterial",
    "kms:disablekey",
    "kms:disablekeyrotation",
    "kms:enablekey",
    "kms:enablekeyrotation",
    "kms:getkeylastusage",
    "kms:getkeypolicy",
    "kms:getparametersforimport",
    "kms:importkeymaterial",
    "kms:listaliases",
    "kms:listkeypolicies",
    "kms:listkeyrotations",
    "kms:listresourcetags",
    "kms:putkeypolicy",
    "kms:replicatekey",
    "kms:rotatekeyondemand",
    "kms:schedulekeydeletion",
    "kms:tagresource",
    "kms:untagresource",
    "kms:updatealias",
    "kms:updatekeydescription",
    "kms:updateprimaryregion",
];

/// Whether an action, given in lower case, is reserved for the account that owns the resource.
pub(crate) fn is_owner_only(action: &str) -> bool {
    OWNER_ONLY_ACTIONS.contains(&action)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Action;

    #[test]
    fn no_action_on_keys_is_open_to_other_accounts_by_oversight() {
        let across_accounts = [
            "kms:Encrypt",
            "kms:Decrypt",
            "kms:ReEncryptFrom",
            "kms:ReEncryptTo",
            "kms:GenerateDataKey",
            "kms:GenerateDataKeyWithoutPlaintext",
            "kms:GenerateDataKeyPair",
            "kms:GenerateDataKeyPairWithoutPlaintext",
            "kms:Sign",
            "kms:Verify",
            "kms:GenerateMac",
            "kms:VerifyMac",
            "kms:DeriveSharedSecret",
            "kms:Encapsulate",
            "kms:Decapsulate",
            "kms:GetPublicKey",
            "kms:DescribeKey",
            "kms:GetKeyRotationStatus",
            "kms:ListGrants",
            "kms:CreateGrant",
            "kms:RevokeGrant",
            "kms:AddVaultVersions",
            "kms:ChooseEncryptionVersion",
            "kms:ListStoredKeys",
            "kms:CreateStoredKey",
            "kms:UpdateStoredKey",
            "kms:DestroyStoredKey",
            "kms:RestoreStoredKey",
            "kms:HideStoredKey",
            "kms:ImportKvVersion",
        ];
        for action in Action::all().filter(|action| action.declaration().key_access.is_some()) {
            let name = action.name();
            assert_ne!(
                is_owner_only(&name.to_lowercase()),
                across_accounts.contains(&name),
                "add {name} either to OWNER_ONLY_ACTIONS or to this test"
            );
        }
    }
}
