//! ListKeyPolicies: lists the names of a key's policies. The only name is `default`.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;

use super::Operation;
use crate::call::Call;

pub struct ListKeyPolicies;

pub(super) const DEFAULT_POLICY_NAME: &str = "default";

impl Operation for ListKeyPolicies {
    type Input = kms::ListKeyPoliciesRequest;
    type Output = kms::ListKeyPoliciesResponse;

    const NAME: &'static str = "ListKeyPolicies";
    const READ_ONLY: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::id_or_arn(input.key_id(), "kms:ListKeyPolicies")])
    }

    fn check(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        // There is never a second page, so no marker is valid.
        let list = call.paginator(Self::NAME, &[Some(&call.key(0)?.id.to_string())]);
        list.after::<String>(input.marker.as_deref()).map(|_| ())
    }

    async fn execute(_: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        Ok(kms::ListKeyPoliciesResponse {
            policy_names: vec![DEFAULT_POLICY_NAME.to_owned()],
            truncated: Some(false),
            next_marker: None,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}
