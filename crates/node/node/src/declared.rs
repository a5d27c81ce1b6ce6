//! Applies declared state (a file of accounts and IAM entities) at node start or cluster creation.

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

/// Checks `state` on a temporary in-memory cluster that has only the account `first`, as the real
/// cluster will. An invalid file is thus rejected before the real cluster is created.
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

/// Applies declared state to a Region that has just started. Returns the newly created accounts.
pub async fn apply(
    region: &Arc<RegionServer>,
    audit: &Arc<AuditTrail>,
    state: &DeclaredState,
    path: &Path,
) -> Result<Vec<NewAccount>> {
    let applied = declared::apply_at_start(region, audit, state).await;
    applied.with_context(|| format!("apply {}", path.display()))
}
