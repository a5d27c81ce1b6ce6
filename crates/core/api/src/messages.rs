//! The error messages that several operations share. They match AWS's wording where it is known,
//! because clients and tools compare them.

use std::fmt::Display;

use keystead_types::GrantId;

use crate::error::{Error, ErrorCode};

pub fn key_disabled(arn: impl Display) -> Error {
    Error::new(ErrorCode::DisabledException, format!("{arn} is disabled."))
}

pub fn pending_deletion(arn: impl Display) -> Error {
    invalid_state(arn, "is pending deletion.")
}

/// The primary key will be deleted after its replicas.
pub fn pending_replica_deletion(arn: impl Display) -> Error {
    invalid_state(arn, "is pending replica deletion.")
}

pub fn not_pending_deletion(arn: impl Display) -> Error {
    invalid_state(arn, "is not pending deletion.")
}

pub fn pending_import(arn: impl Display) -> Error {
    invalid_state(arn, "is pending import.")
}

pub fn material_pending_rotation(
    new: impl Display,
    key: impl Display,
    pending: impl Display,
) -> Error {
    let text = format!(
        "New key material (id: {new}) cannot be imported into KMS key {key}, because another key \
         material (id: {pending}) is pending rotation."
    );
    Error::new(ErrorCode::KMSInvalidStateException, text)
}

/// The imported key material has the wrong format. A reason would tell something about its bytes.
pub fn incorrect_key_material() -> Error {
    Error::without_message(ErrorCode::IncorrectKeyMaterialException)
}

pub fn unexpected_key_material(expected_id: impl Display) -> Error {
    let text =
        format!("Imported key material does not have the expected identifier ({expected_id}).");
    Error::new(ErrorCode::IncorrectKeyMaterialException, text)
}

pub fn material_not_new(id: impl Display, arn: impl Display) -> Error {
    let text = format!(
        "Key material (id: {id}) being imported as NEW_KEY_MATERIAL is already associated with KMS \
         key {arn}."
    );
    Error::new(ErrorCode::IncorrectKeyMaterialException, text)
}

pub fn material_not_imported_before(arn: impl Display) -> Error {
    let text = format!("The key material is not one that was imported into {arn} before.");
    Error::new(ErrorCode::IncorrectKeyMaterialException, text)
}

pub fn material_not_found(id: impl Display, arn: impl Display) -> Error {
    let text = format!("Key material '{id}' does not exist in key '{arn}'");
    Error::new(ErrorCode::NotFoundException, text)
}

pub fn valid_to_required() -> Error {
    let text = "A validTo date must be set if the ExpirationModel is KEY_MATERIAL_EXPIRES";
    Error::new(ErrorCode::ValidationException, text)
}

pub fn valid_to_out_of_range() -> Error {
    let text = "The validTo date must be in the future and at most 365 days ahead.";
    Error::new(ErrorCode::ValidationException, text)
}

pub fn symmetric_key_required(member: &str, arn: impl Display) -> Error {
    let text = format!("{member} is not valid for {arn}, which is no symmetric encryption key.");
    Error::new(ErrorCode::ValidationException, text)
}

