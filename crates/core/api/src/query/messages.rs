//! The error messages of IAM and STS actions. They match AWS's wording where it is known, because
//! clients and tools compare them.

use std::fmt::Display;

use super::{Fault, FaultCode};

pub fn user_not_found(name: impl Display) -> Fault {
    not_found(format!("The user with name {name} cannot be found."))
}

pub fn group_not_found(name: impl Display) -> Fault {
    not_found(format!("The group with name {name} cannot be found."))
}

pub fn role_not_found(name: impl Display) -> Fault {
    not_found(format!("The role with name {name} cannot be found."))
}

/// The access key does not exist, or belongs to another user.
pub fn access_key_not_found(id: impl Display) -> Fault {
    not_found(format!("The Access Key with id {id} cannot be found."))
}

pub fn user_policy_not_found(name: impl Display) -> Fault {
    not_found(format!("The user policy with name {name} cannot be found."))
}

pub fn group_policy_not_found(name: impl Display) -> Fault {
    not_found(format!("The group policy with name {name} cannot be found."))
}

pub fn role_policy_not_found(name: impl Display) -> Fault {
    not_found(format!("The role policy with name {name} cannot be found."))
}

pub fn oidc_provider_not_found(arn: impl Display) -> Fault {
    not_found(format!("OpenIDConnect Provider not found for arn {arn}"))
}

/// A managed policy that does not exist, or is not attached to the entity.
pub fn policy_not_found(arn: impl Display) -> Fault {
    not_found(format!("Policy {arn} was not found."))
}

pub fn policy_not_attachable(arn: impl Display) -> Fault {
    not_found(format!("Policy {arn} does not exist or is not attachable."))
}

pub fn policy_version_not_found(arn: impl Display, version: impl Display) -> Fault {
    let text = format!("Policy {arn} version {version} does not exist or is not attachable.");
    not_found(text)
}

pub fn user_exists(name: impl Display) -> Fault {
    already_exists(format!("User with name {name} already exists."))
}

pub fn group_exists(name: impl Display) -> Fault {
    already_exists(format!("Group with name {name} already exists."))
}

pub fn role_exists(name: impl Display) -> Fault {
    already_exists(format!("Role with name {name} already exists."))
}

pub fn oidc_provider_exists(url: impl Display) -> Fault {
    already_exists(format!("Provider with url {url} already exists."))
}

pub fn policy_exists(name: impl Display) -> Fault {
    already_exists(format!(
        "A policy called {name} already exists. Duplicate names are not allowed."
    ))
}

pub fn user_has_access_keys() -> Fault {
    delete_conflict("Cannot delete entity, must delete access keys first.")
}

pub fn entity_has_inline_policies() -> Fault {
    delete_conflict("Cannot delete entity, must delete policies first.")
}

pub fn entity_has_attachments() -> Fault {
    delete_conflict("Cannot delete entity, must detach all policies first.")
}

/// The group still has users, or the user is still in groups, and so cannot be deleted.
pub fn entity_has_memberships() -> Fault {
    delete_conflict("Cannot delete entity, must remove users from group first.")
}

pub fn aws_policy_unmodifiable(arn: impl Display) -> Fault {
    let text = format!("Policy {arn} is managed by AWS and cannot be changed.");
    Fault::new(FaultCode::UnmodifiableEntity, text)
}

/// DecodeAuthorizationMessage got a message that this service did not encode.
pub fn invalid_encoded_message() -> Fault {
    let text = "The message is none that a service here has encoded.";
    Fault::new(FaultCode::InvalidAuthorizationMessageException, text)
}

pub fn federation_requires_user() -> Fault {
    let text = "Only a user with an access key can call GetFederationToken.";
    Fault::new(FaultCode::AccessDenied, text)
}

/// AWS has this feature, but Keystead does not.
pub fn unsupported(what: impl Display) -> Fault {
    let text = format!("Keystead does not have {what}.");
    Fault::new(FaultCode::UnsupportedOperation, text)
}

pub fn invalid_simulated_policy(reason: impl Display) -> Fault {
    Fault::new(FaultCode::InvalidInput, format!("Invalid policy: {reason}."))
}

pub fn policy_still_attached() -> Fault {
    delete_conflict("Cannot delete a policy attached to entities.")
}

pub fn policy_has_versions() -> Fault {
    delete_conflict(
        "This policy has more than one version. Before you delete a policy, you must delete the \
         policy's versions. The default version is deleted with the policy.",
    )
}

