//! The admin call that ends the warning about the disk of a machine that healing has removed.

use keystead_admin_api::proto::{AcknowledgeDiskRequest, AcknowledgeDiskResponse};
use keystead_audit::Parameters;
use keystead_lifecycle::cluster::removed_disks;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChangeRemovedDisks, RemovedDisk};
use keystead_types::NodeId;
use tonic::{Request, Response, Status};

use crate::audited::describe_result;
use crate::errors::change_failed;
use crate::service::AdminService;

impl AdminService {
    pub(crate) async fn acknowledge_disk(
        &self,
        request: Request<AcknowledgeDiskRequest>,
    ) -> Result<Response<AcknowledgeDiskResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("node", &input.node);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            let disk = find(removed_disks(&region, &view), &input.node)?;
            let node_id = NodeId(disk.node_id).to_string();
            describe_result(Parameters::new().text_if_any("nodeId", &node_id));
            let change = ChangeRemovedDisks { added: None, acknowledged: vec![disk.node_id] };
            let operation = Operation::ChangeRemovedDisks(change);
            region.propose_system_checked(operation).await.map_err(change_failed)?;
            Ok(AcknowledgeDiskResponse { node_id, name: disk.name })
        })
        .await
    }
}

fn find(disks: Vec<RemovedDisk>, named: &str) -> Result<RemovedDisk, Status> {
    let is_named =
        |disk: &RemovedDisk| disk.name == named || NodeId(disk.node_id).to_string() == named;
    let mut found = disks.into_iter().filter(is_named);
    match (found.next(), found.next()) {
        (Some(disk), None) => Ok(disk),
        (Some(_), Some(_)) => Err(Status::invalid_argument(format!(
            "several removed disks are named {named:?}; use the node id from `keystead health`"
        ))),
        (None, _) => Err(Status::not_found(format!(
            "`keystead health` reports no removed disk of {named:?}"
        ))),
    }
}
