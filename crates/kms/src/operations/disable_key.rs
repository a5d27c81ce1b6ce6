//! DisableKey: disables a key. The change is in effect on all nodes when the call returns.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto;

use super::{Operation, StateRule};
use crate::call::Call;
use crate::propose;

pub struct DisableKey;

impl Operation for DisableKey {
    type Input = kms::DisableKeyRequest;
    type Output = kms::DisableKeyResponse;

    const NAME: &'static str = "DisableKey";
    const READ_ONLY: bool = false;
    const STATES: StateRule = StateRule::EnableOrDisable;
    const EMPTY_REPLY: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::id_or_arn(input.key_id(), "kms:DisableKey")])
    }

    async fn execute(call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        propose::commit(call, proto::DisableKey { key }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}
