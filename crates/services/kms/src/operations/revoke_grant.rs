//! RevokeGrant: deletes a grant, on behalf of an administrator of the key.

use keystead_api::{Error, kms};
use keystead_policy::{action, condition};
use keystead_state_machine::proto;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, grants};
use crate::propose;

pub struct RevokeGrant;

impl Operation for RevokeGrant {
    type Input = kms::RevokeGrantRequest;
    type Output = kms::RevokeGrantResponse;

    const NAME: &'static str = "RevokeGrant";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::key_id_or_arn(input.key_id(), action!("kms:RevokeGrant"))
            .with_bool_condition(condition!("kms:GrantIsForAWSResource"), Some(false));
        (Self, Plan::new([target]).dry_run(input.dry_run()))
    }

    fn check(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        grants::find_grant_on_key(call, input.grant_id()).map(|_| ())
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let grant = grants::find_grant_on_key(call, input.grant_id())?;
        let (key, grant_id) = (Some(grant.key.into()), grant.id.bytes().to_vec());
        propose::submit_ignoring_outcome(call, proto::RemoveGrant { key, grant_id }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .text("grantId", &input.grant_id)
            .flag("dryRun", input.dry_run)
    }
}
