//! Commands for the cluster itself, its certificate authority and its accounts.

use keystead_types::{AccessKeyId, AccountId, Incarnation, ServiceName, UnixMillis};

use super::{OpResult, done, renewal, trails};
use crate::cluster_versions::{COPY_PROOFS_VERSION, FIRST_VERSION, TRAILS_VERSION};
use crate::model::{AccessKey, Account, ClockLeaps, Cluster, StoredCa};
use crate::proto::{self, Reason};
use crate::records;
use crate::transition::Transition;

/// Creates the cluster's first state. The cluster starts at the command's `version`, not at this
/// binary's, so that members with different releases compute the same state.
pub(super) fn initialise(
    next: &mut Transition<'_>,
    version: u32,
    op: &proto::Initialise,
) -> OpResult {
    if next.view.is_initialised() {
        return Err(Reason::AlreadyInitialised.into());
    }
    let domain_key = op.domain_key.clone().map(records::read_domain_key);
    let domain_key = domain_key.ok_or(Reason::Malformed)?;
    let cluster = Cluster {
        id: records::read_cluster_id(&op.cluster_id).ok_or(Reason::Malformed)?,
        region: op.region.parse().map_err(|_| Reason::Malformed)?,
        version: version.max(FIRST_VERSION),
        wrapped_root_keys: op.sealed_roots.iter().cloned().map(Into::into).collect(),
        domain_key_epoch: domain_key.epoch,
        usage_tracked_since: None,
        incarnation: Incarnation::FIRST,
        used_join_tokens: Vec::new(),
        clock_leaps: ClockLeaps::default(),
        set_back_ms: 0,
        last_drill: None,
        copy_proofs_since: UnixMillis(0),
    };
    next.put_cluster(cluster);
    next.put_domain_key(domain_key);
    Ok(done())
}

/// Raises the cluster version to `op.version`. Does nothing if it is already that high.
pub(super) fn raise_version(
    next: &mut Transition<'_>,
    version: u32,
    op: &proto::RaiseVersion,
) -> OpResult {
    // `version` is the version of the command. Members are not known to support a higher one.
    if op.version > version {
        return Err(Reason::Malformed.into());
    }
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?;
    if op.version > cluster.version {
        let begins_trails = cluster.version < TRAILS_VERSION && op.version >= TRAILS_VERSION;
        let begins_proofs =
            cluster.version < COPY_PROOFS_VERSION && op.version >= COPY_PROOFS_VERSION;
        let copy_proofs_since =
            if begins_proofs { next.view.clock } else { cluster.copy_proofs_since };
        let cluster = Cluster { version: op.version, copy_proofs_since, ..cluster.clone() };
        next.put_cluster(cluster);
        if begins_trails {
            trails::begin(next);
        }
    }
    Ok(done())
}

pub(super) fn create_ca(next: &mut Transition<'_>, op: &proto::CreateAuthority) -> OpResult {
    if next.view.ca().is_some() {
        return Err(Reason::AuthorityExists.into());
    }
    let (certificate, sealed_key) = (op.certificate.clone(), op.sealed_key.clone());
    let created = next.view.clock;
    let (step, next_one, previous) = (0, None, None);
    next.put_ca(StoredCa {
        certificate,
        encrypted_key: sealed_key,
        created,
        ca_rotation_step: step,
        next: next_one,
        previous,
    });
    Ok(done())
}

/// Starts a rotation of the certificate authority (CA). Does nothing if one is in progress.
pub(super) fn start_ca_rotation(
    next: &mut Transition<'_>,
    op: &proto::RotateAuthority,
) -> OpResult {
    let authority = next.view.ca().ok_or(Reason::NotInitialised)?;
    if op.certificate.is_empty() || op.sealed_key.is_empty() {
        return Err(Reason::Malformed.into());
    }
    if !authority.is_rotating() {
        let new = Some((op.certificate.clone(), op.sealed_key.clone()));
        let step = authority.ca_rotation_step + 1;
        next.put_ca(StoredCa { ca_rotation_step: step, next: new, ..authority.clone() });
    }
    renewal::retire_operator_issuer(next);
    Ok(done())
}

/// Takes the next step of the CA rotation: switches to the new CA, or stops trusting the old one.
/// Does nothing if `op.step` is outdated, which means that another leader has taken this step.
pub(super) fn advance_ca_rotation(
    next: &mut Transition<'_>,
    op: &proto::AdvanceAuthority,
) -> OpResult {
    let authority = next.view.ca().ok_or(Reason::NotInitialised)?;
    if authority.ca_rotation_step != op.step || !authority.is_rotating() {
        return Ok(done());
    }
    let step = authority.ca_rotation_step + 1;
    let advanced = match authority.next.clone() {
        Some((certificate, sealed_key)) => {
            let (created, previous) = (next.view.clock, Some(authority.certificate.clone()));
            StoredCa {
                certificate,
                encrypted_key: sealed_key,
                created,
                ca_rotation_step: step,
                next: None,
                previous,
            }
        }
        None => StoredCa { ca_rotation_step: step, previous: None, ..authority.clone() },
    };
    next.put_ca(advanced);
    Ok(done())
}

pub(super) fn create_account(next: &mut Transition<'_>, op: &proto::CreateAccount) -> OpResult {
    let id = AccountId::from_number(op.account).ok_or(Reason::Malformed)?;
    let access_key: AccessKeyId = op.access_key_id.parse().map_err(|_| Reason::Malformed)?;
    if next.view.account(id).is_some() {
        return Err(Reason::AccountExists.into());
    }
    if next.view.access_key(&access_key).is_some() {
        return Err(Reason::AccessKeyExists.into());
    }
    let service: Option<ServiceName> = match op.service.as_str() {
        "" => None,
        name => Some(name.parse().map_err(|_| Reason::Malformed)?),
    };
    if let Some(name) = &service
        && next.view.service_account(name).is_some()
    {
        return Err(Reason::ServiceExists.into());
    }
    let (created, index) = (next.view.clock, next.index());
    next.put_account(Account {
        id,
        created,
        suspended: false,
        rights_removed_at: 0,
        sessions_valid_after: UnixMillis(0),
        suspension_cutoff: UnixMillis(0),
        service,
    });
    next.put_access_key(AccessKey {
        id: access_key,
        account: id,
        user: None,
        encrypted_secret: op.sealed_secret.clone(),
        created,
        active: true,
        rights_removed_at: 0,
        version: index,
    });
    Ok(done())
}

pub(super) fn record_drill(next: &mut Transition<'_>) -> OpResult {
    let cluster = next.view.cluster.as_deref().ok_or(Reason::NotInitialised)?;
    next.put_cluster(Cluster { last_drill: Some(next.view.clock), ..cluster.clone() });
    Ok(done())
}
