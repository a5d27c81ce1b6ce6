//! The cluster version that each command requires.

use keystead_crypto::seal::passphrase;
use keystead_policy::{Document, Kind, NamedPrincipal};
use keystead_types::KeySpec;

use crate::cluster_versions::*;
use crate::model::aws_policies::{SECURITY_AUDIT, SECURITY_AUDIT_VERSION};
use crate::proto::change_renewal::Change;
use crate::proto::command::Operation;
use crate::proto::{ChangeRenewal, CreateGrant, KeyRecord, SealedRootRecord, UsageRecord};

/// Returns the cluster version that a command requires. A member with an older release would halt
/// at the command or apply it differently. Every new field of a released command needs a case here.
pub fn required_version(operation: &Operation) -> u32 {
    match operation {
        Operation::RaiseVersion(op) => op.version,
        Operation::SalvageKey(op) if !op.renamed.is_empty() || !op.name_counts.is_empty() => {
            SALVAGED_NAMES_VERSION
        }
        Operation::SalvageKey(op) if !op.stored_keys.is_empty() => STORED_KEYS_VERSION,
        Operation::CountUsage(op) if op.counts.iter().any(names_person) => PEOPLE_VERSION,
        Operation::RecordKeyUses(op) if op.identities.iter().any(|used| used.sign_in.is_some()) => {
            PEOPLE_VERSION
        }
        Operation::RevokeCredentials(op) if !op.kept.is_empty() => SPARING_VERSION,
        _ if has_transit_fields(operation) => TRANSIT_VERSION,
        Operation::SalvageKey(op) if op.key.iter().any(has_retired_material) => {
            RETIRED_MATERIAL_VERSION
        }
        Operation::AnchorAudit(op) if op.trail.is_some() => TRAILS_VERSION,
        Operation::RevokeSessions(op) if op.chained => TRAILS_VERSION,
        Operation::CreateKey(op) if !op.alias.is_empty() => NAMED_KEYS_VERSION,
        Operation::RecordMachine(op)
            if op.machine.iter().any(|machine| machine.region_port != 0) =>
        {
            PEER_ENDPOINTS_VERSION
        }
        Operation::ChangeRenewal(ChangeRenewal {
            change: Some(Change::RecordNodeCertificate(_) | Change::DropNodeIssuers(_)),
        }) => LOCAL_ISSUERS_VERSION,
        Operation::RecordKeyUses(op)
            if op.identities.iter().any(|used| used.certificate.is_some()) =>
        {
            CREDENTIALS_VERSION
        }
        Operation::RecordKeyUses(op) if !op.identities.is_empty() => IAM_LAST_USED_VERSION,
        Operation::TagKey(op) if op.ignores_tags => CONCURRENT_TAGS_VERSION,
        Operation::UntagKey(op) if op.ignores_tags => CONCURRENT_TAGS_VERSION,
        Operation::ChangeSeals(op) if op.add.iter().any(uses_pbkdf2) => PBKDF2_VERSION,
        Operation::RotateRoot(op) if op.sealed_roots.iter().any(uses_pbkdf2) => PBKDF2_VERSION,
        Operation::CreateKey(op) if op.stored.is_some() => KEY_STORES_VERSION,
        Operation::CreateGrant(op) if names_federated_user(op) => AWS_POLICY_RULES_VERSION,
        _ if named_aws_managed_policy(operation).is_some_and(is_security_audit) => {
            SECURITY_AUDIT_VERSION
        }
        _ => match stored_policy(operation) {
            Some((kind, text)) if Document::is_rejected_by_version9(kind, text) => {
                IAM_CONDITIONS_VERSION
            }
            _ if named_aws_managed_policy(operation).is_some() => AWS_POLICY_RULES_VERSION,
            Some((kind, text)) if Document::is_rejected_by_version8(kind, text) => {
                AWS_POLICY_RULES_VERSION
            }
            _ => operation.properties().first_version,
        },
    }
}

fn has_transit_fields(operation: &Operation) -> bool {
    match operation {
        Operation::CreateKey(op) => op.traits.is_some() || op.rotation_days > 0,
        Operation::AddVaultVersions(op) => op.traits.is_some(),
        Operation::EnableKeyRotation(op) => op.has_transit_limits,
        Operation::RotateKey(op) => op.has_transit_limits,
        Operation::SalvageKey(op) => op.key.iter().any(|key| {
            let is_symmetric = key.spec == u32::from(KeySpec::SymmetricDefault.code());
            key.transit.is_some() || (key.materials.len() > 1 && !is_symmetric)
        }),
        Operation::CountUsage(op) => {
            op.counts.iter().flat_map(|one| &one.caller).any(|one| !one.material.is_empty())
        }
        _ => false,
    }
}

fn names_person(count: &UsageRecord) -> bool {
    count.caller.as_ref().is_some_and(|caller| !caller.person_issuer.is_empty())
}

fn has_retired_material(key: &KeyRecord) -> bool {
    key.materials.iter().any(|material| material.is_retired)
}

fn uses_pbkdf2(root: &SealedRootRecord) -> bool {
    passphrase::uses_pbkdf2(&root.seal_id, &root.parameters)
}

fn names_federated_user(op: &CreateGrant) -> bool {
    let named = op.grant.iter().flat_map(|grant| grant.grantee.iter().chain(&grant.retiring));
    let mut named = named.filter_map(|principal| NamedPrincipal::parse_aws(&principal.name).ok());
    named.any(|principal| principal.is_federated_user())
}

fn is_security_audit(arn: &str) -> bool {
    arn.rsplit('/').next().is_some_and(|name| name.eq_ignore_ascii_case(SECURITY_AUDIT))
}

/// Returns the AWS managed policy that an operation refers to. Only these are named by ARN.
fn named_aws_managed_policy(operation: &Operation) -> Option<&str> {
    let named = match operation {
        Operation::AttachPolicy(op) => &op.policy,
        Operation::DetachPolicy(op) => &op.policy,
        Operation::PutPermissionsBoundary(op) => &op.policy,
        Operation::PutRoleBoundary(op) => &op.policy,
        Operation::CreateUser(op) => &op.boundary,
        Operation::CreateRole(op) => &op.boundary,
        _ => return None,
    };
    named.starts_with("arn:").then_some(named)
}

/// Returns the policy that an operation stores, if any.
fn stored_policy(operation: &Operation) -> Option<(Kind, &str)> {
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
