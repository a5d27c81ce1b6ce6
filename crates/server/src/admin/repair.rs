//! `keystead cluster repair`, on the node.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use keystead_admin_api::proto::RepairResponse;
use keystead_lifecycle::repair;
use keystead_region::region::RegionServer;
use keystead_types::NodeId;
use tonic::Status;

/// The result, when the repair has ended.
pub(super) type Answer = BoxStream<'static, Result<RepairResponse, Status>>;

/// Starts a repair. It runs to its end even if the operator disconnects.
pub(super) fn start(region: Arc<RegionServer>, source: Option<NodeId>) -> Answer {
    let running = tokio::spawn(repair::repair(Arc::clone(&region), source));
    let answer = async move {
        let ended = running.await.map_err(|_| Status::internal("the repair was interrupted"))?;
        let (repaired, backup) =
            ended.map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(RepairResponse {
            source: repaired.source,
            index: repaired.index,
            backup: backup.map(|path| path.display().to_string()),
            serves: !region.node().has_diverged(),
        })
    };
    stream::once(answer).boxed()
}
