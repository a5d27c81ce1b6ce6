//! ListKeyPolicies: lists the names of a key's policies. The only name is `default`.

use keystead_api::kms;
use keystead_policy::action;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target};

pub struct ListKeyPolicies;

pub(super) const DEFAULT_POLICY_NAME: &str = "default";

impl Operation for ListKeyPolicies {
    type Input = kms::ListKeyPoliciesRequest;
    type Output = kms::ListKeyPoliciesResponse;

    const NAME: &'static str = "ListKeyPolicies";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:ListKeyPolicies"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        // Decode the marker only to reject it: there is no second page, so none was ever issued.
        let list = call.paginator(Self::NAME, &[Some(&call.key(0)?.id.to_string())]);
        list.decode_marker::<String>(input.marker.as_deref())?;
        Ok(kms::ListKeyPoliciesResponse {
            policy_names: vec![DEFAULT_POLICY_NAME.to_owned()],
            truncated: Some(false),
            next_marker: None,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}
