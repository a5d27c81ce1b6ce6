//! What is asked, of which policies and grants, and what comes of it.

use keystead_types::AccountId;

use crate::caller::{Caller, NamedPrincipal};
use crate::context::Context;
use crate::document::{Document, Effect};
use crate::rules::Rules;

/// One question: may this caller do this, to this?
#[derive(Debug, Clone, Copy)]
pub struct Query<'a> {
    /// Who asks.
    pub caller: &'a Caller,
    /// The IAM action, such as `kms:Encrypt`.
    pub action: &'a str,
    /// The ARN of the resource, or `*` of an action on no resource.
    pub resource: &'a str,
    /// The account that owns the resource; of an action on no resource, the caller's own.
    pub owner: AccountId,
    /// What conditions and variables may ask about.
    pub context: &'a Context,
    /// The request's encryption context, for the constraints of grants.
    pub encryption_context: &'a [(&'a str, &'a str)],
    /// By which rules policies are read.
    pub rules: Rules,
}

/// A policy under the name that explanations give it.
#[derive(Debug, Clone, Copy)]
pub struct Attached<'a> {
    /// Such as the ARN or name of the policy.
    pub name: &'a str,
    /// The policy.
    pub document: &'a Document,
}

/// All that may allow or deny a request.
#[derive(Debug, Clone, Copy, Default)]
pub struct Policies<'a> {
    /// The resource's own policy: a key's, or of a role its trust policy; `None` for a resource
    /// that has none, or that does not exist.
    pub key: Option<&'a Document>,
    /// The caller's: its own, those attached to it, and its groups'.
    pub identity: &'a [Attached<'a>],
    /// The caller's permissions boundary.
    pub boundary: Option<Attached<'a>>,
    /// Those that its session was made with. Any of them may allow.
    pub session: &'a [Attached<'a>],
    /// The key's grants, or those of them that may matter.
    pub grants: &'a [Grant<'a>],
}

/// The role in which a policy takes part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The key's policy.
    Key,
    /// The role's trust policy.
    Trust,
    /// A policy of the caller.
    Identity,
    /// The caller's permissions boundary.
    Boundary,
    /// A policy of the caller's session.
    Session,
}

/// A statement of a policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatementRef<'a> {
    /// Whose policy.
    pub source: Source,
    /// The name of the policy; empty for the resource's own.
    pub document: &'a str,
    /// The place among the statements, from zero.
    pub index: usize,
    /// The statement's own name.
    pub sid: Option<&'a str>,
}

/// What can allow or deny.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum By<'a> {
    /// A statement of a policy.
    Statement(StatementRef<'a>),
    /// A grant, by id.
    Grant(&'a str),
    /// Being the account itself.
    Root,
}

/// The answer, and what gave it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict<'a> {
    /// Allowed.
    Allow {
        /// By what on the key's side, or if the resource has no policy, on the caller's.
        by: By<'a>,
        /// By what on the caller's side, where that was needed too.
        and: Option<By<'a>>,
    },
    /// Denied by a statement. Those of the caller's own side are named first.
    ExplicitDeny(StatementRef<'a>),
    /// Not allowed.
    ImplicitDeny(Missing),
}

/// What would have to allow a request that nothing denies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Missing {
    /// Being of the account that owns the resource.
    Account,
    /// The resource's own policy, or a grant.
    Key,
    /// The trust policy of a role.
    Trust,
    /// An identity policy.
    Identity,
    /// The permissions boundary.
    Boundary,
    /// A session policy.
    Session,
    /// A smaller request or simpler policies: see [`decision_steps`](crate::decision_steps).
    Steps,
}

/// Why a statement or grant does not apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Miss<'a> {
    /// It has no actions or no resources.
    Inert,
    /// It is about others.
    Principal,
    /// It is about other actions.
    Action,
    /// It is about other resources.
    Resource,
    /// This condition does not hold.
    Condition {
        /// The operator as written.
        operator: &'a str,
        /// The key as written.
        key: &'a str,
    },
    /// A grant's constraint on the encryption context is not met.
    EncryptionContext,
    /// A grant is for another source.
    SourceArn,
}

/// One statement or grant in an explanation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step<'a> {
    /// Which.
    pub by: By<'a>,
    /// What it would do.
    pub effect: Effect,
    /// Why it did not apply, if it did not.
    pub miss: Option<Miss<'a>>,
}

impl Verdict<'_> {
    /// Whether the request may go on.
    pub fn is_allow(&self) -> bool {
        matches!(self, Self::Allow { .. })
    }
}

/// A grant on the key that is asked about. Whether it exists and may be used yet is for the
/// caller to know; whether it covers the request is decided here.
#[derive(Debug, Clone, Copy)]
pub struct Grant<'a> {
    /// Its id, for explanations.
    pub id: &'a str,
    /// To whom.
    pub grantee: &'a NamedPrincipal,
    /// What, as in `Decrypt`.
    pub operations: &'a [&'a str],
    /// The encryption context must be this one.
    pub encryption_context_equals: Option<&'a [(&'a str, &'a str)]>,
    /// The encryption context must have these pairs.
    pub encryption_context_subset: Option<&'a [(&'a str, &'a str)]>,
    /// The request must be made for this resource.
    pub source_arn: Option<&'a str>,
}
