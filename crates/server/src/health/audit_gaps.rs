//! Finds the gaps of the audit trail. That needs an answer of every member, so no probe can do it.

use std::sync::Arc;
use std::time::Duration;

use keystead_audit_api::{ListedGap, Request};
use keystead_health::{Condition, Finding};

use crate::readiness::Readiness;

const INTERVAL: Duration = Duration::from_secs(10);

/// Keeps the findings in the node's notes up to date. While a member is away, the last ones count.
pub(super) async fn watch(readiness: Arc<Readiness>) {
    let mut former: Vec<ListedGap> = Vec::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(gaps) = list(&readiness).await else { continue };
        // Records that move between members may be missing from a single list.
        let lasting = gaps.iter().filter(|gap| former.iter().any(|old| old.id == gap.id));
        readiness.health.notes().audit_gaps = lasting.filter_map(describe).collect();
        former = gaps;
    }
}

async fn list(readiness: &Readiness) -> Option<Vec<ListedGap>> {
    let served = readiness.regions()?.first()?;
    // The faults of a trail that is still written have conditions of their own.
    let has_ended_trail = served.server.view().audit().trails().any(|trail| trail.ended > 0);
    if !has_ended_trail {
        return Some(Vec::new());
    }
    let json = served.cloudtrail.execute(Request::ListGaps, None).await.ok()?;
    serde_json::from_slice(&json).ok()
}

fn describe(gap: &ListedGap) -> Option<Finding> {
    let part = gap.parts.iter().find(|part| part.acknowledgement.is_none() && !part.is_expired)?;
    Some(Finding::of(Condition::AuditGap).with_reason(&part.to_string()).with_subject(&gap.id))
}
