//! Trust policies say who may assume a role. They are to a role what a key policy is to a key.
//!
//! - A caller in the role's account is allowed if the trust policy names its user, role or session,
//!   or `*`. If the trust policy names only the account, the caller's identity policies decide.
//! - From another account, the trust policy must name the caller or its account, and the caller's
//!   identity policies must also allow the action. An account's root needs no identity policy.
//! - A service, or a user of an identity provider, is allowed only if the policy names that service
//!   or provider.
//! - An explicit deny anywhere wins.

use crate::elements::{self, PresentElement};
use crate::error::{JsonPath, PolicyError, Reason};
use crate::json::Json;
use crate::pattern::Pattern;
use crate::rules::RulesVersion;

const TRUST_ACTIONS: [&str; 6] = [
    "sts:AssumeRole",
    "sts:AssumeRoleWithWebIdentity",
    "sts:TagSession",
    "sts:SetSourceIdentity",
    // Keystead does not implement the last two, but accepts them in policies as AWS does.
    "sts:AssumeRoleWithSAML",
    "sts:SetContext",
];

/// [`RulesVersion::Version8`] accepts only this many actions from the start of [`TRUST_ACTIONS`].
const VERSION8_ACTION_COUNT: usize = 4;

/// Whether a role's trust policy decides on this action.
pub fn is_trust_action(action: &str) -> bool {
    TRUST_ACTIONS.iter().any(|known| known.eq_ignore_ascii_case(action))
}

/// Rejects `NotAction`, `Resource` and `NotResource`, which a trust policy may not have.
pub(crate) fn reject_forbidden_elements(
    actions: PresentElement<'_>,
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
pub(crate) fn parse_action(text: &str, rules: RulesVersion) -> Result<Pattern, Reason> {
    let (pattern, folded) =
        (elements::parse_action(text)?, elements::parse_action(&text.to_ascii_lowercase())?);
    let context = crate::Context::new();
    let known = match rules {
        RulesVersion::Current => &TRUST_ACTIONS[..],
        RulesVersion::Version8 => &TRUST_ACTIONS[..VERSION8_ACTION_COUNT],
    };
    if known.iter().any(|action| folded.matches(&action.to_ascii_lowercase(), &context)) {
        Ok(pattern)
    } else {
        Err(Reason::invalid_text("an action on a role", text))
    }
}
