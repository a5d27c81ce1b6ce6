//! A message for each reason to reject a command. The APIs prefer AWS's message, if there is one.

use std::fmt::{self, Display, Formatter};

use crate::proto::Reason;

impl Display for Reason {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(message(*self))
    }
}

#[allow(clippy::too_many_lines, reason = "one line for each")]
fn message(reason: Reason) -> &'static str {
    match reason {
        Reason::Unspecified => "the command was refused",
        Reason::AlreadyInitialised => "the cluster is initialised already",
        Reason::NotInitialised => "the cluster is not initialised yet",
        Reason::AccountExists => "the account exists already",
        Reason::AccountNotFound => "there is no such account",
        Reason::AccessKeyExists => "the access key exists already",
        Reason::KeyExists => "the key exists already",
        Reason::KeyNotFound => "there is no such key",
        Reason::KeyPendingDeletion => "the key is pending deletion",
        Reason::KeyNotPendingDeletion => "the key is not pending deletion",
        Reason::KeyPendingImport => "the key is pending import",
        Reason::AliasExists => "the alias exists already",
        Reason::AliasNotFound => "there is no such alias",
        Reason::AliasLimit => "the key has as many aliases as it may have",
        Reason::AliasTargetMismatch => "the alias cannot move to a key of another type or usage",
        Reason::TagLimit => "the key has as many tags as it may have",
        Reason::Malformed => "the command is malformed",
        Reason::AuthorityExists => "the cluster has a certificate authority already",
        Reason::PolicyMalformed => "the policy is malformed",
        Reason::PolicyPrincipal => "the policy names a principal that does not exist",
        Reason::PolicyLockout => "the caller could not change the policy again",
        Reason::GrantLimit => "the key has as many grants as it may have",
        Reason::GrantNotFound => "there is no such grant",
        Reason::GrantPrincipal => "the grant names a principal that does not exist",
        Reason::KeyLimit => "the account has as many keys as it may have",
        Reason::KeyDisabled => "the key is disabled",
        Reason::RotationLimit => "the key was rotated on demand as often as it may be",
        Reason::RotationNear => "the key is about to be rotated automatically",
        Reason::NoPendingMaterial => "no imported key material waits for a rotation",
        Reason::MaterialMismatch => "the key material is not the one that the key needs",
        Reason::MaterialPendingRotation => "other key material waits for a rotation",
        Reason::MaterialNotFound => "there is no such key material",
        Reason::MaterialExpired => "the key material has expired",
        Reason::ImportTokenExpired => "the import token has expired",
        Reason::KeyNotImported => "the key material was not imported",
        Reason::RoleExists => "the role exists already",
        Reason::RoleNotFound => "there is no such role",
        Reason::RoleLimit => "the account has as many roles as it may have",
        Reason::OidcProviderExists => "the OIDC provider exists already",
        Reason::OidcProviderNotFound => "there is no such OIDC provider",
        Reason::OidcProviderLimit => "the account has as many OIDC providers as it may have",
        Reason::ClientIdLimit => "the OIDC provider has as many client ids as it may have",
        Reason::UserExists => "the user exists already",
        Reason::UserNotFound => "there is no such user",
        Reason::UserLimit => "the account has as many users as it may have",
        Reason::UserHasAccessKeys => "the user has access keys",
        Reason::UserInGroups => "the user is in groups",
        Reason::GroupExists => "the group exists already",
        Reason::GroupNotFound => "there is no such group",
        Reason::GroupLimit => "the account has as many groups as it may have",
        Reason::GroupHasMembers => "the group has members",
        Reason::GroupsPerUserLimit => "the user is in as many groups as it may be",
        Reason::ManagedPolicyExists => "the managed policy exists already",
        Reason::ManagedPolicyNotFound => "there is no such managed policy",
        Reason::ManagedPolicyLimit => "the account has as many managed policies as it may have",
        Reason::ManagedPolicyInUse => "the managed policy is attached",
        Reason::ManagedPolicyHasVersions => "the managed policy has several versions",
        Reason::PolicyVersionNotFound => "there is no such policy version",
        Reason::PolicyVersionLimit => "the managed policy has as many versions as it may have",
        Reason::PolicyVersionIsDefault => "the policy version is the default",
        Reason::HasInlinePolicies => "there are inline policies left",
        Reason::HasAttachedPolicies => "there are attached policies left",
        Reason::InlinePolicyNotFound => "there is no such inline policy",
        Reason::InlinePoliciesTooLong => "the inline policies are too long",
        Reason::PolicyNotAttached => "the managed policy is not attached",
        Reason::AttachmentLimit => "as many managed policies are attached as may be",
        Reason::EntityTagLimit => "there are more tags than there may be",
        Reason::DuplicateTagKeys => "a tag key is given twice",
        Reason::AccessKeyNotFound => "there is no such access key",
        Reason::AccessKeyLimit => "the user has as many access keys as it may have",
        Reason::UniqueIdExists => "the unique id is taken",
        Reason::AlreadyForwarded => "the request was forwarded already, or is too old to tell",
        Reason::ForwardedLimit => "too many requests are forwarded at once",
        Reason::KeyAwsManaged => "the key is AWS managed",
        Reason::AliasReserved => "the alias is reserved for an AWS managed key",
        Reason::ServiceExists => "the service belongs to another account",
        Reason::RegionIdentityExists => "the region has an identity already",
        Reason::RegionPeerExists => "another region with this name is connected already",
        Reason::RegionPeerNotFound => "there is no such region among the connected ones",
        Reason::MessagesMissing => "earlier messages of the other region are missing",
        Reason::KeyNotPrimary => "the key is not the primary key",
        Reason::ReplicaExists => "the region has a replica of the key already",
        Reason::ReplicaNotFound => "there is no such replica key",
        Reason::KeyCreating => "the key is being created",
        Reason::KeyUpdating => "the key is being updated",
        Reason::MaterialSpreading => "the last rotation has not reached every replica key yet",
        Reason::PrimaryMoving => "a primary key is moving to that region",
        Reason::RelativesUnknown => {
            "this region does not know yet what related keys have changed since it was restored"
        }
        Reason::KeyStoreLimit => "the account has as many custom key stores as it may have",
        Reason::KeyStoreNameInUse => "another custom key store has this name",
        Reason::KeyStoreHasKeys => "the custom key store has keys",
        Reason::HsmInUse => "another custom key store uses the HSM",
        Reason::ProxyUriInUse => "another custom key store uses the endpoint and path",
        Reason::ProxyEndpointInUse => "another custom key store uses the endpoint",
        Reason::VpcServiceInUse => "another custom key store uses the VPC endpoint service",
        Reason::ExternalKeyInUse => "another key uses the external key",
        Reason::SealNotFound => "there is no such seal; see `keystead seal status`",
        Reason::LastSeal => "the last seal stays: add another one first",
        Reason::DomainKeyExists => "the domain key has changed just now; try again",
        Reason::RootChanged => "the root key or its seals have changed just now; try again",
        Reason::JoinTokenUsed => "the join token was used already",
        Reason::JoinTokenExpired => "the join token has expired",
        Reason::NotApproved => {
            "dual control is on, and the holders of shares have not approved this change or token"
        }
        Reason::SharesNeeded => "dual control needs a seal in shares",
        Reason::RequestNotFound => "there is no such request; it may be used, cancelled or expired",
        Reason::RequestLimit => {
            "too many requests wait for approval; `keystead dual-control cancel` removes one"
        }
        Reason::RequestTooLong => {
            "the request has over 32 KiB of text for the holders of shares; change less at a time"
        }
        Reason::AuthorityRotating => "the members' CA is being replaced; wait until that has ended",
        Reason::TokenNotFound => "the token has expired, or was revoked",
        Reason::TokenLimit => {
            "there are too many tokens; revoke those that are no longer needed, or use a shorter ttl"
        }
        Reason::TokenDepth => "a token cannot have more than 9 tokens above it",
        Reason::MountLimit => "an account cannot declare more than 1,000 mounts",
        Reason::MountHasKeys => "the mount has keys; delete them, or remove their aliases, first",
        Reason::StoredKeyExists => "another stored key has this identifier, or had it",
        Reason::StoredKeyNameTaken => "another stored key has this name",
        Reason::StoredKeyLimit => {
            "a KMS key has room for 1,000,000 stored keys and 1 GiB, and an account for twice that"
        }
        Reason::StoredKeyTooLarge => {
            "a stored key cannot have more than 64 KiB with its attributes"
        }
        Reason::StoredKeyMultiRegion => {
            "a multi-Region key cannot have stored keys, because other Regions would not get them"
        }
        Reason::KmipClientExists => "the certificate is enrolled already",
        Reason::KmipClientNotFound => "the certificate is not enrolled",
        Reason::KmipClientLimit => "an account cannot enrol more than 5,000 certificates",
        Reason::RenewalRefused => {
            "renewal is not on, its issuer was just replaced, the operator is excluded, or the \
             certificate has expired by the cluster's time"
        }
        Reason::CredentialRevoked => "the credential was revoked for good; make a new one",
        Reason::RevocationLimit => {
            "you have used up your share of the account's 100,000 such revocations; an operator can \
             still revoke this"
        }
        Reason::PersonNotRevoked => "this person is not revoked",
        Reason::OperatorNotExcluded => "this operator is not excluded",
        Reason::ExclusionLimit => "1,000 operators are excluded; readmit some, or replace their CA",
    }
}