pub fn cannot_delete_default_version() -> Fault {
    delete_conflict("Cannot delete the default version of a policy.")
}

/// The request would exceed a quota, such as `AccessKeysPerUser`.
pub fn quota_exceeded(quota: &str, limit: impl Display) -> Fault {
    limit_exceeded(format!("Cannot exceed quota for {quota}: {limit}"))
}

pub fn too_many_versions(limit: impl Display) -> Fault {
    limit_exceeded(format!(
        "A managed policy can have up to {limit} versions. Before you create a new version, you \
         must delete an existing version."
    ))
}

/// The inline policies of an entity, such as `user bob`, would be too large.
pub fn inline_policies_too_large(entity: impl Display, limit: impl Display) -> Fault {
    limit_exceeded(format!("Maximum policy size of {limit} bytes exceeded for {entity}"))
}

/// The request may change only a version of an inline policy that is no longer the present one.
pub fn inline_policy_changed(name: impl Display) -> Fault {
    let text = format!("The policy {name} has changed since it was read.");
    Fault::new(FaultCode::ConcurrentModification, text)
}

pub fn too_many_tags() -> Fault {
    limit_exceeded("The number of tags has reached the maximum limit.".to_owned())
}

pub fn duplicate_tags() -> Fault {
    invalid_input("Duplicate tag keys found. Please note that Tag keys are case insensitive.")
}

pub fn reserved_tag() -> Fault {
    invalid_input("Tag keys that start with 'aws:' are reserved.")
}

pub fn reserved_tag_value() -> Fault {
    invalid_input("Tag values that start with 'aws:' are reserved.")
}

pub fn reserved_session_tag() -> Fault {
    Fault::new(FaultCode::ValidationError, "Tag keys that start with 'aws:' are reserved.")
}

/// The request parameter called `member`, such as `userName`, holds an invalid name.
pub fn invalid_name(member: &str) -> Fault {
    Fault::new(
        FaultCode::ValidationError,
        format!(
            "The specified value for {member} is invalid. It must contain only alphanumeric \
             characters and/or the following: +=,.@_-"
        ),
    )
}

pub fn invalid_access_key_status(status: &str) -> Fault {
    let text = format!("The status {status} cannot be set.");
    Fault::new(FaultCode::ValidationError, text)
}

pub fn invalid_path() -> Fault {
    let text = "The specified value for path is invalid. It must begin and end with / and contain \
                only visible ASCII characters.";
    Fault::new(FaultCode::ValidationError, text)
}

/// The ARN is malformed, or names the wrong type of resource.
pub fn invalid_arn(arn: impl Display) -> Fault {
    Fault::new(FaultCode::InvalidInput, format!("ARN {arn} is not valid."))
}

pub fn malformed_policy(reason: impl Display) -> Fault {
    Fault::new(FaultCode::MalformedPolicyDocument, reason.to_string())
}

/// The trust policy names a principal that does not exist.
pub fn invalid_principal() -> Fault {
    malformed_policy("Invalid principal in policy: a principal under AWS does not exist.")
}

/// This service did not issue the pagination marker, or issued it for another request.
pub fn invalid_marker() -> Fault {
    Fault::new(FaultCode::ValidationError, "Invalid Marker.")
}

/// The request omits the user name, but the caller is not a user.
pub fn user_name_required() -> Fault {
    let text = "Must specify userName when calling with non-User credentials";
    Fault::new(FaultCode::ValidationError, text)
}

pub fn invalid_action(action: impl Display) -> Fault {
    Fault::new(FaultCode::InvalidAction, format!("Could not find operation {action:.128}"))
}

pub fn internal() -> Fault {
    let text = "An internal error occurred. The request may be retried.";
    Fault::new(FaultCode::InternalFailure, text)
}

pub fn root_cannot_assume_role() -> Fault {
    Fault::new(FaultCode::AccessDenied, "Roles may not be assumed by root accounts.")
}

pub fn invalid_forwarded_request(why: impl Display) -> Fault {
    let text = format!("The forwarded request is not authentic: {why}");
    Fault::new(FaultCode::InvalidForwardedRequest, text)
}

pub fn forwarded_request_replayed() -> Fault {
    let text = "This call was made before. Each counts once: sign in it what no other call has.";
    Fault::new(FaultCode::InvalidForwardedRequest, text)
}

