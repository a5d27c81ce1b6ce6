//! The rules for evaluating policies: as AWS documents them, or with the bugs of an older release.

use crate::kind::Kind;

/// A set of rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Rules {
    /// The rules as AWS documents them. Requests are decided by these.
    #[default]
    Current,
    /// The rules by which a version 8 cluster decides what it stores. All members must store the
    /// same state, and some may run the release that evaluates policies as follows:
    ///
    /// - A negated condition never holds where a variable has no value, nor does `…IfExists`.
    /// - `NotResource` covers nothing where a variable has no value.
    /// - Another account can be allowed every operation.
    /// - Boundaries and session policies limit callers that `*` with `aws:PrincipalArn` admits.
    /// - Some condition keys, dates and actions of trust policies are not known.
    Version8,
}

/// The language that a policy is written in.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Language {
    pub(crate) rules: Rules,
    pub(crate) kind: Kind,
    /// Whether policy variables are supported. The older language version has none.
    pub(crate) variables: bool,
}

/// The operations on keys that the AWS KMS API reference marks "Cross-account use: No". Only the
/// account that owns the key can be allowed to call them.
pub(crate) const OWN_ACCOUNT_ONLY: [&str; 25] = [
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
pub(crate) fn is_for_owner_only(action: &str) -> bool {
    OWN_ACCOUNT_ONLY.contains(&action)
}