/// The wrapping algorithm is not supported at all, or not for this key.
pub fn wrapping_not_supported(
    algorithm: impl Display,
    key: impl Display,
    spec: impl Display,
) -> Error {
    let text = format!(
        "The wrapping algorithm {algorithm} with the wrapping key spec {key} is not supported for \
         key material of spec {spec}."
    );
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

pub fn not_importable(spec: impl Display) -> Error {
    let text = format!("Key material of spec {spec} cannot be imported.");
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

/// The key's custom key store is not connected.
pub fn key_unavailable(arn: impl Display) -> Error {
    invalid_state(arn, "is unavailable.")
}

pub fn key_creating(arn: impl Display) -> Error {
    invalid_state(arn, "is creating.")
}

/// The key is changing from primary to replica, or from replica to primary.
pub fn key_updating(arn: impl Display) -> Error {
    invalid_state(arn, "is updating.")
}

pub fn not_primary(arn: impl Display) -> Error {
    let text = format!("{arn} is not a multi-region primary key.");
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

/// UpdatePrimaryRegion was called on a replica.
pub fn replica_cannot_hand_over(arn: impl Display) -> Error {
    invalid_state(arn, "is not a multi-Region primary key.")
}

pub fn not_multi_region(arn: impl Display) -> Error {
    let text = format!("{arn} is not a multi-region key.");
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

pub fn replica_not_valid_for_operation(arn: impl Display, operation: &str) -> Error {
    let text = format!("{arn} is a multi-region replica key which is not valid for {operation}.");
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

/// The Region already has a replica of the key, or is the key's own Region.
pub fn replica_exists() -> Error {
    let text = "You can create only one replica of each primary key in each AWS Region.";
    Error::new(ErrorCode::AlreadyExistsException, text)
}

pub fn replica_not_found(id: impl Display) -> Error {
    let text = format!("{id} does not have a replica key in the specified Region.");
    Error::new(ErrorCode::ValidationException, text)
}

pub fn region_not_connected() -> Error {
    let text = "The Region is not connected with this one.";
    Error::new(ErrorCode::ValidationException, text)
}

/// The Region that must agree to the change does not respond.
pub fn region_unreachable(region: impl Display) -> Error {
    let text = format!("{region} does not answer. Nothing has changed; try again later.");
    Error::new(ErrorCode::KMSInternalException, text)
}

pub fn replica_refused(region: impl Display, reason: impl Display) -> Error {
    let text = format!(
        "{region} does not take the replica: {reason}. The account and the principals that the key policy \
         names have to exist there, and the account's quota of keys has to allow for it."
    );
    Error::new(ErrorCode::ValidationException, text)
}

pub fn material_not_replicated(arn: impl Display) -> Error {
    let text = format!("{arn} has new key material that not all of its replicas have yet.");
    Error::new(ErrorCode::KMSInvalidStateException, text)
}

/// This Region may not yet have received changes that other Regions made to the related keys.
pub fn related_keys_not_synced(arn: impl Display) -> Error {
    let text = format!("{arn} waits for word of its related keys in other Regions.");
    Error::new(ErrorCode::KMSInternalException, text)
}

pub fn key_not_found(arn: impl Display) -> Error {
    Error::new(ErrorCode::NotFoundException, format!("Key '{arn}' does not exist"))
}

pub fn invalid_key_id(id: impl Display) -> Error {
    Error::new(ErrorCode::NotFoundException, format!("Invalid keyId '{id}'"))
}

/// The ARN belongs to another Region.
pub fn wrong_region(region: impl Display) -> Error {
    Error::new(ErrorCode::NotFoundException, format!("Invalid arn {region}"))
}

/// The ARN of a principal is malformed.
pub fn invalid_arn(arn: impl Display) -> Error {
    Error::new(ErrorCode::InvalidArnException, format!("ARN is not valid: {arn}"))
}

pub fn invalid_key_arn(arn: impl Display) -> Error {
    Error::new(ErrorCode::NotFoundException, format!("Invalid arn {arn}"))
}

pub fn alias_not_supported() -> Error {
    Error::new(ErrorCode::InvalidArnException, "Key Aliases are not supported for this operation.")
}

pub fn alias_not_found(arn: impl Display) -> Error {
    Error::new(ErrorCode::NotFoundException, format!("Alias {arn} is not found."))
}

pub fn alias_exists(arn: impl Display) -> Error {
    let text = format!("An alias with the name {arn} already exists");
    Error::new(ErrorCode::AlreadyExistsException, text)
}

pub fn alias_prefix_missing() -> Error {
    let text = "Alias must start with the prefix \"alias/\". Please see \
                https://docs.aws.amazon.com/kms/latest/developerguide/kms-alias.html";
    Error::new(ErrorCode::ValidationException, text)
}

pub fn invalid_alias_name(name: &str) -> Error {
    // The pattern in AWS's model allows a colon, but the service does not.
    if name.contains(':') {
        let text = format!("{name} contains invalid characters for an alias");
        return Error::new(ErrorCode::ValidationException, text);
    }
    Error::new(ErrorCode::InvalidAliasNameException, format!("Invalid alias name '{name}'"))
}

pub fn alias_reserved() -> Error {
    let text = "The alias name for a customer managed CMK cannot begin with alias/aws/.";
    Error::new(ErrorCode::NotAuthorizedException, text)
}

/// The key usage does not allow the operation, such as `SIGN_VERIFY` for `Encrypt`.
pub fn usage_not_valid_for_operation(
    arn: impl Display,
    usage: impl Display,
    operation: &str,
) -> Error {
    let text = format!("{arn} key usage is {usage} which is not valid for {operation}.");
    Error::new(ErrorCode::InvalidKeyUsageException, text)
}

pub fn spec_not_valid_for_operation(
    arn: impl Display,
    spec: impl Display,
    operation: &str,
) -> Error {
    let text = format!("{arn} key spec is {spec} which is not valid for {operation}.");
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

pub fn rotation_limit_reached(arn: impl Display) -> Error {
    let text = format!(
        "The on-demand rotations limit has been reached for the given keyId. No more on-demand \
         rotations can be performed for this key: {arn}"
    );
    Error::new(ErrorCode::LimitExceededException, text)
}

pub fn rotation_imminent(arn: impl Display) -> Error {
    let text = format!("{arn} is about to be rotated automatically.");
    Error::new(ErrorCode::ConflictException, text)
}

pub fn no_pending_material(arn: impl Display) -> Error {
    let text = format!("No available key material pending rotation for the key: {arn}.");
    Error::new(ErrorCode::KMSInvalidStateException, text)
}

pub fn usage_incompatible_with_spec(usage: impl Display, spec: impl Display) -> Error {
    let text = format!("KeyUsage {usage} is not compatible with KeySpec {spec}");
    Error::new(ErrorCode::ValidationException, text)
}

pub fn usage_required() -> Error {
    let text = "You must specify a KeyUsage value for all KMS keys except for symmetric \
                encryption keys.";
    Error::new(ErrorCode::ValidationException, text)
}

pub fn algorithm_incompatible(algorithm: impl Display, spec: impl Display) -> Error {
    let text = format!("Algorithm {algorithm} is incompatible with key spec {spec}.");
    Error::new(ErrorCode::InvalidKeyUsageException, text)
}

pub fn message_type_not_supported(algorithm: impl Display, message_type: impl Display) -> Error {
    let text = format!("Message type {message_type} is incompatible with algorithm {algorithm}.");
    Error::new(ErrorCode::ValidationException, text)
}

pub fn invalid_digest_length(algorithm: impl Display) -> Error {
    let text = format!("Digest is invalid length for algorithm {algorithm}.");
    Error::new(ErrorCode::ValidationException, text)
}

/// The plaintext is too long for the algorithm. `max` is in bytes.
pub fn plaintext_too_long(algorithm: impl Display, spec: impl Display, max: usize) -> Error {
    let text = format!(
        "Algorithm {algorithm} and key spec {spec} cannot encrypt data larger than {max} bytes."
    );
    Error::new(ErrorCode::ValidationException, text)
}

pub fn encryption_context_not_supported(algorithm: impl Display) -> Error {
    let text = format!("Algorithm {algorithm} does not take an encryption context.");
    Error::new(ErrorCode::ValidationException, text)
}

/// AWS supports the key spec, but Keystead does not.
pub fn unsupported_spec(spec: impl Display) -> Error {
    let text = format!("The key spec {spec} is not supported.");
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

pub fn origin_not_valid(arn: impl Display, origin: impl Display) -> Error {
    let text = format!("{arn} origin is {origin} which is not valid for this operation.");
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

/// The ciphertext was encrypted by a different key from the one in the request.
pub fn incorrect_key() -> Error {
    let text = "The key ID in the request does not identify a CMK that can perform this operation.";
    Error::new(ErrorCode::IncorrectKeyException, text)
}

/// The grant does not exist, or its id is malformed.
pub fn grant_not_found(id: impl Display) -> Error {
    let id = id.to_string();
    let code = match id.parse::<GrantId>() {
        Ok(_) => ErrorCode::NotFoundException,
        Err(_) => ErrorCode::InvalidGrantIdException,
    };
    Error::new(code, format!("Grant ID {id} not found"))
}

pub fn invalid_grant_token() -> Error {
    Error::new(ErrorCode::InvalidGrantTokenException, "The grant token is not valid.")
}

pub fn malformed_policy(reason: impl Display) -> Error {
    let text = format!("Policy document is malformed: {reason}");
    Error::new(ErrorCode::MalformedPolicyDocumentException, text)
}

/// The policy names a principal that does not exist.
pub fn invalid_policy_principal() -> Error {
    let text = "Policy contains a statement with one or more invalid principals.";
    Error::new(ErrorCode::MalformedPolicyDocumentException, text)
}

/// The policy is too large. `max` is in bytes.
pub fn policy_too_large(max: usize) -> Error {
    let text = format!("The policy is larger than {max} bytes.");
    Error::new(ErrorCode::LimitExceededException, text)
}

pub fn dry_run_would_succeed() -> Error {
    let text = "The request would have succeeded, but the DryRun option is set.";
    Error::new(ErrorCode::DryRunOperationException, text)
}

pub fn duplicate_tags() -> Error {
    Error::new(ErrorCode::TagException, "Duplicate tag keys")
}

pub fn too_many_tags() -> Error {
    Error::new(ErrorCode::TagException, "Too many tags")
}

pub fn invalid_tag_characters() -> Error {
    let text = "Tag keys and values can have letters, numbers, spaces and + - = . _ : / @ only";
    Error::new(ErrorCode::TagException, text)
}

pub fn reserved_tag() -> Error {
    Error::new(ErrorCode::TagException, "Tags beginning with aws: are reserved")
}

pub fn policy_lockout() -> Error {
    let text = "The new key policy will not allow you to update the key policy in the future.";
    Error::new(ErrorCode::MalformedPolicyDocumentException, text)
}

/// The request lacks a field that the operation needs, although the API model marks it optional.
pub fn missing_required_field(path: &str) -> Error {
    let text = format!(
        "1 validation error detected: Value null at '{path}' failed to satisfy constraint: \
         Member must not be null"
    );
    Error::new(ErrorCode::ValidationException, text)
}

pub fn node_sealed() -> Error {
    let text = "This node is sealed: its operator has to unseal it. Others may serve you.";
    Error::new(ErrorCode::ServiceUnavailableException, text)
}

pub fn cluster_version_too_old() -> Error {
    let text = "Some nodes of this region run an older version, which does not know this change. \
                Upgrade them first.";
    Error::new(ErrorCode::UnsupportedOperationException, text)
}

pub fn unknown_operation() -> Error {
    Error::without_message(ErrorCode::UnknownOperationException)
}

/// This service did not issue the pagination marker, or issued it for another request.
pub fn invalid_marker() -> Error {
    Error::new(ErrorCode::InvalidMarkerException, "The marker is not valid for this request.")
}

pub fn throttled() -> Error {
    let text = "You have exceeded the rate at which you may call KMS. Reduce the frequency of \
                your calls.";
    Error::new(ErrorCode::ThrottlingException, text)
}

pub fn internal() -> Error {
    let text = "An internal error occurred. The request may be retried.";
    Error::new(ErrorCode::KMSInternalException, text)
}

/// Access is denied. The message does not reveal whether the resource exists.
///
/// `action` includes its prefix, as in `kms:Encrypt`. `resource` is the caller's input, expanded to
/// an ARN in the caller's account. `missing` is the type of policy that lacks an allow.
pub fn access_denied(
    principal: impl Display,
    action: &str,
    resource: impl Display,
    missing: &str,
) -> Error {
    let why = format_args!("because no {missing} allows the {action} action");
    denied(principal, action, format_args!("on resource: {resource} {why}"))
}

/// A service called on a user's behalf, but `action` (such as `kms:CreateGrant`) forbids that.
pub fn access_denied_via_service(principal: impl Display, action: &str) -> Error {
    denied(principal, action, "because a service that acts for a user may only use keys")
}

/// The caller may not assume the role. The message does not reveal whether the role exists.
pub fn access_denied_role(principal: impl Display, action: &str, role: impl Display) -> Error {
    denied(principal, action, format_args!("on resource: {role}"))
}

/// A policy explicitly denies access. `policy` names its type, such as `an identity-based policy`.
pub fn access_denied_explicitly(
    principal: impl Display,
    action: &str,
    resource: impl Display,
    policy: &str,
) -> Error {
    denied(
        principal,
        action,
        format_args!("on resource: {resource} with an explicit deny in {policy}"),
    )
}

/// Access to another account's resource is denied, without revealing whether it exists.
pub fn access_denied_cross_account(principal: impl Display, action: &str) -> Error {
    denied(principal, action, format_args!("on this resource {OPAQUE_DENIAL_REASON}"))
}

/// Access to a ciphertext's key is denied, without revealing whether the key exists.
pub fn access_denied_ciphertext(principal: impl Display, action: &str) -> Error {
    denied(
        principal,
        action,
        format_args!("on the resource associated with this ciphertext {OPAQUE_DENIAL_REASON}"),
    )
}

/// Qualifies a denial that assumes that the key of a ciphertext is in the caller's account.
pub fn or_key_is_elsewhere(denial: &Error) -> Error {
    let text = denial.message_or_fallback();
    let text = format!("{text}, or the key of this ciphertext is not in this account and Region");
    Error::new(denial.code(), text)
}

/// The reason given in denials that must not reveal whether the resource exists.
const OPAQUE_DENIAL_REASON: &str = "because the resource does not exist in this Region, no resource-based \
                      policies allow access, or a resource-based policy explicitly denies access";

fn denied(principal: impl Display, action: &str, rest: impl Display) -> Error {
    let text = format!("User: {principal} is not authorized to perform: {action} {rest}");
    Error::new(ErrorCode::AccessDeniedException, text)
}

fn invalid_state(arn: impl Display, state: &str) -> Error {
    Error::new(ErrorCode::KMSInvalidStateException, format!("{arn} {state}"))
}
