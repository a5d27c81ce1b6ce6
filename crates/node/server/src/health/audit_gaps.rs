//! Finds the gaps of the audit trail. That needs an answer of every member, so no probe can do it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_audit_api::{ListedGap, Request};
use keystead_background::{Next, Periodic, repeat};
use keystead_health::{Condition, Finding};
use keystead_state_machine::View;
use keystead_state_machine::proto::GapAcknowledgement;

use crate::readiness::Readiness;

const INTERVAL: Duration = Duration::from_secs(10);
/// A list makes every member read its uncounted records, so one that has not changed is kept.
const PAUSE_WITH_FINDINGS: Duration = Duration::from_secs(60);
const PAUSE_WITHOUT_FINDINGS: Duration = Duration::from_secs(600);

/// Keeps the findings in the node's notes up to date. While a member is away, the last ones count.
pub(super) async fn watch(readiness: Arc<Readiness>) {
    tokio::time::sleep(INTERVAL).await;
    repeat(GapWatch { readiness, former_ids: Vec::new(), former_state: None, due: Instant::now() })
        .await;
}

struct GapWatch {
    readiness: Arc<Readiness>,
    former_ids: Vec<String>,
    former_state: Option<(Vec<u64>, Vec<GapAcknowledgement>)>,
    /// When the gaps are listed again although the state has not changed.
    due: Instant,
}

impl Periodic for GapWatch {
    async fn run_once(&mut self) -> Next {
        self.list_if_due().await;
        Next::After(INTERVAL)
    }
}

impl GapWatch {
    async fn list_if_due(&mut self) {
        let Some(served) = self.readiness.regions().unwrap_or_default().first() else { return };
        let state = Some(ends_and_acknowledgements(&served.server.view()));
        if state == self.former_state && Instant::now() < self.due {
            return;
        }
        let Some(gaps) = list(&self.readiness).await else { return };
        // Records that move between members may be missing from a single list.
        let lasting = gaps.iter().filter(|gap| self.former_ids.contains(&gap.id));
        let found: Vec<_> = lasting.filter_map(describe).collect();
        let ids: Vec<_> = gaps.into_iter().map(|gap| gap.id).collect();
        self.due = Instant::now();
        if ids == self.former_ids && state == self.former_state {
            self.due += if found.is_empty() { PAUSE_WITHOUT_FINDINGS } else { PAUSE_WITH_FINDINGS };
        }
        self.readiness.health.notes().audit_gaps = found;
        self.former_ids = ids;
        self.former_state = state;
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
