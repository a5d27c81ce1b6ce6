//! Replaces a CA whose key may be compromised, while the cluster keeps serving.
//!
//! ```text
//! 1: all members trust the old and the new CA ─► 2: the new CA signs ─► 3: the old CA is dropped
//! ```
//!
//! Each step starts only after every member has completed the previous one, because a member that
//! missed a step could not connect to the others again.

use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command};

use super::ca::{CaError, ClusterCa};
use super::identity::{IdentityFileError, ensure_ca};

/// Starts a CA rotation, unless one is in progress.
pub async fn start_ca_rotation(region: &RegionServer) -> Result<(), IdentityFileError> {
    let operation = command::Operation::RotateAuthority(generate_next_ca(region).await?);
    let started = region.propose_system_checked(operation).await;
    started.map_err(|error| IdentityFileError::StoreCa(Box::new(error)))
}

pub async fn generate_next_ca(
    region: &RegionServer,
) -> Result<proto::RotateAuthority, IdentityFileError> {
    ensure_ca(region).await?;
    let new = ClusterCa::generate(region.node().status().cluster_identity)?;
    let sealed_key = super::ca::encrypt_ca_key(region, &new)
        .map_err(|error| IdentityFileError::StoreCa(Box::new(error.into())))?;
    Ok(proto::RotateAuthority { certificate: new.certificate().to_vec(), sealed_key })
}

pub struct CaRotationProgress {
    pub is_last_step: bool,
    /// The names of the members that have not applied the current step yet.
    pub lagging_members: Vec<String>,
}

pub async fn ca_rotation_progress(region: &RegionServer) -> Result<CaRotationProgress, CaError> {
    let view = region.view();
    let authority = view.ca().ok_or(CaError::Missing)?;
    let said = region.node().member_infos().await.into_iter();
    let lagging = said.filter(|(_, said)| {
        said.as_ref().is_none_or(|said| said.ca_rotation_step < authority.ca_rotation_step)
    });
    let lagging = lagging.map(|(member, _)| member.name).collect();
    Ok(CaRotationProgress { is_last_step: !authority.is_rotating(), lagging_members: lagging })
}

/// Advances a CA rotation to its next step, if all members are ready.
pub(crate) async fn advance_ca_rotation(region: &RegionServer) {
    let view = region.view();
    let Some(authority) = view.ca().filter(|authority| authority.is_rotating()) else {
        return;
    };
    if !ca_rotation_progress(region).await.is_ok_and(|progress| progress.lagging_members.is_empty())
    {
        return;
    }
    let step = authority.ca_rotation_step;
    let operation = command::Operation::AdvanceAuthority(proto::AdvanceAuthority { step });
    match region.propose_system_checked(operation).await {
        Ok(()) => tracing::info!(step, "the change of authority has reached its next step"),
        Err(error) => tracing::warn!(%error, "cannot switch to the new authority"),
    }
}
