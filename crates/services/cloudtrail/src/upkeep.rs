//! The background work for the audit trail.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use keystead_audit_store::{ClusterStage, Round};
use keystead_background::{Job, Next, Periodic, TaskHandle, every, repeat};
use keystead_region::clock;
use keystead_state_machine::{AUDIT_VERSION, CREDENTIALS_VERSION, PEOPLE_VERSION, TRAILS_VERSION};
use metrics::gauge;

use crate::anchoring::BARRIER_TIMEOUT;
use crate::keys::text;
use crate::service::{CloudTrail, Stage};
use crate::space::FloorState;

/// Requests wait for the first report of a node, so it follows the leader's arrival closely.
const FIRST_REPORT_INTERVAL: Duration = Duration::from_millis(20);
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
    /// Answers other members, and starts all background work.
    pub fn spawn_jobs(self: &Arc<Self>) -> Vec<TaskHandle> {
        self.answer_members();
        let mut jobs = vec![
            Job::AuditChanges.spawn(self.clone(), |service| async move {
                every(CHANGES_INTERVAL, || service.write_changes()).await;
            }),
            Job::AuditAnchoring.spawn(self.clone(), |service| repeat(Anchoring::new(service))),
        ];
        if self.trail.store().is_some() {
            jobs.extend([
                Job::AuditFirstReport.spawn(self.clone(), |service| {
                    repeat(FirstReport { service, pause: FIRST_REPORT_INTERVAL })
                }),
                Job::AuditChangeCopies.spawn(self.clone(), Self::run_change_copies),
                Job::AuditMaintenance
                    .spawn(self.clone(), |service| repeat(Maintenance::new(service))),
            ]);
        }
        if let Some(options) = &self.delivery {
            let interval = options.interval;
            jobs.push(
                Job::AuditDelivery
                    .spawn(self.clone(), move |service| service.run_delivery(interval)),
            );
        }
        jobs
    }

    /// Anchors the trail and reports its counts, unless it is closed.
    pub(crate) async fn report(&self) -> Result<(), String> {
        let counted = self.close_batches(false).await;
        let mut stage = self.stage.lock().await;
        if matches!(*stage, Stage::Leaving(until) if until <= Instant::now()) {
            *stage = Stage::Serving;
            self.trail.gate.hold();
        }
        if *stage != Stage::Serving {
            return Ok(());
        }
        self.checkpoint_and_anchor(false).await?;
        drop(stage);
        if self.trail.store().is_some_and(|store| store.verifier().is_some()) {
            self.trail.gate.release();
        }
        self.report_counts().await.and(counted)
    }
}

struct FirstReport {
    service: Arc<CloudTrail>,
    pause: Duration,
}

impl Periodic for FirstReport {
    async fn run_once(&mut self) -> Next {
        let service = &self.service;
        if service.region.node().leader().is_some() {
            let reporting = async {
                service.region.barrier(Instant::now() + BARRIER_TIMEOUT).await.map_err(text)?;
                service.start_signing().await?;
                service.report().await
            };
            if reporting.await.is_ok() {
                service.trail.gate.release();
                return Next::Never;
            }
            self.pause = POLL_INTERVAL.min(self.pause * 2);
        }
        Next::After(self.pause)
    }
}

struct Anchoring {
    service: Arc<CloudTrail>,
    anchored_at: Instant,
    adopted_through: u64,
    failures: Failures,
}

impl Anchoring {
    fn new(service: Arc<CloudTrail>) -> Self {
        Self {
            service,
            anchored_at: Instant::now(),
            adopted_through: 0,
            failures: Failures::default(),
        }
    }
}

impl Periodic for Anchoring {
    async fn run_once(&mut self) -> Next {
        let service = &self.service;
        // Without a leader, other parts of the node report the cause.
        let has_leader = service.region.node().leader().is_some();
        let mut result = if has_leader { service.start_signing().await } else { Ok(()) };
        let is_hurried = service.region.view().audit().waiting_bytes() > HURRY_BYTES
            || (has_leader && !service.is_reported_as(false));
        if self.anchored_at.elapsed() >= ANCHOR_INTERVAL - POLL_INTERVAL || is_hurried {
            self.anchored_at = Instant::now();
            result = result.and(service.report().await);
            if has_leader {
                self.failures.note("anchor", result);
            }
        }
        if let Err(error) = service.end_trails().await {
            tracing::debug!(%error, "the trail of a former member has no end yet");
        }
        if let Err(error) = service.release_changes(&mut self.adopted_through).await {
            tracing::debug!(%error, "records of changes stay in the replicated state");
        }
        let view = service.region.view();
        let waiting = view.audit().last_change() - view.audit().released_through();
        gauge!("keystead_audit_waiting_changes").set(waiting as f64);
        Next::After(POLL_INTERVAL)
    }
}

/// Counts, imports, packs and drops records.
struct Maintenance {
    service: Arc<CloudTrail>,
    counting: Failures,
    packing: Failures,
    freeing: Failures,
    floor: FloorState,
}

impl Maintenance {
    fn new(service: Arc<CloudTrail>) -> Self {
        Self {
            service,
            counting: Failures::default(),
            packing: Failures::default(),
            freeing: Failures::default(),
            floor: FloorState::default(),
        }
    }
}

impl Periodic for Maintenance {
    async fn run_once(&mut self) -> Next {
        let service = &self.service;
        let Some(store) = service.trail.store() else { return Next::Never };
        // Counting comes first: what retention drops uncounted is a gap.
        let counted = service.count().await;
        let view = service.region.view();
        // Wrong clocks must not drop records.
        let now = clock::now().min(view.certain_clock()).seconds();
        let stage = match view.cluster_version() {
            PEOPLE_VERSION.. => ClusterStage::Current,
            CREDENTIALS_VERSION..PEOPLE_VERSION => ClusterStage::ThirdIndexes,
            TRAILS_VERSION..CREDENTIALS_VERSION => ClusterStage::SecondIndexes,
            version if version < AUDIT_VERSION && view.is_initialised() => ClusterStage::Unsigned,
            _ => ClusterStage::FirstIndexes,
        };
        drop(view);
        let round = Round { now, stage, is_counting: counted == Ok(true) };
        let maintaining = service
            .with_store_in_background(move |store| Ok((store.maintain(round), store.has_damage())));
        let (result, has_damage) = maintaining.await.unwrap_or_else(|error| (Err(error), false));
        self.freeing.note("free space", service.keep_floor(&mut self.floor, now).await);
        service.record_incidents().await;
        gauge!("keystead_audit_damaged")
            .set(u8::from(has_damage || service.has_seen_damage.load(Ordering::Relaxed)));
        gauge!("keystead_audit_bytes").set(store.bytes_on_disk() as f64);
        gauge!("keystead_audit_max_bytes").set(store.retention().max_bytes as f64);
        let has_more = matches!(result, Ok(true)) || counted == Ok(true);
        self.counting.note("count", counted.map(drop));
        self.packing.note("pack or drop", result.map(drop));
        if has_more { Next::Now } else { Next::After(MAINTENANCE_INTERVAL) }
    }
}
