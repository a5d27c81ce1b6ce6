//! CancelKeyDeletion: cancels a scheduled deletion and leaves the key disabled.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto::{self, outcome};

use super::{Operation, StateRule};
use crate::call::Call;
use crate::propose;

pub struct CancelKeyDeletion;

impl Operation for CancelKeyDeletion {
    type Input = kms::CancelKeyDeletionRequest;
    type Output = kms::CancelKeyDeletionResponse;

    const NAME: &'static str = "CancelKeyDeletion";
    const READ_ONLY: bool = false;
    const STATES: StateRule = StateRule::PendingDeletion;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::id_or_arn(input.key_id(), "kms:CancelKeyDeletion")])
    }

    async fn execute(call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        propose::commit(call, proto::CancelKeyDeletion { key: Some(key.id.into()) }).await?;
        Ok(kms::CancelKeyDeletionResponse { key_id: Some(call.key_arn(key).to_string()) })
    }

    fn replay_response(
        call: &Call<'_>,
        _: &Self::Input,
        first: &outcome::Result,
    ) -> Option<Self::Output> {
        let outcome::Result::Done(_) = first else { return None };
        let key = call.key(0).ok()?;
        Some(kms::CancelKeyDeletionResponse { key_id: Some(call.key_arn(key).to_string()) })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output) -> Parameters {
        Parameters::new().text("keyId", &output.key_id)
    }
}
