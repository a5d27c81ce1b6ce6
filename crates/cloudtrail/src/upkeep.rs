//! The background work for the audit trail.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use keystead_audit::Parameters;
use keystead_audit_store::{DropReason, Dropped, Store};
use keystead_region::clock;
use keystead_types::UnixMillis;
use metrics::{counter, gauge};
use tokio::time::sleep;

use crate::service::CloudTrail;

/// How soon a member writes a change that another member proposed.
const CHANGES_INTERVAL: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const ANCHOR_INTERVAL: Duration = Duration::from_secs(10);
/// If so many bytes of records wait in the replicated state, members report at each poll.
const HURRY_BYTES: usize = 8 << 20;
const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(500);

/// Logs a failure of recurring work once, and not again until the work has succeeded.
#[derive(Default)]
pub(crate) struct Failures {
    is_failing: bool,
}

impl Failures {
    pub fn note(&mut self, work: &str, result: Result<(), impl std::fmt::Display>) {
        if let (Err(error), false) = (&result, self.is_failing) {
            tracing::warn!(work, %error, "work on the audit trail failed; the node tries again");
        }
        self.is_failing = result.is_err();
    }
}

impl CloudTrail {
    /// Answers other members, and does all background work for ever.
    pub fn run(self: Arc<Self>) -> BoxFuture<'static, ()> {
        self.answer_members();
        Box::pin(async move {
            let changes = async {
                loop {
                    self.write_changes().await;
                    sleep(CHANGES_INTERVAL).await;
                }
            };
            tokio::join!(
                changes,
                self.run_anchoring(),
                self.run_maintenance(),
                self.run_delivery()
            );
        })
    }

    async fn run_anchoring(&self) {
        let (mut anchored_at, mut adopted_through) = (Instant::now(), 0);
        let mut failures = Failures::default();
        loop {
            // Without a leader, other parts of the node report the cause.
            let has_leader = self.region.node().leader().is_some();
            let mut result = if has_leader { self.start_signing().await } else { Ok(()) };
            let is_hurried = self.region.view().audit().waiting_bytes() > HURRY_BYTES;
            if anchored_at.elapsed() >= ANCHOR_INTERVAL - POLL_INTERVAL || is_hurried {
                anchored_at = Instant::now();
                result = result.and(self.checkpoint_and_anchor().await);
                if has_leader {
                    failures.note("anchor", result);
                }
            }
            if let Err(error) = self.release_changes(&mut adopted_through).await {
                tracing::debug!(%error, "records of changes stay in the replicated state");
            }
            let view = self.region.view();
            let waiting = view.audit().last_change() - view.audit().released_through();
            gauge!("keystead_audit_waiting_changes").set(waiting as f64);
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Imports, packs and drops records.
    async fn run_maintenance(&self) {
        let Some(store) = self.trail.store() else { return };
        for (log, records) in store.adopted() {
            let details =
                Parameters::new().enum_name("log", log.as_str()).count("first", records.start);
            let details = details.count("count", records.end - records.start);
            self.record_own_event("AdoptAuditRecords", details).await;
        }
        let mut failures = Failures::default();
        failures.note("index", self.with_store(Store::restore_indexes).await);
        loop {
            // Wrong clocks must not drop records.
            let now = clock::now().min(self.region.view().certain_clock()).seconds();
            let maintained = self.with_store(move |store| {
                let mut dropped = Vec::new();
                Ok((store.maintain(now, |records| dropped.push(records)), dropped))
            });
            let (result, dropped) =
                maintained.await.unwrap_or_else(|error| (Err(error), Vec::new()));
            for dropped in &dropped {
                self.record_drop(dropped).await;
            }
            gauge!("keystead_audit_bytes").set(store.bytes_on_disk() as f64);
            gauge!("keystead_audit_max_bytes").set(store.retention().max_bytes as f64);
            let has_more = matches!(result, Ok(true));
            failures.note("pack or drop", result.map(drop));
            if !has_more {
                sleep(MAINTENANCE_INTERVAL).await;
            }
        }
    }

    async fn record_drop(&self, dropped: &Dropped) {
        let reason = if dropped.reason == DropReason::Age { "age" } else { "size" };
        counter!("keystead_audit_dropped_total", "reason" => reason).increment(dropped.count);
        let time = |seconds: u64| UnixMillis(seconds.saturating_mul(1000)).to_string();
        let details = Parameters::new()
            .enum_name("log", dropped.log.as_str())
            .enum_name("reason", reason)
            .count("first", dropped.first)
            .count("count", dropped.count)
            .text_if_any("since", &time(dropped.since))
            .text_if_any("until", &time(dropped.until));
        self.record_own_event("DropAuditRecords", details).await;
    }
}
