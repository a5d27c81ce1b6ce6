//! GetKeyRotationStatus: returns whether automatic rotation is on, and the next rotation date.

use keystead_api::{kms, messages};
use keystead_policy::action;
use keystead_region::convert;
use keystead_state_machine::{Key, MaterialState};
use keystead_types::{KeyState, UnixMillis};

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, custom_store_key};

pub struct GetKeyRotationStatus;

impl Operation for GetKeyRotationStatus {
    type Input = kms::GetKeyRotationStatusRequest;
    type Output = kms::GetKeyRotationStatusResponse;

    const NAME: &'static str = "GetKeyRotationStatus";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (
            Self,
            Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:GetKeyRotationStatus"))]),
        )
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        custom_store_key::reject_custom_key_store(call)?;
        let key = call.key(0)?;
        let deleting =
            matches!(key.state, KeyState::PendingDeletion | KeyState::PendingReplicaDeletion);
        let rotation = key.rotation.as_ref().filter(|_| !deleting);
        let period = rotation.map(|rotation| i32::try_from(rotation.period_days));
        Ok(kms::GetKeyRotationStatusResponse {
            key_rotation_enabled: Some(rotation.is_some()),
            key_id: Some(call.key_arn(key).to_string()),
            rotation_period_in_days: period.transpose().map_err(|_| messages::internal())?,
            next_rotation_date: rotation.map(|rotation| convert::to_timestamp(rotation.next_at)),
            on_demand_rotation_start_date: on_demand_rotation_start(key).map(convert::to_timestamp),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}

/// Returns when an on-demand rotation began, if its key material has not reached all replicas yet.
fn on_demand_rotation_start(key: &Key) -> Option<UnixMillis> {
    let mut spreading = key.materials.iter().filter(|one| one.state == MaterialState::Propagating);
    let rotation = spreading.find_map(|material| material.rotation)?;
    rotation.on_demand.then_some(rotation.at)
}
