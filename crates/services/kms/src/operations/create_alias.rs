//! CreateAlias: creates an alias for a key.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target, TargetName};
use crate::propose;
use crate::publishing::JwksEffect;

pub struct CreateAlias;

impl Operation for CreateAlias {
    type Input = kms::CreateAliasRequest;
    type Output = kms::CreateAliasResponse;

    const NAME: &'static str = "CreateAlias";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules =
        Rules::new(StateRule::NotPendingDeletion).jwks_effect(JwksEffect::Publishes);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let targets = [
            Target::new(TargetName::NewAlias(input.alias_name()), action!("kms:CreateAlias")),
            Target::key_id_or_arn(input.target_key_id(), action!("kms:CreateAlias")),
        ];
        (Self, Plan::new(targets))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let (account, name) = call.alias(0)?;
        let target = Some(call.key(1)?.id.into());
        propose::submit_ignoring_outcome(call, proto::CreateAlias { account, name, target })
            .await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("aliasName", &input.alias_name)
            .text("targetKeyId", &input.target_key_id)
    }
}
