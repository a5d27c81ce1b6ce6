//! UpdateAlias: points an alias at another key of the same type and usage.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, TargetName};
use crate::propose;
use crate::publishing::JwksEffect;

pub struct UpdateAlias;

impl Operation for UpdateAlias {
    type Input = kms::UpdateAliasRequest;
    type Output = kms::UpdateAliasResponse;

    const NAME: &'static str = "UpdateAlias";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE.jwks_effect(JwksEffect::Publishes);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let targets = [
            Target::new(TargetName::Alias(input.alias_name()), action!("kms:UpdateAlias")),
            Target::new(TargetName::AliasTarget(input.alias_name()), action!("kms:UpdateAlias")),
            Target::key_id_or_arn(input.target_key_id(), action!("kms:UpdateAlias")),
        ];
        (Self, Plan::new(targets))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let (account, name) = call.alias(0)?;
        let target = Some(call.key(2)?.id.into());
        propose::submit_ignoring_outcome(call, proto::UpdateAlias { account, name, target })
            .await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("aliasName", &input.alias_name)
            .text("targetKeyId", &input.target_key_id)
    }
}
