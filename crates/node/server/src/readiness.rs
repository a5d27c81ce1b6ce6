//! Readiness: whether this process should receive requests. Both the operations port and the gRPC
//! health service report it.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::Stream;
use futures::stream::unfold;
use keystead_api::Error;
use keystead_audit::{AuditTrail, NotRecorded};
use keystead_background::{Next, Periodic, repeat};
use keystead_lifecycle::seals::UnsealGate;
use keystead_raft::peer::HealingObstacle;
use keystead_transit::Mounts;
use keystead_types::Region;
use tokio::sync::watch;

use crate::expiry::NodeCertificates;
use crate::health_state::{FailedCheck, HealthState};
use crate::served_region::ServedRegion;

/// How long a readiness check waits for each Region's barrier (a linearizable read).
const READ_BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// How often the streams from [`Readiness::watch`] check for a change.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// How often [`Readiness::log_changes`] checks for a change.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Tracks whether the process can serve its Regions, from startup until shutdown.
pub struct Readiness {
    /// Unset while the process is starting.
    regions: OnceLock<Vec<Arc<ServedRegion>>>,
    healing_obstacle: watch::Sender<Option<(HealingObstacle, String)>>,
    unseal_gate: Option<Arc<UnsealGate>>,
    audit: Option<Arc<AuditTrail>>,
    pub certificates: NodeCertificates,
    pub transit: Option<Mounts>,
    draining: watch::Sender<bool>,
    /// When a client last fetched the metrics.
    pub last_scrape: watch::Sender<Option<Instant>>,
    pub(crate) health: HealthState,
}

