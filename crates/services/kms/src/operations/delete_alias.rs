//! DeleteAlias: deletes an alias, but not its key.

use keystead_api::kms;
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, TargetName};
use crate::propose;
use crate::publishing::JwksEffect;

pub struct DeleteAlias;

impl Operation for DeleteAlias {
    type Input = kms::DeleteAliasRequest;
    type Output = kms::DeleteAliasResponse;

    const NAME: &'static str = "DeleteAlias";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE.jwks_effect(JwksEffect::Withdraws);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let targets = [
            Target::new(TargetName::Alias(input.alias_name()), action!("kms:DeleteAlias")),
            Target::new(TargetName::AliasTarget(input.alias_name()), action!("kms:DeleteAlias")),
        ];
        (Self, Plan::new(targets))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let (account, name) = call.alias(0)?;
        propose::submit_ignoring_outcome(call, proto::DeleteAlias { account, name }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("aliasName", &input.alias_name)
    }
}
