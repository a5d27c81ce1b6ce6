//! Grants.

use std::sync::Arc;

use keystead_policy::NamedPrincipal;
use keystead_types::{AccountId, GrantId, GrantOperation, KeyId, UnixMillis};

use crate::model::Pairs;

/// A permission for one principal to use one key, in addition to policies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    pub id: GrantId,
    pub key: KeyId,
    /// The account of the principal that created the grant.
    pub issuing_account: AccountId,
    /// The name, which makes `CreateGrant` idempotent; empty if the grant has none.
    pub name: Box<str>,
    pub grantee: Arc<GrantPrincipal>,
    pub retiring_principal: Option<Arc<GrantPrincipal>>,
    /// The allowed operations, sorted and without duplicates.
    pub operations: Box<[GrantOperation]>,
    pub constraints: GrantConstraints,
    pub created: UnixMillis,
}

/// A grantee or retiring principal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantPrincipal {
    /// An ARN, or a service's name.
    pub name: Arc<str>,
    /// The principal that `name` referred to when the grant was created.
    pub resolved: NamedPrincipal,
}

impl GrantPrincipal {
    /// Returns the value by which grants are indexed: a user's or role's unique id, else the name.
    pub(crate) fn index_key(&self) -> &str {
        match &self.resolved {
            NamedPrincipal::UniqueId(id) => id,
            _ => &self.name,
        }
    }
}

/// The conditions under which a grant applies.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GrantConstraints {
    /// The encryption context must equal these pairs.
    pub context_equals: Option<Pairs>,
    /// The encryption context must include these pairs.
    pub context_subset: Option<Pairs>,
    /// The request's `aws:SourceArn` must match: the resource on whose behalf a service calls.
    pub source_arn: Option<Box<str>>,
}

impl GrantConstraints {
    /// Returns whether an encryption context meets all constraints, even if names had to match in
    /// case. Otherwise only the policy evaluator can tell.
    pub(crate) fn are_met_exactly(&self, context: &[(&str, &str)]) -> bool {
        let mut required =
            self.context_equals.iter().chain(&self.context_subset).flat_map(Pairs::iter);
        self.source_arn.is_none()
            && self.context_equals.as_ref().is_none_or(|pairs| pairs.len() == context.len())
            && required.all(|pair| context.contains(&pair))
    }
}

impl Grant {
    /// Returns whether two grants are equal, ignoring their ids and creation times. Principals are
    /// compared by `resolved`, so a renamed principal still matches.
    pub fn is_equivalent(&self, other: &Self) -> bool {
        let named = |principal: &GrantPrincipal| principal.resolved.clone();
        let Self { id, created, .. } = *self;
        let (grantee, retiring) = (self.grantee.clone(), self.retiring_principal.clone());
        named(&self.grantee) == named(&other.grantee)
            && self.retiring_principal.as_deref().map(named)
                == other.retiring_principal.as_deref().map(named)
            && *self == Self { id, created, grantee, retiring_principal: retiring, ..other.clone() }
    }
}
