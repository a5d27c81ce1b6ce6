//! The inputs and the results of a decision: queries, policies, grants and verdicts.

use std::borrow::Cow;

use keystead_types::AccountId;

use crate::caller::{Caller, NamedPrincipal};
use crate::context::Context;
use crate::document::{Document, Effect};
use crate::rules::RulesVersion;

/// An authorisation query: may this caller perform this action on this resource?
#[derive(Debug, Clone, Copy)]
pub struct Query<'a> {
    pub caller: &'a Caller,
    /// The IAM action, such as `kms:Encrypt`.
    pub action: &'a str,
    /// The ARN of the resource, or `*` for an action without a resource.
    pub resource: &'a str,
    /// The account that owns the resource, or the caller's account if there is no resource.
    pub owner: AccountId,
    /// The values of the condition keys, for conditions and policy variables.
    pub context: &'a Context,
    /// The request's encryption context, for the constraints of grants.
    pub encryption_context: &'a [(&'a str, &'a str)],
    pub rules: RulesVersion,
}

/// Has room for the name of every declared action.
pub(crate) type ActionBuffer = [u8; 64];

impl Query<'_> {
    /// Returns the action in lower case. Each request needs that twice, so it avoids an allocation.
    pub(crate) fn lowercase_action<'b>(&self, buffer: &'b mut ActionBuffer) -> Cow<'b, str> {
        let copy = buffer.get_mut(..self.action.len()).and_then(|bytes| {
            bytes.copy_from_slice(self.action.as_bytes());
            bytes.make_ascii_lowercase();
            str::from_utf8(bytes).ok()
        });
        copy.map_or_else(|| self.action.to_ascii_lowercase().into(), Cow::Borrowed)
    }
}

/// A policy with the name that explanations show for it.
#[derive(Debug, Clone, Copy)]
pub struct NamedDocument<'a> {
    /// The display name, such as the policy's ARN or name.
    pub name: &'a str,
    pub document: &'a Document,
}

/// All policies and grants that may allow or deny a request.
#[derive(Debug, Clone, Copy, Default)]
pub struct Policies<'a> {
    /// The resource's policy: a key policy, or a role's trust policy. `None` if the resource has no
    /// policy or does not exist.
    pub resource: Option<&'a Document>,
    /// The caller's identity policies: inline, attached, and those of its groups.
    pub identity: &'a [NamedDocument<'a>],
    pub boundary: Option<NamedDocument<'a>>,
    /// The caller's session policies. It suffices that one of them allows the request.
    pub session: &'a [NamedDocument<'a>],
    /// The key's grants, or at least those that may apply.
    pub grants: &'a [Grant<'a>],
}

impl Policies<'_> {
    /// Returns an empty context for a decision by these policies. It leaves out keys that they do not test.
    pub fn new_context(&self) -> Context {
        let attached = self.identity.iter().chain(&self.boundary).chain(self.session);
        let documents = attached.map(|attached| attached.document).chain(self.resource);
        let tests_source = self.grants.iter().any(|grant| grant.source_arn.is_some());
        let keys = documents.flat_map(Document::borrowed_context_keys);
        Context::for_keys(keys.chain(tests_source.then_some("aws:sourcearn")))
    }
}

/// The kind of policy that a statement comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PolicySource {
    Key,
    Trust,
    Identity,
    Boundary,
    Session,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatementRef<'a> {
    pub source: PolicySource,
    /// The name of the policy; empty for a key policy or trust policy.
    pub policy_name: &'a str,
    /// The zero-based position of the statement.
    pub index: usize,
    pub sid: Option<&'a str>,
}

/// The statement, grant or identity that allows or denies a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecidedBy<'a> {
    Statement(StatementRef<'a>),
    /// A grant, by id.
    Grant(&'a str),
    /// The caller is the account's root.
    Root,
}

/// The result of a decision, with its cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict<'a> {
    Allow {
        /// What allows the request in the resource policy or the grants. If the resource has no
        /// policy: what allows it on the caller's side (an identity policy, or being root).
        by: DecidedBy<'a>,
        /// What allows the request on the caller's side, if `by` alone is not enough.
        also_by: Option<DecidedBy<'a>>,
    },
    /// Denied by a statement. If several deny, one from the caller's own policies is preferred.
    ExplicitDeny(StatementRef<'a>),
    /// Denied because nothing allows the request.
    ImplicitDeny(ImplicitDenyReason),
}

/// The permission that an implicitly denied request lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImplicitDenyReason {
    /// Only the resource's own account may perform this action, and the caller is outside it.
    SameAccount,
    /// Neither the resource policy nor a grant allows the request.
    ResourcePolicyOrGrant,
    /// The role's trust policy does not allow the request.
    Trust,
    /// No identity policy allows the request.
    Identity,
    /// The permissions boundary does not allow the request.
    Boundary,
    /// No session policy allows the request.
    Session,
    /// The action manages the identities of others. Only `*` or `NotAction` covers it in this kind of
    /// policy, which withholds `iam:*`.
    IamWithheld(PolicySource),
    /// The evaluation would be too expensive; see [`decision_step_bound`](crate::decision_steps).
    TooExpensive,
}

/// Why a statement or grant does not apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mismatch<'a> {
    /// The statement has no actions or no resources.
    NoActionsOrResources,
    Principal,
    Action,
    /// The statement does not name the action, which is withheld together with `iam:*`.
    IamWithheld,
    Resource,
    Condition {
        /// The operator as written.
        operator: &'a str,
        /// The key as written.
        key: &'a str,
    },
    /// A grant's constraint on the encryption context is not met.
    EncryptionContext,
    /// A grant's source ARN does not match.
    SourceArn,
}

/// One statement or grant in an explanation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExplanationEntry<'a> {
    pub source: DecidedBy<'a>,
    /// The effect that the statement or grant has when it applies.
    pub effect: Effect,
    /// Why the statement or grant did not apply; `None` if it did.
    pub mismatch: Option<Mismatch<'a>>,
}

impl Verdict<'_> {
    pub fn is_allow(&self) -> bool {
        matches!(self, Self::Allow { .. })
    }
}

/// A grant on the queried key. The code that supplies a grant must check that the grant exists and
/// is already usable. This crate only decides whether the grant covers the request.
#[derive(Debug, Clone, Copy)]
pub struct Grant<'a> {
    /// The grant id, for explanations.
    pub id: &'a str,
    pub grantee: &'a NamedPrincipal,
    /// The allowed operations, such as `Decrypt`.
    pub operations: &'a [&'a str],
    pub encryption_context_equals: Option<&'a [(&'a str, &'a str)]>,
    pub encryption_context_subset: Option<&'a [(&'a str, &'a str)]>,
    /// The request's `aws:SourceArn` must equal this ARN.
    pub source_arn: Option<&'a str>,
}
