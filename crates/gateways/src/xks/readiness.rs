//! Tells load balancers whether the XKS proxy can use its cluster.

use std::time::{Duration, Instant};

use keystead_xks::HealthStatus;
use tokio::sync::Mutex;

use super::api::XksApi;

/// The question needs no signature, so an answer is reused. That limits the load on the cluster.
const MAX_AGE: Duration = Duration::from_secs(2);

/// The time and the result of the last check.
#[derive(Default)]
pub struct Readiness(Mutex<Option<(Instant, bool)>>);

impl Readiness {
    pub(super) async fn is_ready(&self, api: &XksApi) -> bool {
        let mut last = self.0.lock().await;
        if let Some((_, is_ready)) = last.filter(|(at, _)| at.elapsed() < MAX_AGE) {
            return is_ready;
        }
        let is_ready = api.cluster_health().await != HealthStatus::Unavailable;
        *last = Some((Instant::now(), is_ready));
        is_ready
    }
}
