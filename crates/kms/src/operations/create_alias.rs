//! CreateAlias: creates an alias for a key.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto;

use super::{Operation, StateRule};
use crate::call::Call;
use crate::propose;
use crate::publishing::Publishing;

pub struct CreateAlias;

impl Operation for CreateAlias {
    type Input = kms::CreateAliasRequest;
    type Output = kms::CreateAliasResponse;

    const NAME: &'static str = "CreateAlias";
    const READ_ONLY: bool = false;
    const STATES: StateRule = StateRule::NotPendingDeletion;
    const EMPTY_REPLY: bool = true;
    const PUBLISHING: Publishing = Publishing::Publishes;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![
            Target::new_alias(input.alias_name(), "kms:CreateAlias"),
            Target::id_or_arn(input.target_key_id(), "kms:CreateAlias"),
        ])
    }

    async fn execute(call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let (account, name) = call.alias(0)?;
        let target = Some(call.key(1)?.id.into());
        propose::commit(call, proto::CreateAlias { account, name, target }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("aliasName", &input.alias_name)
            .text("targetKeyId", &input.target_key_id)
    }
}
