//! The background tasks of a Region.

use std::sync::Arc;

use keystead_lifecycle::{erasure, scheduler};
use keystead_peers::Exchange;
use keystead_region::audit::AuditTrail;
use keystead_region::issuer_keys::IssuerKeys;

/// Runs all background tasks of a Region, for ever.
pub async fn run(exchange: Arc<Exchange>, audit: Arc<AuditTrail>) {
    let server = exchange.region().clone();
    let kept = IssuerKeys(&server);
    tokio::join!(
        scheduler::run_due_work(&server, &audit),
        scheduler::run_use_reports(&server),
        erasure::run_erasures(&server),
        server.issuers.run(server.name(), || server.view(), &kept),
        keystead_lifecycle::scheduled_backups::run_backups(server.clone()),
        keystead_lifecycle::backup_copies::run_copies(server.clone()),
        keystead_lifecycle::key_stores::run(server.clone()),
        exchange.run()
    );
}
