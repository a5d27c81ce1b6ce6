//! Shows the record of the cluster's machines and settings, and accepts their differences.

use keystead_admin_api::proto::SetupResponse;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::AcceptSettings;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{SETUP_VERSION, View};
use prost::Message;
use tonic::Status;

use crate::errors::change_failed;

pub(crate) fn show(view: &View) -> Result<SetupResponse, Status> {
    if view.cluster_version() < SETUP_VERSION {
        return Err(Status::failed_precondition(format!(
            "the cluster records its settings from cluster version {SETUP_VERSION}; upgrade all members"
        )));
    }
    Ok(SetupResponse { record: view.setup().map(Message::encode_to_vec).unwrap_or_default() })
}

/// Returns the record as it was before, which shows what is accepted.
pub(crate) async fn accept(region: &RegionServer, view: &View) -> Result<SetupResponse, Status> {
    let before = show(view)?;
    let accept = Operation::AcceptSettings(AcceptSettings {});
    region.propose_system_checked(accept).await.map_err(change_failed)?;
    Ok(before)
}
