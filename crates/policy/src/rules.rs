//! Policy evaluation rules: those in the AWS documentation, or those of an older release with bugs.

use crate::kind::Kind;

/// A version of the policy evaluation rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Rules {
    /// The rules in the AWS documentation. Requests are authorised under these rules.
    #[default]
    Current,
    /// The rules that the state machine uses at cluster version 8. All members must store the same
    /// state, and some may run an older release, which differs as follows:
    ///
    /// - A negated or `…IfExists` condition never holds if a variable has no value.
    /// - `NotResource` matches nothing if a variable has no value.
    /// - Another account can be allowed every operation.
    /// - Boundaries and session policies also limit callers matched by `*` and `aws:PrincipalArn`.
    /// - Some condition keys, dates and actions of trust policies are not known.
    Version8,
}

/// The variant of the policy language under which a document is parsed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Language {
    pub(crate) rules: Rules,
    pub(crate) kind: Kind,
    /// Whether policy variables are supported. The older language version has none.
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
