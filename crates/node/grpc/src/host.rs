//! What the gRPC services need from the node that serves them.

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use keystead_audit::AuditTrail;
use keystead_kms::Kms;
use keystead_kms::registry::Registry;
use keystead_region::region::RegionServer;

/// The listener that has received a call.
pub trait Host: Sync {
    type Region: Services;

    /// Returns the Region for calls that name none.
    fn default_region(&self) -> Option<&Arc<Self::Region>>;

    fn region_named(&self, name: &str) -> impl Future<Output = Option<Arc<Self::Region>>> + Send;

    fn registry(&self) -> &Registry;
}

/// The services of one Region.
pub trait Services: Send + Sync {
    fn server(&self) -> &RegionServer;

    fn audit(&self) -> &AuditTrail;

    fn kms(&self) -> &Kms;
}

/// Says whether the node can serve requests.
pub trait ReadinessSource: Send + Sync {
    fn is_ready(&self) -> BoxFuture<'_, bool>;

    /// Yields the current readiness, and then each change.
    fn changes(self: Arc<Self>) -> BoxStream<'static, bool>;
}
