//! Records an operator's decision for the history that this cluster serves.

use keystead_admin_api::proto::ChooseHistoryResponse;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::ChooseHistory;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{LINEAGE_VERSION, View};
use keystead_types::Incarnation;
use prost::Message;
use tonic::Status;

use crate::errors::change_failed;

pub(crate) async fn record(
    region: &RegionServer,
    view: &View,
    chosen: Incarnation,
    encoded_choice: &[u8],
) -> Result<ChooseHistoryResponse, Status> {
    let choice = ChooseHistory::decode(encoded_choice)
        .map_err(|error| Status::invalid_argument(format!("the choice is malformed: {error}")))?;
    if choice.origin.is_some() {
        return Err(Status::invalid_argument("the origin of a timeline cannot be changed"));
    }
    let current = view.incarnation();
    if chosen != current {
        return Err(Status::aborted(format!(
            "the choice is for timeline {chosen}, but this cluster is timeline {current}"
        )));
    }
    if choice.replaced.iter().any(|other| other.incarnation == current.0) {
        return Err(Status::invalid_argument("a timeline cannot replace itself"));
    }
    if view.cluster_version() < LINEAGE_VERSION {
        return Err(Status::failed_precondition(format!(
            "a choice needs cluster version {LINEAGE_VERSION}: upgrade all members first"
        )));
    }
    region.propose_system_checked(Operation::ChooseHistory(choice)).await.map_err(change_failed)?;
    Ok(ChooseHistoryResponse {})
}
