//! The node's side of `keystead cluster salvage`.

use keystead_admin_api::proto::SalvageKeyResponse;
use keystead_lifecycle::salvage::open_request;
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as Outcome;
use keystead_types::AccountId;
use tonic::Status;

use crate::audited::concerns_account;
use crate::errors::change_failed;

pub(crate) async fn add_key(
    region: &RegionServer,
    sealed_key: &[u8],
) -> Result<SalvageKeyResponse, Status> {
    let command = open_request(region, sealed_key);
    let command = command.map_err(|error| Status::permission_denied(error.to_string()))?;
    if let Some(account) = command.key.as_ref().and_then(|key| AccountId::from_number(key.account))
    {
        concerns_account(account);
    }
    let applied = region.propose_system(Operation::SalvageKey(command)).await;
    match applied.map_err(|error| change_failed(error.into()))?.outcome.result {
        Some(Outcome::Rejected(no)) => Err(change_failed(RegionError::Rejected(no.reason()))),
        Some(Outcome::Stale(_)) => Err(Status::aborted(
            "the key or its material was deleted since the comparison, or its stored keys have changed",
        )),
        _ => Ok(SalvageKeyResponse {}),
    }
}
