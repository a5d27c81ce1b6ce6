//! RotateKeyOnDemand: rotates a key now, to new key material or to pending imported material.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_region::audit::Parameters;
use keystead_state::proto::{self, outcome};
use keystead_types::{KeySpec, Origin};

use super::{Operation, StateRule, rotation};
use crate::call::Call;
use crate::propose;

pub struct RotateKeyOnDemand;

impl Operation for RotateKeyOnDemand {
    type Input = kms::RotateKeyOnDemandRequest;
    type Output = kms::RotateKeyOnDemandResponse;

    const NAME: &'static str = "RotateKeyOnDemand";
    const READ_ONLY: bool = false;
    const STATES: StateRule = StateRule::Rotatable;
    const CHANGES_SHARED_PROPERTIES: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::id_or_arn(input.key_id(), "kms:RotateKeyOnDemand")])
    }

    fn check_key_supports(call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        if call.key(0)?.spec != KeySpec::SymmetricDefault {
            // The response has no message, as in AWS.
            return Err(Error::bare(ErrorCode::UnsupportedOperationException)
                .with_cause("Only symmetric encryption keys can be rotated."));
        }
        rotation::check_key_supports(call, Self::NAME)?;
        rotation::reject_replica(call)
    }

    /// Leaves the checks of the rotation limit and the pending key material to the state machine,
    /// so that a retry gets the response of the original request instead of failing them.
    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let material = match key.origin {
            Origin::External => None,
            _ => Some(call.region.next_material(&call.view, key).await?),
        };
        let command = proto::RotateKey { key: Some(key.id.into()), material };
        let result = propose::submit(call, command).await?;
        Ok(Self::replay_response(call, input, &result).ok_or_else(messages::internal)?)
    }

    fn replay_response(
        call: &Call<'_>,
        _: &Self::Input,
        first: &outcome::Result,
    ) -> Option<Self::Output> {
        let outcome::Result::Done(_) = first else { return None };
        let key = call.key(0).ok()?;
        Some(kms::RotateKeyOnDemandResponse { key_id: Some(call.key_arn(key).to_string()) })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}
