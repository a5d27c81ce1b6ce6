//! Proposes commands to the Raft log, and converts their rejections to API errors.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use keystead_api::{Error, ErrorCode, messages};
use keystead_auth::author::{Author, StateChange};
use keystead_auth::pipeline::Failure;
use keystead_state_machine::limits::KEY_STORES_PER_ACCOUNT;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{Command, Flag, View};
use keystead_types::{AliasArn, KeyState, Origin};

use crate::call::Call;

/// Proposes a mutation on behalf of a call and waits until it is applied.
///
/// # Errors
/// [`Failure::Stale`] if the call must be authorised again, or the API error for a rejection.
pub async fn submit(
    call: &Call<'_>,
    operation: impl Into<StateChange>,
) -> Result<outcome::Result, Failure> {
    match submit_allowing_rejection(call, operation).await? {
        outcome::Result::Rejected(rejected) => Err(rejection_error(call, rejected.reason()).into()),
        result => Ok(result),
    }
}

/// Like [`submit`], but returns a rejection as `Ok`, so that the caller can choose the API error.
pub async fn submit_allowing_rejection(
    call: &Call<'_>,
    operation: impl Into<StateChange>,
) -> Result<outcome::Result, Failure> {
    submit_command(call, command(call, operation.into())?).await
}

pub fn command(call: &Call<'_>, operation: StateChange) -> Result<Command, Error> {
    let author = Author { caller: &call.caller, view: &call.view };
    let mut command = author.command(call.idempotency_key()?, operation);
    call.region.settings.quotas.resources.add_to_command(&mut command);
    Ok(command)
}

/// Like [`submit_allowing_rejection`], for the result of [`command`].
pub async fn submit_command(call: &Call<'_>, command: Command) -> Result<outcome::Result, Failure> {
    if let Some(rehearsed) = call.rehearsed {
        let (view, result) = apply_to_copy(&call.view, command).ok_or_else(messages::internal)?;
        rehearsed.get_or_init(|| view);
        return Ok(result);
    }
    let _step = call.request.trace.child_span("commit");
    // A retry of a change that was made must not be told that nothing changed.
    let is_repeated =
        || command.request_id[..].try_into().is_ok_and(|id| call.view.first_result(id).is_some());
    if command.operation.as_ref().is_some_and(|operation| operation.has(Flag::AddsMaterial))
        && !is_repeated()
    {
        call.region.admit_new_material().await?;
    }
    let _turn = match &command.operation {
        Some(operation) if operation.has(Flag::Urgent) => None,
        _ => call.region.throttle.changes.wait_for_turn(call.account()).await,
    };
    let applied = call.region.propose_recorded(command, call.record.as_deref()).await?;
    call.record_log_index(applied.index);
    match applied.outcome.result {
        Some(outcome::Result::Stale(_)) => Err(Failure::Stale),
        Some(result) => Ok(result),
        None => Err(messages::internal().into()),
    }
}

fn apply_to_copy(view: &View, mut command: Command) -> Option<(Arc<View>, outcome::Result)> {
    // The calls of a rehearsal share one request, but none is a retry of another.
    command.request_id.clear();
    let mut copy = view.clone();
    let applied =
        keystead_state_machine::apply(&mut copy, view.applied_index() + 1, &command).ok()?;
    Some((Arc::new(copy), applied.outcome.result?))
}

/// Waits until a strict archive has the key material of this call, or of its first attempt.
pub async fn wait_for_archive(call: &Call<'_>) -> Result<(), Error> {
    call.region.wait_for_archive(call.log_index.load(Ordering::Relaxed)).await
}

/// Like [`submit`], but discards the outcome.
pub async fn submit_ignoring_outcome(
    call: &Call<'_>,
    operation: impl Into<StateChange>,
) -> Result<(), Failure> {
    submit(call, operation).await.map(|_| ())
}

