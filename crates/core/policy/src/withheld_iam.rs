//! The one rule that AWS does not have: a policy that withholds IAM manages no identity of others.
//!
//! Policies such as `PowerUserAccess` allow everything except `iam:*`, and so would give the actions
//! that are declared as [`WithoutIam::Withheld`]. For those actions, an Allow by `*` or by `NotAction`
//! does not count if it leaves out `iam:*`, or if it stands beside a Deny of `iam:*`. The identity
//! policies, the permissions boundary and the session policies are each judged on their own.

use keystead_types::{AccountId, iam_arn};

use crate::actions::{Action, OWN_PREFIX, WithoutIam};
use crate::document::{Effect, Statement};
use crate::elements::PatternElement;

/// Whether the rule applies to an action.
#[inline]
pub(crate) fn concerns(lowercase_action: &str) -> bool {
    let is_withheld = |action: Action| action.declaration().without_iam == WithoutIam::Withheld;
    lowercase_action.starts_with(OWN_PREFIX)
        && Action::find(lowercase_action).is_some_and(is_withheld)
}

/// Returns the ARNs that stand for all users and for all roles. A Deny of `iam:*` must cover both,
/// because one that protects only some of them leaves its holder an administrator of the others.
pub(crate) fn all_identities(account: AccountId) -> [String; 2] {
    // No pattern has these names as a literal, and a single `?` does not match them.
    ["user/", "role/"].map(|kind| iam_arn(account, kind, "**"))
}

/// How an Allow that covers one of these actions depends on `iam:*`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// A pattern with the service's prefix matches the action, so the Allow always counts.
    Named,
    /// The Allow counts unless a Deny of `iam:*` applies.
    Unnamed,
    /// `NotAction` leaves out `iam:*`, so the Allow never counts.
    ExcludingIam,
}

impl Statement {
    pub(crate) fn coverage(&self, lowercase_action: &str) -> Coverage {
        let Some(actions) = &self.actions else { return Coverage::Unnamed };
        let mut with_prefix = actions.patterns.iter().filter(|pattern| !pattern.is_any());
        if actions.negated && lists_all_of_iam(actions) {
            Coverage::ExcludingIam
        } else if with_prefix.any(|pattern| pattern.matches_action(lowercase_action)) {
            Coverage::Named
        } else {
            Coverage::Unnamed
        }
    }

    /// A Deny with `NotAction` does not count, because it either denies the action or names it.
    pub(crate) fn denies_all_of_iam(&self) -> bool {
        let is_of_iam = |actions: &PatternElement| !actions.negated && lists_all_of_iam(actions);
        self.effect == Effect::Deny && self.actions.as_ref().is_some_and(is_of_iam)
    }
}

/// Only a pattern that takes any name matches these two texts.
fn lists_all_of_iam(actions: &PatternElement) -> bool {
    let mut patterns = actions.patterns.iter();
    patterns.any(|pattern| pattern.matches_action("iam:*") && pattern.matches_action("iam:**"))
}
