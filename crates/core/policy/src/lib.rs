//! The policy language and its evaluator: pure functions, without I/O or a clock.
//!
//! [`Document::parse`] parses a policy strictly and compiles it once. [`decide`] evaluates a
//! [`Query`] against the compiled [`Policies`] that apply. [`explain`] runs the same evaluation and
//! records the result of every statement.
#![forbid(unsafe_code)]

pub mod actions;
mod caller;
mod changed_semantics;
mod condition;
pub mod condition_keys;
mod context;
mod cost;
mod decide;
mod decision_cost;
mod display;
mod document;
mod elements;
mod error;
mod grant;
mod json;
mod kind;
mod pattern;
mod query;
mod rename_principals;
mod retire;
mod rules;
pub mod symbolic;
mod trust;
mod value;
mod withheld_iam;

pub use actions::Action;
pub use caller::{Caller, NamedPrincipal};
pub use condition_keys::{ConditionKey, ConditionName, ConditionValueType, condition_key};
pub use context::{Context, UnknownKeys};
pub use decide::{can_put_key_policy, decide, explain};
pub use decision_cost::{MAX_DECISION_STEPS, decision_step_bound};
pub use document::{
    Document, Effect, MAX_IDENTITY_POLICY_BYTES, MAX_KEY_POLICY_BYTES, MAX_TRUST_POLICY_BYTES,
};
pub use elements::{matches_action, matches_resource};
pub use error::{PolicyError, Reason};
pub use grant::OPERATIONS_WITHOUT_CONTEXT;
pub use kind::Kind;
pub use query::{
    DecidedBy, ExplanationEntry, Grant, ImplicitDenyReason, Mismatch, NamedDocument, Policies,
    PolicySource, Query, StatementRef, Verdict,
};
pub use rename_principals::rename_principals;
pub use retire::decide_retirement;
pub use rules::RulesVersion;
pub use trust::is_trust_action;

use keystead_types::{AccountId, PARTITION};

/// Returns the default key policy, for a key created without one. It gives access to the account's
/// root, and so delegates to the account's IAM policies.
pub fn default_key_policy(account: AccountId) -> String {
    format!(
        r#"{{
  "Version" : "2012-10-17",
  "Id" : "key-default-1",
  "Statement" : [ {{
    "Sid" : "Enable IAM User Permissions",
    "Effect" : "Allow",
    "Principal" : {{
      "AWS" : "arn:{PARTITION}:iam::{account}:root"
    }},
    "Action" : "kms:*",
    "Resource" : "*"
  }} ]
}}"#
    )
}
