//! Replaces a CA whose key may be compromised, while the cluster keeps serving.
//!
//! ```text
//! step 1: all members trust both ─► step 2: the new one signs ─► step 3: none trusts the old one
//! ```
//!
//! Each step starts only after every member has completed the previous one, because a member that
//! missed a step could not connect to the others again.

use keystead_region::region::RegionServer;
use keystead_state::proto::{self, command};

use super::authority::{Authority, AuthorityError};
use super::identity::{IdentityFileError, ensure_authority};

/// Starts a CA rotation, unless one is in progress.
///
/// # Errors
/// The CA cannot be created, or the command was not acknowledged.
pub async fn rotate_authority(region: &RegionServer) -> Result<(), IdentityFileError> {
    ensure_authority(region).await?;
    let boot = |error| IdentityFileError::Boot(Box::new(error));
    let new = Authority::generate(region.node().status().cluster_identity)?;
    let sealed_key =
        super::authority::seal_key(region, &new).map_err(|error| boot(error.into()))?;
    let certificate = new.certificate().to_vec();
    let operation = proto::RotateAuthority { certificate, sealed_key };
    region.apply_system(command::Operation::RotateAuthority(operation)).await.map_err(boot)
}

pub struct CaRotationProgress {
    /// Whether the last step has been reached.
    pub is_last_step: bool,
    /// The names of the members that have not applied the current step yet.
    pub lagging: Vec<String>,
}

/// # Errors
/// The cluster has no CA.
pub async fn ca_rotation_progress(
    region: &RegionServer,
) -> Result<CaRotationProgress, AuthorityError> {
    let view = region.view();
    let authority = view.authority().ok_or(AuthorityError::Missing)?;
    let said = region.node().member_infos().await.into_iter();
    let lagging =
        said.filter(|(_, said)| said.is_none_or(|said| said.authority_step < authority.step));
    let lagging = lagging.map(|(member, _)| member.name).collect();
    Ok(CaRotationProgress { is_last_step: !authority.is_rotating(), lagging })
}

/// Advances a CA rotation to its next step, if all members are ready.
pub(crate) async fn advance_ca_rotation(region: &RegionServer) {
    let view = region.view();
    let Some(authority) = view.authority().filter(|authority| authority.is_rotating()) else {
        return;
    };
    if !ca_rotation_progress(region).await.is_ok_and(|progress| progress.lagging.is_empty()) {
        return;
    }
    let step = authority.step;
    let operation = command::Operation::AdvanceAuthority(proto::AdvanceAuthority { step });
    match region.apply_system(operation).await {
        Ok(()) => tracing::info!(step, "all members go by the next step to a new authority"),
        Err(error) => tracing::warn!(%error, "cannot go on to the new authority"),
    }
}
