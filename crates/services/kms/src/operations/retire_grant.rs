//! RetireGrant: deletes a grant, on behalf of a principal that the grant names.

use keystead_api::{Error, ErrorCode, kms};
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, TargetName};
use crate::propose;

pub struct RetireGrant;

impl Operation for RetireGrant {
    type Input = kms::RetireGrantRequest;
    type Output = kms::RetireGrantResponse;

    const NAME: &'static str = "RetireGrant";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let name = match (&input.grant_token, &input.key_id, &input.grant_id) {
            (Some(token), None, None) => TargetName::GrantToken(token),
            (None, Some(key), Some(id)) => TargetName::Grant { key, id },
            _ => {
                let text = "You must specify either a grant token, or a key ARN and a grant ID.";
                return (Self, Plan::invalid(Error::new(ErrorCode::ValidationException, text)));
            }
        };
        (Self, Plan::new([Target::new(name, action!("kms:RetireGrant"))]).dry_run(input.dry_run()))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let (grant, key) = call.grant(0)?;
        let (key, grant_id) = (Some(key.id.into()), grant.id.bytes().to_vec());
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
