//! Converts model types to and from their stored protobuf records.

mod grant;
mod iam;
mod key_use;
mod regions;
mod related_keys;

use std::sync::Arc;

use keystead_types::{
    AccountId, ClusterId, Incarnation, KeyId, KeyManager, KeySpec, KeyState, KeyUsage, MaterialId,
    Origin, UnixMillis,
};
use prost::Message;

use crate::model::{
    AccessKey, Account, Alias, ClockLeap, Cluster, DomainKey, Key, Material, MaterialRotation,
    MaterialState, Pairs, Policy, RotationSchedule, StoredCa, WrappedRootKey,
};
use crate::proto;

pub(crate) use grant::{encode_grant, read_grant};
pub(crate) use iam::{
    encode_group, encode_managed_policy, encode_oidc_provider, encode_role, encode_user,
    read_group, read_managed_policy, read_oidc_provider, read_role, read_user,
};
pub(crate) use regions::{
    encode_identity, encode_outgoing_message, encode_peer, encode_stream, read_identity, read_peer,
    read_stream,
};
pub(crate) use related_keys::{
    read_material_id, read_replica, read_revision, revision_record, shared_replica_record,
};

/// Stored rows that this version does not understand.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableState {
    #[error("corrupt or unknown {0} record in the state")]
    CorruptRecord(&'static str),
    #[error(
        "the data needs cluster version {needed}, and this program supports up to {supported}: \
        start the newer program that wrote it. The data is not damaged"
    )]
    TooNew { needed: u32, supported: u32 },
}

pub(crate) fn encode_cluster(cluster: &Cluster, clock: UnixMillis) -> Vec<u8> {
    proto::ClusterRecord {
        cluster_id: cluster.id.bytes().to_vec(),
        region: cluster.region.to_string(),
        version: cluster.version,
        clock_ms: clock.0,
        sealed_roots: cluster.wrapped_root_keys.iter().cloned().map(Into::into).collect(),
        domain_key_epoch: cluster.domain_key_epoch,
        uses_known_since_ms: cluster.usage_tracked_since.map(|since| since.0),
        losses_known: true,
        incarnation: cluster.incarnation.0,
        used_join_tokens: cluster.used_join_tokens.clone(),
        set_back_ms: cluster.set_back_ms,
        last_drill_ms: cluster.last_drill.map(|time| time.0),
        copy_proofs_since_ms: cluster.copy_proofs_since.0,
        clock_leaps: Vec::from_iter(
            cluster
                .clock_leaps
                .iter()
                .map(|leap| proto::ClockLeapRecord { to_ms: leap.to.0, length_ms: leap.length_ms }),
        ),
    }
    .encode_to_vec()
}

pub(crate) fn read_cluster(record: proto::ClusterRecord) -> Option<Cluster> {
    let read_leap = |leap: &proto::ClockLeapRecord| ClockLeap {
        to: UnixMillis(leap.to_ms),
        length_ms: leap.length_ms,
    };
    Some(Cluster {
        id: read_cluster_id(&record.cluster_id)?,
        region: record.region.parse().ok()?,
        version: record.version,
        wrapped_root_keys: record.sealed_roots.into_iter().map(Into::into).collect(),
        domain_key_epoch: record.domain_key_epoch,
        usage_tracked_since: record.uses_known_since_ms.map(UnixMillis),
        incarnation: Incarnation(record.incarnation),
        used_join_tokens: record.used_join_tokens,
        clock_leaps: record.clock_leaps.iter().map(read_leap).collect(),
        set_back_ms: record.set_back_ms,
        last_drill: record.last_drill_ms.map(UnixMillis),
        copy_proofs_since: UnixMillis(record.copy_proofs_since_ms),
    })
}

pub(crate) fn read_cluster_id(bytes: &[u8]) -> Option<ClusterId> {
    Some(ClusterId::new(bytes.try_into().ok()?))
}

impl From<proto::SealedRootRecord> for WrappedRootKey {
    fn from(record: proto::SealedRootRecord) -> Self {
        let proto::SealedRootRecord { seal_id, check_value, blob, parameters } = record;
        Self { seal_id, parameters, check_value, ciphertext: blob }
    }
}

impl From<WrappedRootKey> for proto::SealedRootRecord {
    fn from(root: WrappedRootKey) -> Self {
        let WrappedRootKey { seal_id, parameters, check_value, ciphertext: blob } = root;
        Self { seal_id, check_value, blob, parameters }
    }
}

pub(crate) fn encode_domain_key(key: &DomainKey) -> Vec<u8> {
    proto::DomainKeyRecord {
        epoch: key.epoch,
        wrapped: key.wrapped.clone(),
        created_ms: key.created.0,
        index: key.added_at_index,
    }
    .encode_to_vec()
}

pub(crate) fn read_domain_key(record: proto::DomainKeyRecord) -> DomainKey {
    DomainKey {
        epoch: record.epoch,
        wrapped: record.wrapped,
        created: UnixMillis(record.created_ms),
        added_at_index: record.index,
    }
}

