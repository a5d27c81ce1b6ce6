//! Finds the gaps of the audit trail. That needs an answer of every member, so no probe can do it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_audit_api::{ListedGap, Request};
use keystead_health::{Condition, Finding};
use keystead_state::View;
use keystead_state::proto::GapAcknowledgement;

use crate::readiness::Readiness;

const INTERVAL: Duration = Duration::from_secs(10);
/// A list makes every member read its uncounted records, so one that has not changed is kept.
const PAUSE_WITH_FINDINGS: Duration = Duration::from_secs(60);
const PAUSE_WITHOUT_FINDINGS: Duration = Duration::from_secs(600);

/// Keeps the findings in the node's notes up to date. While a member is away, the last ones count.
pub(super) async fn watch(readiness: Arc<Readiness>) {
    let mut former_ids: Vec<String> = Vec::new();
    let (mut former_state, mut due) = (None, Instant::now());
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(served) = readiness.regions().unwrap_or_default().first() else { continue };
        let state = Some(ends_and_acknowledgements(&served.server.view()));
        if state == former_state && Instant::now() < due {
            continue;
        }
        let Some(gaps) = list(&readiness).await else { continue };
        // Records that move between members may be missing from a single list.
        let lasting = gaps.iter().filter(|gap| former_ids.contains(&gap.id));
        let found = Vec::from_iter(lasting.filter_map(describe));
        let ids = Vec::from_iter(gaps.into_iter().map(|gap| gap.id));
        due = Instant::now();
        if ids == former_ids && state == former_state {
            due += if found.is_empty() { PAUSE_WITHOUT_FINDINGS } else { PAUSE_WITH_FINDINGS };
        }
        readiness.health.notes().audit_gaps = found;
        (former_ids, former_state) = (ids, state);
    }
}

/// Returns the replicated state whose change ends a pause.
fn ends_and_acknowledgements(view: &View) -> (Vec<u64>, Vec<GapAcknowledgement>) {
    let ends = view.audit().trails().map(|trail| trail.ended).collect();
    (ends, view.audit().acknowledged_gaps().to_vec())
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
