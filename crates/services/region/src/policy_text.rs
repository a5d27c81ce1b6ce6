//! Renders stored policies. They refer to users and roles by unique id; the output shows ARNs.

use keystead_state_machine::{Policy, View};

/// Returns the policy text with the current ARNs of users and roles. A deleted principal appears as
/// its unique id, so that a later principal of the same name is not mistaken for it.
pub fn policy_with_current_arns(view: &View, policy: &Policy) -> String {
    let now = |arn: &str| {
        let id = policy.principal_ids.get(arn)?;
        Some(view.principal_arn(id).map_or_else(|| id.clone(), |arn| arn.to_string()))
    };
    if policy.principal_ids.keys().all(|arn| now(arn).as_deref() == Some(arn)) {
        return policy.text.clone();
    }
    keystead_policy::rename_principals(&policy.text, now)
}