pub(crate) fn encode_ca(authority: &StoredCa) -> Vec<u8> {
    let next = authority.next.clone().unwrap_or_default();
    proto::AuthorityRecord {
        certificate: authority.certificate.clone(),
        sealed_key: authority.encrypted_key.clone(),
        created_ms: authority.created.0,
        step: authority.ca_rotation_step,
        next_certificate: next.0,
        next_sealed_key: next.1,
        former: authority.previous.clone().unwrap_or_default(),
    }
    .encode_to_vec()
}

pub(crate) fn read_ca(record: proto::AuthorityRecord) -> StoredCa {
    StoredCa {
        certificate: record.certificate,
        encrypted_key: record.sealed_key,
        created: UnixMillis(record.created_ms),
        ca_rotation_step: record.step,
        next: Some((record.next_certificate, record.next_sealed_key))
            .filter(|new| !new.0.is_empty()),
        previous: Some(record.former).filter(|former| !former.is_empty()),
    }
}

pub(crate) fn encode_account(account: &Account) -> Vec<u8> {
    proto::AccountRecord {
        account: account.id.number(),
        created_ms: account.created.0,
        suspended: account.suspended,
        rights_removed_at: account.rights_removed_at,
        sessions_valid_after_ms: account.sessions_valid_after.0,
        ended_until_ms: account.suspension_cutoff.0,
        service: account.service.as_ref().map(ToString::to_string).unwrap_or_default(),
    }
    .encode_to_vec()
}

pub(crate) fn read_account(record: &proto::AccountRecord) -> Option<Account> {
    Some(Account {
        id: AccountId::from_number(record.account)?,
        created: UnixMillis(record.created_ms),
        suspended: record.suspended,
        rights_removed_at: record.rights_removed_at,
        sessions_valid_after: UnixMillis(record.sessions_valid_after_ms),
        suspension_cutoff: UnixMillis(record.ended_until_ms),
        service: match record.service.as_str() {
            "" => None,
            name => Some(name.parse().ok()?),
        },
    })
}

pub(crate) fn encode_access_key(credential: &AccessKey) -> Vec<u8> {
    proto::CredentialRecord {
        access_key_id: credential.id.to_string(),
        account: credential.account.number(),
        sealed_secret: credential.encrypted_secret.clone(),
        created_ms: credential.created.0,
        active: credential.active,
        rights_removed_at: credential.rights_removed_at,
        version: credential.version,
        user_id: credential.user.map(|id| id.to_string()).unwrap_or_default(),
    }
    .encode_to_vec()
}

pub(crate) fn read_access_key(record: proto::CredentialRecord) -> Option<AccessKey> {
    Some(AccessKey {
        id: record.access_key_id.parse().ok()?,
        account: AccountId::from_number(record.account)?,
        user: match record.user_id.as_str() {
            "" => None,
            id => Some(id.parse().ok()?),
        },
        encrypted_secret: record.sealed_secret,
        created: UnixMillis(record.created_ms),
        active: record.active,
        rights_removed_at: record.rights_removed_at,
        version: record.version,
    })
}

pub(crate) fn encode_policy(policy: &Policy) -> Vec<u8> {
    policy_record(policy).encode_to_vec()
}

pub(crate) fn policy_record(policy: &Policy) -> proto::PolicyRecord {
    let (text, principals) = (policy.text.clone(), policy.principal_ids.clone());
    proto::PolicyRecord { text, principals, trust: policy.is_trust_policy() }
}

pub(crate) fn encode_key(key: &Key) -> Vec<u8> {
    key_record(key).encode_to_vec()
}

pub(crate) fn key_record(key: &Key) -> proto::KeyRecord {
    proto::KeyRecord {
        id: key.id.bytes().to_vec(),
        multi_region: key.id.is_multi_region(),
        account: key.account.number(),
        manager: key.manager.code().into(),
        spec: key.spec.code().into(),
        usage: key.usage.code().into(),
        origin: key.origin.code().into(),
        state: key.state.code().into(),
        description: key.description.to_string(),
        created_ms: key.created.0,
        materials: key.materials.iter().map(material_record).collect(),
        current_material: key.current_material,
        policy_id: key.policy.id.to_vec(),
        tags: key.tags.to_map(),
        deletion_ms: key.deletion_at.map(|deletion_at| deletion_at.0),
        pending_window_days: key.pending_window_days,
        stored: key.backing_key.as_deref().cloned(),
        multi_region_configuration: key
            .multi_region
            .as_deref()
            .map(related_keys::multi_region_record),
        rights_removed_at: key.rights_removed_at,
        tags_changed_at: key.tags_changed_at,
        transit: key.transit.as_deref().cloned(),
        rotation: key.rotation.as_deref().map(rotation_record),
    }
}

