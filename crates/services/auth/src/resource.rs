//! The resources of a request, after their names are resolved.

use std::sync::Arc;

use keystead_api::{Error, messages};
use keystead_policy::Action;
use keystead_state_machine::{Grant, Key, Policy, Role};
use keystead_types::{AccountId, AliasName, GrantId, KeyArn, KmsArn, Region};

use crate::condition_values::ConditionValues;
use crate::pending_managed_key::PendingManagedKey;

pub use crate::target::Target;

/// A resolved [`Target`], ready to be authorised.
#[derive(Debug)]
pub struct Resource<'a> {
    pub action: Action,
    pub condition_values: ConditionValues<'a>,
    /// The grant that allows the action, if no policy does.
    pub authorising_grant: Option<GrantId>,
    /// The name that the caller used, as an ARN. Denial messages show this name.
    pub requested_name: RequestedName,
    /// The account that owns the resource, if known.
    pub owner: Option<AccountId>,
    pub resolved_target: ResolvedTarget,
    /// The value of `kms:TrailingDaysWithoutKeyUsage`, for actions that set this condition key.
    pub days_without_key_usage: Option<u64>,
}

impl Resource<'_> {
    /// Returns the resource `*`, for an action that concerns the caller's whole account.
    pub fn whole_account(action: Action, account: AccountId) -> Self {
        let entity = IamEntity { arn: "*".to_owned(), condition_values: Vec::new() };
        Self {
            action,
            condition_values: ConditionValues::default(),
            authorising_grant: None,
            requested_name: RequestedName::IamEntity(entity.arn.clone()),
            owner: Some(account),
            resolved_target: ResolvedTarget::IamEntity(entity),
            days_without_key_usage: None,
        }
    }

    /// Returns the key, including an AWS managed key that is yet to be created.
    pub fn key(&self) -> Option<&Arc<Key>> {
        match &self.resolved_target {
            ResolvedTarget::Key(key) => Some(key),
            ResolvedTarget::PendingManagedKey(pending) => Some(&pending.key),
            _ => None,
        }
    }

    /// Returns the resource-based policy: a key policy, or the trust policy of a role.
    pub fn policy(&self) -> Option<&Arc<Policy>> {
        match &self.resolved_target {
            ResolvedTarget::Key(key) => Some(&key.policy),
            ResolvedTarget::PendingManagedKey(pending) => Some(&pending.key.policy),
            ResolvedTarget::Role(role) => Some(&role.trust_policy),
            _ => None,
        }
    }

    /// Returns the ARN that policies match, even if the resource is missing; `*` for no resource.
    pub fn arn_for_policies(&self, region: &Region) -> String {
        match &self.resolved_target {
            ResolvedTarget::Key(key)
            | ResolvedTarget::ReviewedKey(key)
            | ResolvedTarget::Grant { key, .. } => key_arn(region, key).to_string(),
            ResolvedTarget::PendingManagedKey(pending) => key_arn(region, &pending.key).to_string(),
            ResolvedTarget::IamEntity(named) => named.arn.clone(),
            ResolvedTarget::Role(role) => role.arn().to_string(),
            _ => self.display_name().unwrap_or_default(),
        }
    }

    /// Returns a copy that describes the resource as if it did not exist.
    pub fn as_if_missing(&self) -> Self {
        Self {
            action: self.action,
            condition_values: self.condition_values.clone(),
            authorising_grant: None,
            requested_name: self.requested_name.clone(),
            owner: self.owner,
            resolved_target: ResolvedTarget::NotFound(messages::internal()),
            days_without_key_usage: None,
        }
    }

    /// Returns the name that the caller used; `None` if only a ciphertext identifies the key.
    pub fn display_name(&self) -> Option<String> {
        match &self.requested_name {
            RequestedName::Wildcard => Some("*".to_owned()),
            RequestedName::Arn(arn) => Some(arn.to_string()),
            RequestedName::IamEntity(name) | RequestedName::Role(name) => Some(name.clone()),
            RequestedName::Ciphertext(_) => None,
        }
    }
}

/// The name of a resource in a denial message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestedName {
    /// `*`: no particular resource.
    Wildcard,
    /// The ARN of a key or alias.
    Arn(KmsArn),
    /// The ARN of an IAM entity.
    IamEntity(String),
    /// The ARN of a role to assume.
    Role(String),
    /// Shown as "the resource associated with this ciphertext". The ARN is the one that its key
    /// would have in the caller's account.
    Ciphertext(KeyArn),
}

/// A principal or other IAM entity, which policies match by ARN only.
#[derive(Debug, Default)]
pub struct IamEntity {
    pub arn: String,
    /// The condition keys of the entity, with their values.
    pub condition_values: Vec<(String, String)>,
}

#[derive(Debug)]
pub enum ResolvedTarget {
    Account,
    Key(Arc<Key>),
    /// A key, for an action of the console. Only identity policies decide, with the key's condition keys.
    ReviewedKey(Arc<Key>),
    /// An AWS managed key that the caller's account does not have yet.
    PendingManagedKey(Box<PendingManagedKey>),
    Alias(AliasName),
    Grant {
        grant: Arc<Grant>,
        key: Arc<Key>,
    },
    /// An IAM entity, which need not exist.
    IamEntity(IamEntity),
    Role(Arc<Role>),
    /// The resource does not exist. Only authorised callers see the error; others are denied.
    NotFound(Error),
}

pub fn key_arn(region: &Region, key: &Key) -> KeyArn {
    KeyArn { region: region.clone(), account: key.account, id: key.id }
}