pub fn rejection_error(call: &Call<'_>, reason: proto::Reason) -> Error {
    use proto::Reason;
    let key = || call.last_target_key().map(|key| call.key_arn(key));
    let about_key = |error: fn(&keystead_types::KeyArn) -> Error| {
        key().map_or_else(messages::internal, |arn| error(&arn))
    };
    let quotas = call.region.settings.quotas.resources;
    let about_alias = |error: fn(&AliasArn) -> Error| {
        call.alias_arn().map_or_else(messages::internal, |arn| error(&arn))
    };
    let conflict = |code| Error::new(code, format!("The request was rejected because {reason}."));
    match reason {
        Reason::KeyNotFound => about_key(|arn| messages::key_not_found(arn)),
        Reason::KeyPendingDeletion => about_key(match call.last_target_key().map(|key| key.state) {
            Some(KeyState::PendingReplicaDeletion) => |arn| messages::pending_replica_deletion(arn),
            _ => |arn| messages::pending_deletion(arn),
        }),
        Reason::KeyNotPendingDeletion => about_key(|arn| messages::not_pending_deletion(arn)),
        Reason::KeyPendingImport => about_key(|arn| messages::pending_import(arn)),
        Reason::AliasExists => about_alias(|arn| messages::alias_exists(arn)),
        Reason::AliasNotFound => about_alias(|arn| messages::alias_not_found(arn)),
        Reason::AliasLimit => limit_exceeded("A key", quotas.aliases_per_key, "aliases"),
        Reason::AliasTargetMismatch => {
            let text = "The current and new KMS keys must be the same type (both symmetric, both \
                        asymmetric or both HMAC) and have the same key usage.";
            Error::new(ErrorCode::ValidationException, text)
        }
        Reason::PolicyMalformed => messages::malformed_policy("it is no key policy"),
        Reason::PolicyPrincipal => messages::invalid_policy_principal(),
        Reason::PolicyLockout => messages::policy_lockout(),
        Reason::GrantLimit => limit_exceeded("A key", quotas.grants_per_key, "grants"),
        Reason::GrantNotFound => call
            .grant(0)
            .map_or_else(|error| error, |(grant, _)| messages::grant_not_found(grant.id)),
        Reason::GrantPrincipal => {
            let text = "A principal that the grant names does not exist.";
            Error::new(ErrorCode::InvalidArnException, text)
        }
        Reason::KeyLimit => limit_exceeded("An account", quotas.keys_per_account, "keys"),
        Reason::TagLimit => messages::too_many_tags(),
        Reason::KeyDisabled => about_key(|arn| messages::key_disabled(arn)),
        Reason::RotationLimit => about_key(|arn| messages::rotation_limit_reached(arn)),
        Reason::RotationNear => about_key(|arn| messages::rotation_imminent(arn)),
        Reason::NoPendingMaterial => about_key(|arn| messages::no_pending_material(arn)),
        Reason::MaterialMismatch => messages::incorrect_key_material(),
        Reason::MaterialExpired => messages::valid_to_out_of_range(),
        Reason::ImportTokenExpired => Error::without_message(ErrorCode::ExpiredImportTokenException),
        Reason::KeyNotImported if call.keys().any(|key| key.origin == Origin::External) => {
            let text = "The key material came from Vault, so it cannot be deleted or imported again. \
                        Disable the key, or schedule its deletion.";
            Error::new(ErrorCode::UnsupportedOperationException, text)
        }
        Reason::KeyNotImported => {
            about_key(|arn| messages::origin_not_valid(arn, Origin::AwsKms))
        }
        Reason::KeyAwsManaged => key().map_or_else(messages::internal, |arn| {
            messages::access_denied(&call.caller.principal, &call.action(), arn, "identity-based policy")
        }),
        Reason::AliasReserved => messages::alias_reserved(),
        Reason::KeyNotPrimary => about_key(|arn| messages::not_primary(arn)),
        Reason::ReplicaExists => messages::replica_exists(),
        Reason::ReplicaNotFound => about_key(|arn| messages::replica_not_found(arn.id)),
        Reason::RegionPeerNotFound => messages::region_not_connected(),
        Reason::KeyCreating => about_key(|arn| messages::key_creating(arn)),
        Reason::KeyUpdating => about_key(|arn| messages::key_updating(arn)),
        Reason::MaterialSpreading => about_key(|arn| messages::material_not_replicated(arn)),
        Reason::RelativesUnknown => about_key(|arn| messages::related_keys_not_synced(arn)),
        Reason::KeyStoreLimit => {
            limit_exceeded("An account", KEY_STORES_PER_ACCOUNT, "custom key stores")
        }
        Reason::KeyStoreNameInUse => conflict(ErrorCode::CustomKeyStoreNameInUseException),
        Reason::KeyStoreHasKeys => conflict(ErrorCode::CustomKeyStoreHasCMKsException),
        Reason::HsmInUse => conflict(ErrorCode::CloudHsmClusterInUseException),
        Reason::ProxyUriInUse => conflict(ErrorCode::XksProxyUriInUseException),
        Reason::ProxyEndpointInUse => conflict(ErrorCode::XksProxyUriEndpointInUseException),
        Reason::VpcServiceInUse => conflict(ErrorCode::XksProxyVpcEndpointServiceInUseException),
        Reason::ExternalKeyInUse => conflict(ErrorCode::XksKeyAlreadyInUseException),
        Reason::Unspecified
        | Reason::AlreadyInitialised
        | Reason::NotInitialised
        | Reason::AccountExists
        | Reason::ServiceExists
        | Reason::AccountNotFound
        | Reason::AccessKeyExists
        | Reason::KeyExists
        | Reason::AuthorityExists
        // Operations that expect the next two reasons handle them before calling this function.
        | Reason::MaterialPendingRotation
        | Reason::MaterialNotFound
        | Reason::Malformed => messages::internal(),
        // No KMS operation can get these reasons.
        Reason::SealNotFound
        | Reason::LastSeal
        | Reason::DomainKeyExists
        | Reason::RootChanged
        | Reason::JoinTokenUsed
        | Reason::JoinTokenExpired
        | Reason::NotApproved
        | Reason::SharesNeeded
        | Reason::RequestNotFound
        | Reason::RequestLimit
        | Reason::RequestTooLong
        | Reason::OperatorNotExcluded
        | Reason::ExclusionLimit
| Reason::CredentialRevoked | Reason::RevocationLimit | Reason::PersonNotRevoked
        | Reason::RenewalRefused
        | Reason::AuthorityRotating
        | Reason::RegionIdentityExists
        | Reason::RegionPeerExists
        | Reason::MessagesMissing
        | Reason::PrimaryMoving
        | Reason::RoleExists
        | Reason::RoleNotFound
        | Reason::RoleLimit
        | Reason::UserExists
        | Reason::UserNotFound
        | Reason::UserLimit
        | Reason::UserHasAccessKeys
        | Reason::UserInGroups
        | Reason::GroupExists
        | Reason::GroupNotFound
        | Reason::GroupLimit
        | Reason::GroupHasMembers
        | Reason::GroupsPerUserLimit
        | Reason::ManagedPolicyExists
        | Reason::ManagedPolicyNotFound
        | Reason::ManagedPolicyLimit
        | Reason::ManagedPolicyInUse
        | Reason::ManagedPolicyHasVersions
        | Reason::PolicyVersionNotFound
        | Reason::PolicyVersionLimit
        | Reason::PolicyVersionIsDefault
        | Reason::HasInlinePolicies
        | Reason::HasAttachedPolicies
        | Reason::InlinePolicyNotFound
        | Reason::InlinePoliciesTooLong
        | Reason::PolicyNotAttached
        | Reason::AttachmentLimit
        | Reason::EntityTagLimit
        | Reason::DuplicateTagKeys
        | Reason::AccessKeyNotFound
        | Reason::AccessKeyLimit
        | Reason::OidcProviderExists
        | Reason::OidcProviderNotFound
        | Reason::AlreadyForwarded
        | Reason::ForwardedLimit
        | Reason::TokenNotFound
        | Reason::TokenLimit
        | Reason::TokenDepth
        | Reason::MountLimit
        | Reason::MountHasKeys
        | Reason::StoredKeyExists
        | Reason::StoredKeyNameTaken
        | Reason::StoredKeyLimit
        | Reason::StoredKeyTooLarge
        | Reason::StoredKeyMultiRegion
        | Reason::KmipClientExists
        | Reason::KmipClientNotFound
        | Reason::KmipClientLimit
        | Reason::OidcProviderLimit
        | Reason::ClientIdLimit
        | Reason::UniqueIdExists => messages::internal(),
    }
}

fn limit_exceeded(who: &str, quota: usize, what: &str) -> Error {
    let text = format!("{who} cannot have more than {quota} {what}.");
    Error::new(ErrorCode::LimitExceededException, text)
}
