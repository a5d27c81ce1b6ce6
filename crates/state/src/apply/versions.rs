//! Which cluster version commands need.

use keystead_policy::{Document, Kind, NamedPrincipal};

use crate::proto::CreateGrant;
use crate::proto::command::Operation;

/// The greatest version of commands and records that this software understands. Release 0.1.0 has
/// version 8, and 0.2.0 has version 9.
pub const CLUSTER_VERSION: u32 = 10;
/// From this version on policies are read as AWS documents them, also where a command has to be decided
/// by them; its own managed policies and federated users are there; and tags of policies and OIDC
/// providers may differ in case alone.
pub const AS_DOCUMENTED: u32 = 9;
/// From this version on a session that ended because its access key was switched off, or its account
/// suspended, does not live again afterwards.
pub(super) const ENDED_IS_ENDED: u32 = 9;
/// From this version on an operator can fail over from a region that is lost. One that is connected
/// again is asked for what it knows, and meanwhile no key waits.
pub(super) const FAILS_OVER: u32 = 9;
/// From this version on the authority of the members' certificates can be replaced.
const ROTATES_AUTHORITY: u32 = 9;
/// From this version on the state knows when access keys and roles were last used.
const TELLS_WHO_ASKED: u32 = 9;
/// From this version on there are custom key stores.
const HAS_KEY_STORES: u32 = 9;

/// The version that every software understands.
pub const FIRST_VERSION: u32 = 1;

/// The cluster version that a command needs: members of an older one would stop at it, or apply it
/// otherwise. What a release adds to commands is named here, with the version that the release brings.
pub fn least_version(operation: &Operation) -> u32 {
    match operation {
        Operation::RaiseVersion(op) => op.version,
        Operation::FailOver(_) => FAILS_OVER,
        Operation::RotateAuthority(_) | Operation::AdvanceAuthority(_) => ROTATES_AUTHORITY,
        Operation::RecordKeyUses(op) if !op.identities.is_empty() => TELLS_WHO_ASKED,
        Operation::CreateKeyStore(_)
        | Operation::UpdateKeyStore(_)
        | Operation::DeleteKeyStore(_)
        | Operation::SetConnection(_) => HAS_KEY_STORES,
        Operation::CreateKey(op) if op.stored.is_some() => HAS_KEY_STORES,
        Operation::CreateGrant(op) if names_federated_user(op) => AS_DOCUMENTED,
        _ if attaches_aws_policy(operation) => AS_DOCUMENTED,
        _ => match policy(operation) {
            Some((kind, text)) if Document::is_unknown_to_version8(kind, text) => AS_DOCUMENTED,
            _ => FIRST_VERSION,
        },
    }
}

fn names_federated_user(op: &CreateGrant) -> bool {
    let named = op.grant.iter().flat_map(|grant| grant.grantee.iter().chain(&grant.retiring));
    let mut named = named.filter_map(|principal| NamedPrincipal::parse_aws(&principal.name).ok());
    named.any(|principal| principal.is_federated_user())
}

/// Whether an operation gives an entity a managed policy of AWS's own, which it names by ARN.
fn attaches_aws_policy(operation: &Operation) -> bool {
    let named = match operation {
        Operation::AttachPolicy(op) => &op.policy,
        Operation::DetachPolicy(op) => &op.policy,
        Operation::PutPermissionsBoundary(op) => &op.policy,
        Operation::PutRoleBoundary(op) => &op.policy,
        Operation::CreateUser(op) => &op.boundary,
        Operation::CreateRole(op) => &op.boundary,
        _ => return false,
    };
    named.starts_with("arn:")
}

/// The policy that an operation stores.
fn policy(operation: &Operation) -> Option<(Kind, &str)> {
    let (kind, text) = match operation {
        Operation::CreateKey(op) if op.policy_given => (Kind::Key, &op.policy),
        Operation::PutKeyPolicy(op) => (Kind::Key, &op.policy),
        Operation::ReplicateKey(op) => (Kind::Key, &op.policy),
        Operation::CreateRole(op) => (Kind::Trust, &op.trust_policy),
        Operation::UpdateAssumeRolePolicy(op) => (Kind::Trust, &op.trust_policy),
        Operation::PutInlinePolicy(op) => (Kind::Identity, &op.document),
        Operation::CreateManagedPolicy(op) => (Kind::Identity, &op.document),
        Operation::CreatePolicyVersion(op) => (Kind::Identity, &op.document),
        _ => return None,
    };
    Some((kind, text))
}
