//! The node's side of `keystead cluster repair`.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use keystead_admin_api::proto::RepairResponse;
use keystead_background::spawn_for_request;
use keystead_region::operator_call::OperatorCall;
use keystead_region::region::RegionServer;
use keystead_types::NodeId;
use tonic::Status;

use crate::audited;

/// Yields one message, the result. It is a stream because a repair can outlast a call's timeout.
pub(crate) type RepairStream = BoxStream<'static, Result<RepairResponse, Status>>;

/// Starts a repair. It runs to its end even if the operator disconnects.
pub(crate) fn start(
    region: Arc<RegionServer>,
    source: Option<NodeId>,
    call: OperatorCall,
) -> RepairStream {
    let repairing = async move {
        let repaired = region.node().repair(source).await;
        let repaired = repaired.map_err(|error| Status::failed_precondition(error.to_string()))?;
        region.evict_deleted_material(&region.view());
        Ok(RepairResponse {
            source: repaired.source,
            index: repaired.index,
            backup: repaired.archive_path.map(|path| path.display().to_string()),
            serves: !region.node().has_diverged(),
        })
    };
    let running = spawn_for_request(async move { audited::finish(call, repairing.await).await });
    let answer =
        async { running.await.map_err(|_| Status::internal("the repair was interrupted"))? };
    stream::once(answer).boxed()
}
