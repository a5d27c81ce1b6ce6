//! GetKeyPolicy: returns the submitted policy text, in which renamed users have their new names.

use keystead_api::{Error, ErrorCode, kms};
use keystead_policy::{action, condition};
use keystead_region::policy_text;

use super::list_key_policies::DEFAULT_POLICY_NAME;
use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target};

pub struct GetKeyPolicy;

impl Operation for GetKeyPolicy {
    type Input = kms::GetKeyPolicyRequest;
    type Output = kms::GetKeyPolicyResponse;

    const NAME: &'static str = "GetKeyPolicy";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let name = input.policy_name.as_deref().unwrap_or(DEFAULT_POLICY_NAME);
        let target = Target::key_id_or_arn(input.key_id(), action!("kms:GetKeyPolicy"))
            .with_condition(condition!("kms:PolicyName"), name);
        (Self, Plan::new([target]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        check_policy_name(input.policy_name.as_deref())?;
        Ok(kms::GetKeyPolicyResponse {
            policy: Some(policy_text::policy_with_current_arns(&call.view, &call.key(0)?.policy)),
            policy_name: Some(DEFAULT_POLICY_NAME.to_owned()),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id).text("policyName", &input.policy_name)
    }
}

/// Rejects any policy name other than `default`.
pub(super) fn check_policy_name(name: Option<&str>) -> Result<(), Error> {
    match name {
        None | Some(DEFAULT_POLICY_NAME) => Ok(()),
        Some(_) => Err(Error::new(ErrorCode::ValidationException, "Invalid policy name")),
    }
}
