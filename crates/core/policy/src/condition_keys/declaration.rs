//! What is declared about a condition key.

use crate::actions::Action;

/// The type of a condition key's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConditionValueType {
    String,
    Bool,
    Numeric,
    Date,
    Arn,
    IpAddress,
}

/// A condition key or, if the name ends in `:` or `/`, a family of keys.
#[derive(Debug, Clone, Copy)]
pub struct ConditionKey {
    /// The name as documented. It is compared without regard to case.
    pub name: &'static str,
    pub value_type: ConditionValueType,
    pub multi_valued: bool,
    pub source: Source,
}

/// Where the values of a condition key come from.
#[derive(Debug, Clone, Copy)]
pub enum Source {
    /// Keystead never sets it.
    Never,
    /// The caller.
    Principal,
    /// The session of the caller, or the token that starts one.
    Credentials,
    /// What a service says about its own request.
    Service,
    /// The resource.
    Resource,
    /// The alias by which the request names the key.
    RequestedAlias,
    /// The tags that the request sets or removes.
    Tags,
    /// Any request.
    Request(Choice),
    /// The requests for these actions.
    Parameter(Choice, &'static [Action]),
}

/// What a request can choose for a condition key.
#[derive(Debug, Clone, Copy)]
pub struct Choice {
    pub values: PossibleValues,
    pub is_optional: bool,
}

#[derive(Debug, Clone, Copy)]
pub enum PossibleValues {
    Always(&'static str),
    OneOf(&'static [&'static str]),
    Between(u32, u32),
    /// Any text.
    Text,
    /// `true` or `false`.
    Flag,
    /// A whole number.
    Number,
    /// An IP address.
    Address,
    /// A time.
    TimeFromNow,
    /// A time in seconds since 1970.
    SecondsFromNow,
    /// An algorithm of the key.
    AlgorithmsOfKey,
    /// The algorithm of the key, or in transit any HMAC.
    MacAlgorithms,
    /// A type of message, such as `RAW` or `DIGEST`.
    MessageTypes,
    /// The spec of an asymmetric key.
    KeyPairSpecs,
    /// The operations that a grant on the key can allow.
    GrantOperations,
    /// Any pairs. The actions for stored keys have only `keystead:stored-key`.
    EncryptionContext,
    /// `Fetch`, `Encrypt` or `Decrypt`, in a request for a stored key.
    StoredKeyUses,
}

/// The encryption context of a stored key has its id under this name, and nothing else.
pub const STORED_KEY_CONTEXT: &str = "keystead:stored-key";

/// Why a stored key is decrypted. Policies test it as `keystead:StoredKeyUse`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoredKeyUse {
    /// The client gets the key.
    Fetch,
    /// The node encrypts the client's data with the key.
    Encrypt,
    Decrypt,
}

impl StoredKeyUse {
    /// The names, in the order of the variants.
    pub const NAMES: &[&str] = &["Fetch", "Encrypt", "Decrypt"];

    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

pub(super) const fn single_valued(
    name: &'static str,
    value_type: ConditionValueType,
    source: Source,
) -> ConditionKey {
    ConditionKey { name, value_type, multi_valued: false, source }
}

pub(super) const fn multi_valued(name: &'static str, source: Source) -> ConditionKey {
    ConditionKey { name, value_type: ConditionValueType::String, multi_valued: true, source }
}

pub(super) const fn required(values: PossibleValues) -> Choice {
    Choice { values, is_optional: false }
}

pub(super) const fn optional(values: PossibleValues) -> Choice {
    Choice { values, is_optional: true }
}
