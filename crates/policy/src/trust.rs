//! Trust policies say who may assume a role. They are evaluated in place of a key policy.
//!
//! - Within the role's account, it suffices that the trust policy names the caller (the user, its
//!   role, its session or `*`). Naming only the account delegates to identity policies.
//! - From another account, the trust policy must name the caller or its account, and the caller's
//!   identity policies must also allow the action. An account's root needs no identity policy.
//! - A service, or a user of an identity provider, is allowed only if the policy names that service
//!   or provider.
//! - An explicit deny anywhere wins.

use crate::elements::{self, ChosenElement};
use crate::error::{JsonPath, PolicyError, Reason};
use crate::json::Json;
use crate::pattern::Pattern;
use crate::rules::Rules;

const TRUST_ACTIONS: [&str; 6] = [
    "sts:AssumeRole",
    "sts:AssumeRoleWithWebIdentity",
    "sts:TagSession",
    "sts:SetSourceIdentity",
    // Keystead does not implement the last two, but accepts them in policies as AWS does.
    "sts:AssumeRoleWithSAML",
    "sts:SetContext",
];

/// How many of [`TRUST_ACTIONS`] are known under [`Rules::Version8`].
const VERSION8_ACTION_COUNT: usize = 4;

/// Rejects the elements that only other kinds of policies may have.
pub(crate) fn check_elements(
    actions: ChosenElement<'_>,
    resources: [Option<&Json>; 2],
    at: &JsonPath<'_>,
) -> Result<(), PolicyError> {
    if let Some((_, name, true)) = actions {
        return at.field(name).reject(Reason::ForbiddenElement("a trust policy lists its actions"));
    }
    for (resource, name) in resources.iter().zip(["Resource", "NotResource"]) {
        if resource.is_some() {
            let reason = Reason::ForbiddenElement("a trust policy is about the role that has it");
            return at.field(name).reject(reason);
        }
    }
    Ok(())
}

/// Parses an action pattern, which must match one of [`TRUST_ACTIONS`].
pub(crate) fn parse_action(text: &str, rules: Rules) -> Result<Pattern, Reason> {
    let (pattern, folded) =
        (elements::parse_action(text)?, elements::parse_action(&text.to_ascii_lowercase())?);
    let context = crate::Context::new();
    let known = match rules {
        Rules::Current => &TRUST_ACTIONS[..],
        Rules::Version8 => &TRUST_ACTIONS[..VERSION8_ACTION_COUNT],
    };
    if known.iter().any(|action| folded.matches(&action.to_ascii_lowercase(), &context)) {
        Ok(pattern)
    } else {
        Err(Reason::invalid_text("an action on a role", text))
    }
}