pub fn forward_access_requires_service(principal: impl Display) -> Fault {
    let text = format!(
        "User: {principal} is not authorized to perform: sts:GetForwardAccessToken because it is \
         no service"
    );
    Fault::new(FaultCode::AccessDenied, text)
}

pub fn long_term_key_required() -> Fault {
    let text = "Cannot call GetSessionToken with session credentials";
    Fault::new(FaultCode::AccessDenied, text)
}

/// The request has an MFA code, but Keystead has no MFA devices.
pub fn mfa_failed() -> Fault {
    let text = "MultiFactorAuthentication failed with invalid MFA one time pass code. \
                Keystead has no MFA devices, so it refuses SerialNumber and TokenCode.";
    Fault::new(FaultCode::AccessDenied, text)
}

pub fn invalid_role_arn(arn: impl Display) -> Fault {
    Fault::new(FaultCode::ValidationError, format!("{arn} is invalid"))
}

pub fn session_too_long() -> Fault {
    let text = "The requested DurationSeconds exceeds the MaxSessionDuration set for this role.";
    Fault::new(FaultCode::ValidationError, text)
}

pub fn chained_session_too_long() -> Fault {
    let text = "The requested DurationSeconds exceeds the 1 hour session limit for roles assumed \
                by role chaining.";
    Fault::new(FaultCode::ValidationError, text)
}

pub fn duplicate_session_tags() -> Fault {
    let text = "Duplicate tag keys found. Please note that Tag keys are case insensitive.";
    Fault::new(FaultCode::InvalidParameterValue, text)
}

pub fn transitive_tag_absent() -> Fault {
    let text = "The specified transitive tag key must be included in the requested tags.";
    Fault::new(FaultCode::ValidationError, text)
}

pub fn transitive_tag_conflict() -> Fault {
    let text = "One of the specified transitive tag keys can't be set because it conflicts with a \
                transitive tag key from the calling session.";
    Fault::new(FaultCode::ValidationError, text)
}

/// The session policies and tags are too large: they need `percent` of the available space.
pub fn packed_policy_too_large(percent: impl Display) -> Fault {
    let text =
        format!("Packed size of session tags and policies consumes {percent}% of allotted space.");
    Fault::new(FaultCode::PackedPolicyTooLarge, text)
}

pub fn session_policy_not_found(arn: impl Display) -> Fault {
    let text = format!("PolicyArns: {arn} is no managed policy of the role's account.");
    Fault::new(FaultCode::ValidationError, text)
}

pub fn invalid_issuer() -> Fault {
    let text = "Invalid Open ID Connect Provider URL: it must begin with https:// and have neither \
                a query nor a fragment.";
    Fault::new(FaultCode::ValidationError, text)
}

pub fn invalid_thumbprints() -> Fault {
    invalid_input("Thumbprint list must be at most five SHA-1 digests in hexadecimal digits.")
}

pub fn invalid_identity_token(why: impl Display) -> Fault {
    Fault::new(FaultCode::InvalidIdentityToken, why.to_string())
}

pub fn identity_token_expired() -> Fault {
    Fault::new(FaultCode::ExpiredTokenException, "Token expired: the current time is past its exp")
}

/// This node has not fetched the issuer's keys yet, so it cannot verify the token.
pub fn issuer_keys_missing() -> Fault {
    let text = "Couldn't retrieve verification key from your identity provider, please reference \
                AssumeRoleWithWebIdentity documentation for requirements";
    Fault::new(FaultCode::IDPCommunicationError, text)
}

pub fn provider_id_not_supported() -> Fault {
    let text = "ProviderId is for OAuth 2.0 access tokens, of which none are taken.";
    Fault::new(FaultCode::ValidationError, text)
}

/// The caller may not assume the role with this web identity token.
pub fn web_identity_denied(action: &str) -> Fault {
    Fault::new(FaultCode::AccessDenied, format!("Not authorized to perform {action}"))
}

fn not_found(text: String) -> Fault {
    Fault::new(FaultCode::NoSuchEntity, text)
}

fn already_exists(text: String) -> Fault {
    Fault::new(FaultCode::EntityAlreadyExists, text)
}

fn delete_conflict(text: &'static str) -> Fault {
    Fault::new(FaultCode::DeleteConflict, text)
}

fn limit_exceeded(text: String) -> Fault {
    Fault::new(FaultCode::LimitExceeded, text)
}

fn invalid_input(text: &'static str) -> Fault {
    Fault::new(FaultCode::InvalidInput, text)
}
