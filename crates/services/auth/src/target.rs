//! The resources of an operation, as the request names them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_crypto::blob::ParsedBlob;
use keystead_policy::{Action, ConditionName, condition};
use keystead_types::{EncryptionAlgorithm, KeyId};

use crate::condition_values::ConditionValues;

/// Returns the error for bytes that are no symmetric ciphertext of Keystead. As in AWS, it has no text,
/// unless the bytes begin like a ciphertext of AWS KMS.
pub fn malformed_ciphertext(blob: &[u8]) -> Error {
    let code = ErrorCode::InvalidCiphertextException;
    match blob {
        [1, 1 | 2, 1..=3, 0, 0x78, ..] => Error::new(
            code,
            "This ciphertext seems to come from AWS KMS, and Keystead has none of its key material, \
             also after `keystead migrate`. Decrypt it with AWS KMS, and encrypt it here.",
        ),
        _ => Error::without_message(code),
    }
}

/// A resource that has not been looked up yet, with the action and condition keys to authorise.
#[derive(Debug, Clone)]
pub struct Target<'a> {
    pub action: Action,
    pub name: TargetName<'a>,
    pub condition_values: ConditionValues<'a>,
}

/// The ways in which a request can name a resource.
#[derive(Debug, Clone, Copy)]
pub enum TargetName<'a> {
    /// No particular resource: the action applies to the account.
    Account,
    /// A key id or key ARN; if `allow_alias` is true, also an alias name or alias ARN.
    Key { reference: &'a str, allow_alias: bool },
    /// Like `Key` with `allow_alias`, but may also name an AWS managed key that is not created yet.
    KeyOrPendingManagedKey(&'a str),
    /// The key whose id is in a ciphertext.
    Ciphertext(KeyId),
    /// An alias itself, not its key. The alias must exist.
    Alias(&'a str),
    /// An alias that the request creates.
    NewAlias(&'a str),
    /// The key that an alias points at.
    AliasTarget(&'a str),
    /// A grant, by its id and its key.
    Grant { key: &'a str, id: &'a str },
    /// A grant, by its grant token.
    GrantToken(&'a str),
    /// A retiring principal: a service name or a principal's ARN.
    RetiringPrincipal(&'a str),
}

impl<'a> Target<'a> {
    pub fn new(name: TargetName<'a>, action: Action) -> Self {
        Self { action, name, condition_values: ConditionValues::default() }
    }

    /// Targets the account, for actions without a particular resource.
    pub fn account(action: Action) -> Self {
        Self::new(TargetName::Account, action)
    }

    /// Targets a key by id, key ARN, alias name or alias ARN.
    pub fn key_or_alias(reference: &'a str, action: Action) -> Self {
        Self::new(TargetName::Key { reference, allow_alias: true }, action)
    }

    /// Targets a key by id or key ARN, but not by alias.
    pub fn key_id_or_arn(reference: &'a str, action: Action) -> Self {
        Self::new(TargetName::Key { reference, allow_alias: false }, action)
    }

    /// Targets the key that `reference` names, or else the key that the ciphertext names.
    ///
    /// # Errors
    /// `InvalidCiphertextException` if there is no `reference` and the ciphertext is malformed;
    /// `ValidationException` for the request field `member` if both are missing.
    pub fn key_of_ciphertext(
        blob: Option<&[u8]>,
        reference: Option<&'a str>,
        member: &'static str,
        action: Action,
    ) -> Result<Self, Error> {
        match (reference, blob) {
            (Some(reference), _) => Ok(Self::key_or_alias(reference, action)),
            (None, Some(blob)) => {
                let parsed = ParsedBlob::parse(blob).map_err(|_| malformed_ciphertext(blob))?;
                Ok(Self::new(TargetName::Ciphertext(parsed.key_id()), action))
            }
            (None, None) if member == "keyId" => {
                Err(Error::new(ErrorCode::ValidationException, "KeyId must not be null"))
            }
            (None, None) => Err(messages::missing_required_field(member)),
        }
    }

    /// Adds a value of a condition key. Ignores an empty value.
    pub fn with_condition(mut self, key: ConditionName, value: impl Into<Cow<'a, str>>) -> Self {
        self.condition_values.add(key, value);
        self
    }

    /// Adds a boolean condition key, which defaults to false.
    pub fn with_bool_condition(mut self, key: ConditionName, flag: Option<bool>) -> Self {
        self.condition_values.add_flag(key, flag);
        self
    }

    /// Sets `aws:RequestedRegion`, for a request that creates a resource in another Region.
    pub fn with_requested_region(mut self, region: &'a str) -> Self {
        self.condition_values.set_requested_region(region);
        self
    }

    pub fn with_encryption_context(mut self, context: &'a BTreeMap<String, String>) -> Self {
        self.condition_values.set_encryption_context(context);
        self
    }

    pub fn with_algorithm_and_context(
        self,
        algorithm: EncryptionAlgorithm,
        context: &'a BTreeMap<String, String>,
    ) -> Self {
        self.with_encryption_context(context)
            .with_condition(condition!("kms:EncryptionAlgorithm"), algorithm.as_str())
    }

    /// Sets the tags that the request adds.
    pub fn with_tags(mut self, tags: &'a [kms::Tag]) -> Self {
        self.condition_values.set_tags(tags.iter().map(|tag| (tag.tag_key(), tag.tag_value())));
        self
    }

    /// Sets the keys of the tags that the request removes.
    pub fn with_removed_tag_keys(mut self, keys: &'a [String]) -> Self {
        self.condition_values.set_removed_tag_keys(keys);
        self
    }

    pub fn with_condition_values(self, condition_values: ConditionValues<'a>) -> Self {
        Self { condition_values, ..self }
    }

    pub fn is_key(&self) -> bool {
        use TargetName::{AliasTarget, Ciphertext, Key, KeyOrPendingManagedKey};
        matches!(self.name, Key { .. } | KeyOrPendingManagedKey(_) | Ciphertext(_) | AliasTarget(_))
    }

    /// Describes an account or alias target for messages. Returns `None` for all other targets.
    pub fn non_key_description(&self) -> Option<&'static str> {
        match self.name {
            TargetName::Account => Some("*"),
            TargetName::Alias(_) | TargetName::NewAlias(_) => Some("the alias"),
            _ => None,
        }
    }

    /// Returns whether the target is a key that the request may name by an alias.
    pub fn accepts_alias(&self) -> bool {
        use TargetName::{AliasTarget, Key, KeyOrPendingManagedKey};
        matches!(
            self.name,
            Key { allow_alias: true, .. } | KeyOrPendingManagedKey(_) | AliasTarget(_)
        )
    }
}