#[derive(Debug, thiserror::Error)]
pub enum NotReady {
    #[error("starting")]
    Starting,
    #[error("sealed")]
    Sealed,
    #[error("{0} is not a full member of its cluster yet")]
    Joining(Region),
    #[error("the leader of {0} has not reached this node yet")]
    NotReached(Region),
    #[error("{0}'s node was removed from its cluster")]
    Removed(Region),
    #[error("{0}'s state on this node differs from the majority's; run `keystead cluster repair`")]
    Diverged(Region),
    #[error("{0}")]
    Forked(keystead_raft::Fork),
    /// The process is shutting down, and will never accept new requests again.
    #[error("shutting down")]
    Draining,
    #[error(
        "{0} Start the members that are down. If they are lost, keep every data directory, and run \
        `keystead recover`"
    )]
    NoQuorum(Error),
    /// A Region's read barrier failed for another reason.
    #[error(transparent)]
    BarrierFailed(#[from] Error),
    /// Requests would fail, because they cannot be audited.
    #[error(transparent)]
    AuditFailed(#[from] NotRecorded),
    #[error("{0} is not initialised")]
    NotInitialised(Region),
}

impl NotReady {
    fn is_usual_at_start(&self) -> bool {
        matches!(
            self,
            Self::Starting
                | Self::Sealed
                | Self::Joining(_)
                | Self::NotReached(_)
                | Self::BarrierFailed(_)
                | Self::NotInitialised(_)
        )
    }
}

struct ReadinessLog {
    readiness: Arc<Readiness>,
    /// `None` until the process has been ready.
    was_ready: Option<bool>,
}

impl Periodic for ReadinessLog {
    async fn run_once(&mut self) -> Next {
        match self.readiness.check().await {
            Err(NotReady::Draining) => return Next::Never,
            Err(reason) if self.was_ready == Some(true) => {
                tracing::warn!(%reason, "this node is not ready");
                self.was_ready = Some(false);
            }
            Ok(()) if self.was_ready == Some(false) => {
                tracing::info!("this node is ready again");
                self.was_ready = Some(true);
            }
            Ok(()) => self.was_ready = Some(true),
            // The process was never ready, or the failure is already logged.
            Err(_) => {}
        }
        Next::After(LOG_INTERVAL)
    }
}

impl Readiness {
    pub fn starting() -> Self {
        Self {
            regions: OnceLock::new(),
            healing_obstacle: watch::Sender::new(None),
            unseal_gate: None,
            audit: None,
            certificates: NodeCertificates::default(),
            transit: None,
            draining: watch::Sender::new(false),
            last_scrape: watch::Sender::new(None),
            health: HealthState::default(),
        }
    }

    pub fn new(regions: Vec<Arc<ServedRegion>>) -> Self {
        Self { regions: OnceLock::from(regions), ..Self::starting() }
    }

    /// Sets the gate at which the node waits to be unsealed, so that checks can report "sealed".
    #[must_use]
    pub fn with_unseal_gate(self, unsealer: Arc<UnsealGate>) -> Self {
        Self { unseal_gate: Some(unsealer), ..self }
    }

    /// Sets the audit trail. The process is not ready while that cannot be written.
    #[must_use]
    pub fn with_audit_trail(self, audit: Arc<AuditTrail>) -> Self {
        Self { audit: Some(audit), ..self }
    }

    /// Sets the certificates of whose expiry the status, the report and the metrics warn.
    #[must_use]
    pub fn with_certificates(self, certificates: NodeCertificates) -> Self {
        Self { certificates, ..self }
    }

    /// Lets the security report see the settings of the transit API.
    #[must_use]
    pub fn with_transit(self, transit: Option<Mounts>) -> Self {
        Self { transit, ..self }
    }

    /// Returns the served Regions, or `None` while the process is starting or sealed.
    pub fn regions(&self) -> Option<&[Arc<ServedRegion>]> {
        self.regions.get().map(Vec::as_slice)
    }

    pub fn audit(&self) -> Option<&AuditTrail> {
        self.audit.as_deref()
    }

    pub fn unseal_gate(&self) -> Option<&Arc<UnsealGate>> {
        self.unseal_gate.as_ref()
    }

    /// Returns why the process serves no Regions yet: it is sealed or starting.
    pub fn not_started_reason(&self) -> NotReady {
        match &self.unseal_gate {
            Some(unsealer) if unsealer.is_awaiting_unseal() => NotReady::Sealed,
            _ => NotReady::Starting,
        }
    }

    /// Returns why a node with a damaged database cannot join again yet.
    pub fn healing_obstacle(&self) -> Option<(HealingObstacle, String)> {
        self.healing_obstacle.borrow().clone()
    }

    pub fn set_healing_obstacle(&self, obstacle: (HealingObstacle, String)) {
        self.healing_obstacle.send_replace(Some(obstacle));
    }

    /// Marks the process as started with these Regions, which never change afterwards.
    pub fn mark_started(&self, regions: Vec<Arc<ServedRegion>>) {
        // Ignore the error: a second call would pass the same Regions.
        let _ = self.regions.set(regions);
        self.health.notes().catching_up_since = Some(Instant::now());
    }

    /// Marks the process as permanently not ready.
    pub fn mark_draining(&self) {
        self.draining.send_replace(true);
    }

    pub(crate) fn is_draining(&self) -> bool {
        *self.draining.borrow()
    }

    /// Checks whether the process is ready, and updates the gauge `keystead_ready`.
    pub async fn check(&self) -> Result<(), NotReady> {
        let checked = self.probe().await;
        metrics::gauge!("keystead_ready").set(u8::from(checked.is_ok()));
        let mut notes = self.health.notes();
        notes.catching_up_since.take_if(|_| checked.is_ok());
        notes.not_ready = checked.as_ref().err().map(|why| FailedCheck {
            reason: why.to_string(),
            lacks_quorum: matches!(why, NotReady::NoQuorum(_)),
            is_audit_failing: matches!(why, NotReady::AuditFailed(_)),
            is_usual_at_start: why.is_usual_at_start(),
        });
        checked
    }

    async fn probe(&self) -> Result<(), NotReady> {
        if self.is_draining() {
            return Err(NotReady::Draining);
        }
        // First, because a removed node has also closed its audit trail.
        if let Some(removed) =
            self.regions().into_iter().flatten().find(|served| served.enrolment.was_removed())
        {
            return Err(NotReady::Removed(removed.server.name().clone()));
        }
        if let Some(audit) = &self.audit {
            audit.check().await?;
        }
        for served in self.regions().ok_or_else(|| self.not_started_reason())? {
            let ServedRegion { server: region, enrolment, .. } = &**served;
            if let Some(fork) = region.node().fork() {
                return Err(NotReady::Forked(fork.clone()));
            }
            if region.node().has_diverged() {
                return Err(NotReady::Diverged(region.name().clone()));
            }
            if !enrolment.has_intended_role(region) {
                return Err(NotReady::Joining(region.name().clone()));
            }
            let view = match region.barrier(Instant::now() + READ_BARRIER_TIMEOUT).await {
                Err(error) if region.node().lacks_quorum() => {
                    return Err(NotReady::NoQuorum(error));
                }
                passed => passed?,
            };
            if !region.node().was_reached_by_leader() {
                // Otherwise a rolling update would stop the next node, and the majority with it.
                return Err(NotReady::NotReached(region.name().clone()));
            }
            if !view.is_initialised() {
                return Err(NotReady::NotInitialised(region.name().clone()));
            }
        }
        Ok(())
    }

    /// Logs when the process stops being ready and when it is ready again, until it drains.
    pub async fn log_changes(self: Arc<Self>) {
        repeat(ReadinessLog { readiness: self, was_ready: None }).await;
    }

    /// Streams the current readiness and each change. The stream ends when the process drains, so
    /// that watchers do not delay shutdown.
    pub fn watch(self: Arc<Self>) -> impl Stream<Item = bool> + Send + use<> {
        unfold((self, None), |(readiness, reported)| async move {
            let ready = readiness.wait_for_change(reported).await?;
            Some((ready, (readiness, Some(ready))))
        })
    }

    /// Waits until the readiness differs from `reported`, and returns it. Returns `None` if the
    /// process is draining and `reported` is already "not ready".
    async fn wait_for_change(&self, reported: Option<bool>) -> Option<bool> {
        let mut draining = self.draining.subscribe();
        loop {
            let now = self.check().await;
            if reported != Some(now.is_ok()) {
                return Some(now.is_ok());
            }
            if matches!(now, Err(NotReady::Draining)) {
                return None;
            }
            // Check again after the interval, or as soon as the process drains.
            let _ = tokio::time::timeout(WATCH_INTERVAL, draining.wait_for(|drains| *drains)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use keystead_audit::TrailOptions;
    use keystead_crypto::seal::Seal;
    use keystead_region::clock;

    use super::*;
    use keystead_lifecycle::boot::{DataLocation, NodeSetup};

    async fn region() -> Arc<ServedRegion> {
        let (name, seals) = ("eu-central-1".parse().unwrap(), [Seal::in_memory().unwrap()]);
        let opened =
            NodeSetup::single_node(&name, &DataLocation::Memory, &seals).open_or_initialise();
        let audit =
            Arc::new(AuditTrail::open(TrailOptions::new(name.clone(), clock::now)).unwrap());
        ServedRegion::new(opened.await.unwrap(), audit, Default::default())
    }

    #[tokio::test]
    async fn not_ready_when_linearizable_reads_fail() {
        let region = region().await;
        let readiness = Arc::new(Readiness::new(vec![region.clone()]));
        let mut watching = Box::pin(readiness.clone().watch());
        assert!(readiness.check().await.is_ok());
        assert_eq!(watching.next().await, Some(true));

        region.server.node().shutdown().await.unwrap();
        assert!(matches!(readiness.check().await, Err(NotReady::BarrierFailed(_))));
        assert_eq!(watching.next().await, Some(false));
        // The stream has already reported "not ready", so draining ends it without another item.
        readiness.mark_draining();
        assert_eq!(watching.next().await, None);
    }

    #[tokio::test]
    async fn drain_is_reported_immediately_and_ends_the_stream() {
        let readiness = Arc::new(Readiness::new(vec![region().await]));
        let mut watching = Box::pin(readiness.clone().watch());
        assert_eq!(watching.next().await, Some(true));
        let began = Instant::now();
        let (reported, ()) = tokio::join!(watching.next(), async { readiness.mark_draining() });
        assert_eq!(reported, Some(false));
        assert!(began.elapsed() < WATCH_INTERVAL / 2);
        assert_eq!(watching.next().await, None);
        assert!(matches!(readiness.check().await, Err(NotReady::Draining)));
    }
}
