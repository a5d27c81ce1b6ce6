//! What all admin API handlers share: the state of the node, and selecting the Region.

use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_admin_api::proto::{ReviewRequest, ReviewResponse};
use keystead_audit::AuditTrail;
use keystead_background::spawn_blocking;
use keystead_lifecycle::seals::{FailedAttempts, UnsealGate};
use keystead_region::region::RegionServer;
use keystead_review_api::GetNodeHealth;
use keystead_server::review::explain::{ExplainError, Explainer};
use keystead_server::{Readiness, ServedRegion, review};
use keystead_state_machine::View;
use keystead_types::JsonOperation;
use parking_lot::Mutex;
use tonic::Status;

/// The timeout of the read barrier, which waits for all acknowledged writes.
const READ_BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct AdminService {
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) audit: Arc<AuditTrail>,
    /// Recent wrong passphrases and shares, to limit guessing with `keystead break-glass`.
    pub(crate) failed_secret_attempts: Mutex<FailedAttempts>,
}

impl AdminService {
    pub(crate) fn new(readiness: Arc<Readiness>, audit: Arc<AuditTrail>) -> Self {
        Self { readiness, audit, failed_secret_attempts: Mutex::default() }
    }

    /// Returns the handle that seals and unseals the node. A development node has none.
    pub(crate) fn unseal_gate(&self) -> Option<&Arc<UnsealGate>> {
        self.readiness.unseal_gate()
    }

    pub(crate) fn region(&self, name: &str) -> Result<&Arc<RegionServer>, Status> {
        Ok(&self.served_region(name)?.server)
    }

    /// Finds a served Region by name. An empty name selects the only Region.
    pub(crate) fn served_region(&self, name: &str) -> Result<&Arc<ServedRegion>, Status> {
        let not_started = || {
            Status::unavailable(format!(
                "the node is not ready: {}",
                self.readiness.not_started_reason()
            ))
        };
        let regions = self.readiness.regions().ok_or_else(not_started)?;
        let found = match (name, regions) {
            ("", [only]) => Some(only),
            ("", _) => {
                return Err(Status::invalid_argument("this node serves several Regions: name one"));
            }
            _ => regions.iter().find(|region| region.server.name().as_str() == name),
        };
        let unknown = || Status::not_found(format!("this node does not serve Region {name}"));
        found.ok_or_else(unknown)
    }

    pub(crate) async fn answer_review(
        &self,
        name: &str,
        input: &ReviewRequest,
    ) -> Result<ReviewResponse, Status> {
        // A node reports its health also when the cluster has no majority.
        let served = self.served_region(&input.region)?;
        let view = match name {
            GetNodeHealth::NAME => served.server.view(),
            _ => self.region_after_barrier(&input.region).await?.1,
        };
        let account = input
            .account
            .parse()
            .map_err(|_| Status::invalid_argument("an account id has 12 digits"))?;
        let answer = review::answer_operator(served, &view, account, name, &input.json).await;
        Ok(ReviewResponse {
            json: answer.map_err(|fault| Status::invalid_argument(fault.message()))?.into(),
        })
    }

    /// Runs `answer` with an `Explainer` for the latest View, on a blocking thread: it may be slow.
    pub(crate) async fn with_explainer<T: Send + 'static>(
        &self,
        region: &str,
        answer: impl FnOnce(Explainer<'_>) -> Result<T, ExplainError> + Send + 'static,
    ) -> Result<T, Status> {
        let (region, view) = self.region_after_barrier(region).await?;
        let looking = spawn_blocking(move || answer(Explainer { region: &region, view: &view }));
        let answer = looking.await.map_err(|_| Status::internal("The answer was not found."))?;
        answer.map_err(|error| match error {
            ExplainError::Invalid(text) => Status::invalid_argument(text),
            ExplainError::NotFound(text) => Status::not_found(text),
        })
    }

    /// Finds a Region, and waits for a View that includes all acknowledged writes (read barrier).
    pub(crate) async fn region_after_barrier(
        &self,
        region: &str,
    ) -> Result<(Arc<RegionServer>, Arc<View>), Status> {
        let region = Arc::clone(self.region(region)?);
        let newest = region.barrier(Instant::now() + READ_BARRIER_TIMEOUT).await;
        let view =
            newest.map_err(|error| Status::unavailable(error.message().unwrap_or_default()))?;
        Ok((region, view))
    }
}
