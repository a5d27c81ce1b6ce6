//! Applies declared state while a node starts or a cluster is created.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use keystead_admin_api::proto::DeclaredState;
use keystead_audit::AuditTrail;
use keystead_crypto::seal::Seal;
use keystead_iam::declared;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_region::accounts::{self, NewAccount};
use keystead_region::region::RegionServer;
use keystead_types::{AccountId, Region};

/// Checks declared state on an in-memory cluster with the same first account, so that an invalid
/// file is rejected before the real cluster is created.
pub async fn dry_run(region: &Region, first: AccountId, state: &DeclaredState) -> Result<()> {
    let seals = [Seal::in_memory()?];
    let server =
        NodeSetup::single_node(region, &DataLocation::Memory, &seals).open_or_initialise().await?;
    let server = Arc::new(server);
    accounts::ensure_account(&server, &NewAccount::generate(first)?).await?;
    let checked = declared::check(&server, state).await;
    server.node().shutdown().await?;
    Ok(checked?)
}

/// Applies declared state to a Region that has just been started. Returns the accounts that it
/// creates.
pub async fn apply(
    region: &Arc<RegionServer>,
    audit: &Arc<AuditTrail>,
    state: &DeclaredState,
    path: &Path,
) -> Result<Vec<NewAccount>> {
    let applied = declared::apply_at_start(region, audit, state).await;
    applied.with_context(|| format!("apply {}", path.display()))
}
