//! `PolicyExclusionList`: the policies of a principal that a simulation leaves out.

use keystead_api::iam::{
    AttachmentType, InlinePolicyIdentifierType, PolicyIdentifier,
    PolicyIdentifierPolicyType as PolicyType,
};
use keystead_api::query::{Fault, FaultCode, messages};
use keystead_policy::matches_resource;
use keystead_state_machine::{NamedPolicy, PrincipalPolicies};

/// Removes the policies that one item of the list identifies.
pub(super) fn exclude(
    policies: &mut PrincipalPolicies,
    identifier: &PolicyIdentifier,
) -> Result<(), Fault> {
    let PolicyIdentifier { policy_type, policy_arn, inline_policy_identifier } = identifier;
    match (policy_type, policy_arn, inline_policy_identifier) {
        (Some(_), None, None) => match identifier.policy_type() {
            PolicyType::PermissionBoundary => policies.boundary = None,
            excluded => policies.identity.retain(|policy| type_of(policy) != excluded),
        },
        (None, Some(pattern), None) => {
            if !pattern.starts_with("arn:aws:iam::") || pattern.matches('*').count() > 1 {
                return Err(messages::invalid_arn(pattern));
            }
            policies.identity.retain(|policy| !matches_resource(pattern, &policy.name));
            policies.boundary.take_if(|policy| matches_resource(pattern, &policy.name));
        }
        (None, None, Some(inline)) => {
            let name = inline_name(inline);
            policies.identity.retain(|policy| !policy.name.eq_ignore_ascii_case(&name));
        }
        _ => {
            let text = "Each item of PolicyExclusionList must have exactly one member.";
            return Err(Fault::new(FaultCode::InvalidInput, text));
        }
    }
    Ok(())
}

fn type_of(policy: &NamedPolicy) -> PolicyType {
    if policy.name.starts_with("arn:aws:iam::aws:") {
        PolicyType::AwsManaged
    } else if policy.name.starts_with("arn:") {
        PolicyType::UserManaged
    } else {
        PolicyType::Inline
    }
}

/// Returns the name that an inline policy has as a [`NamedPolicy`].
fn inline_name(inline: &InlinePolicyIdentifierType) -> String {
    let entity = match inline.attachment_type() {
        AttachmentType::User => "user",
        AttachmentType::Group => "group",
        AttachmentType::Role => "role",
        AttachmentType::Unspecified => "",
    };
    format!("{entity}/{}/{}", inline.attachment_name(), inline.policy_name())
}