pub(crate) fn read_key(record: proto::KeyRecord, policy: Arc<Policy>) -> Option<Key> {
    let multi_region = match record.multi_region_configuration {
        Some(related) => Some(Box::new(related_keys::read_multi_region(related)?)),
        None => None,
    };
    Some(Key {
        id: KeyId::new(record.id.try_into().ok()?, record.multi_region),
        account: AccountId::from_number(record.account)?,
        manager: enum_from_code(record.manager, KeyManager::from_code)?,
        spec: enum_from_code(record.spec, KeySpec::from_code)?,
        usage: enum_from_code(record.usage, KeyUsage::from_code)?,
        origin: enum_from_code(record.origin, Origin::from_code)?,
        state: enum_from_code(record.state, KeyState::from_code)?,
        description: record.description.into(),
        created: UnixMillis(record.created_ms),
        materials: record.materials.into_iter().map(read_material).collect::<Option<_>>()?,
        current_material: record.current_material,
        policy,
        tags: Pairs::from(&record.tags),
        deletion_at: record.deletion_ms.map(UnixMillis),
        pending_window_days: record.pending_window_days,
        backing_key: record.stored.map(Box::new),
        multi_region,
        rights_removed_at: record.rights_removed_at,
        tags_changed_at: record.tags_changed_at,
        transit: record.transit.map(Box::new),
        rotation: record.rotation.map(|rotation| Box::new(read_rotation(rotation))),
    })
}

pub(crate) fn rotation_record(rotation: &RotationSchedule) -> proto::RotationRecord {
    proto::RotationRecord { period_days: rotation.period_days, next_ms: rotation.next_at.0 }
}

pub(crate) fn read_rotation(record: proto::RotationRecord) -> RotationSchedule {
    RotationSchedule { period_days: record.period_days, next_at: UnixMillis(record.next_ms) }
}

pub(crate) fn material_record(material: &Material) -> proto::MaterialRecord {
    let state = match material.state {
        MaterialState::Current => proto::MaterialState::Current,
        MaterialState::NonCurrent => proto::MaterialState::NonCurrent,
        MaterialState::PendingRotation => proto::MaterialState::PendingRotation,
        MaterialState::Propagating => proto::MaterialState::Spreading,
    };
    proto::MaterialRecord {
        id: material.id.bytes().to_vec(),
        wrapped: material.wrapped.to_vec(),
        origin: material.origin.code().into(),
        state: state.into(),
        created_ms: material.created.0,
        expires_ms: material.expires.map(|expires| expires.0),
        description: material.description.to_string(),
        rotation: material.rotation.map(|rotation| proto::MaterialRotationRecord {
            at_ms: rotation.at.0,
            on_demand: rotation.on_demand,
        }),
        vault_version: material.vault_version.map_or(0, Into::into),
        is_derived: material.is_derived,
        is_retired: material.is_retired,
    }
}

pub(crate) fn read_material(record: proto::MaterialRecord) -> Option<Material> {
    let state = match proto::MaterialState::try_from(record.state).ok()? {
        proto::MaterialState::Current => MaterialState::Current,
        proto::MaterialState::NonCurrent => MaterialState::NonCurrent,
        proto::MaterialState::PendingRotation => MaterialState::PendingRotation,
        proto::MaterialState::Spreading => MaterialState::Propagating,
        proto::MaterialState::Unspecified => return None,
    };
    Some(Material {
        id: MaterialId::new(record.id.try_into().ok()?),
        wrapped: record.wrapped.into(),
        origin: enum_from_code(record.origin, Origin::from_code)?,
        state,
        created: UnixMillis(record.created_ms),
        expires: record.expires_ms.map(UnixMillis),
        description: record.description.into(),
        rotation: record.rotation.map(|rotation| MaterialRotation {
            at: UnixMillis(rotation.at_ms),
            on_demand: rotation.on_demand,
        }),
        vault_version: record.vault_version.try_into().ok(),
        is_derived: record.is_derived,
        is_retired: record.is_retired,
    })
}

pub(crate) fn encode_alias(alias: &Alias) -> Vec<u8> {
    proto::AliasRecord {
        account: alias.account.number(),
        name: alias.name.to_string(),
        key_id: alias.target.bytes().to_vec(),
        key_multi_region: alias.target.is_multi_region(),
        created_ms: alias.created.0,
        updated_ms: alias.updated.0,
    }
    .encode_to_vec()
}

pub(crate) fn read_alias(record: &proto::AliasRecord) -> Option<Alias> {
    Some(Alias {
        account: AccountId::from_number(record.account)?,
        name: record.name.parse().ok()?,
        target: KeyId::new(record.key_id.as_slice().try_into().ok()?, record.key_multi_region),
        created: UnixMillis(record.created_ms),
        updated: UnixMillis(record.updated_ms),
    })
}

pub(crate) fn enum_from_code<T>(code: u32, member: impl Fn(u16) -> Option<T>) -> Option<T> {
    member(u16::try_from(code).ok()?)
}
