//! DescribeKey: returns the metadata of a key. Creates an AWS managed key on first use.

use keystead_api::kms;
use keystead_policy::action;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, TargetName, metadata};

pub struct DescribeKey;

impl Operation for DescribeKey {
    type Input = kms::DescribeKeyRequest;
    type Output = kms::DescribeKeyResponse;

    const NAME: &'static str = "DescribeKey";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE.allowed_via_service();

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let key = TargetName::KeyOrPendingManagedKey(input.key_id());
        (
            Self,
            Plan::new([Target::new(key, action!("kms:DescribeKey"))])
                .grant_tokens(&input.grant_tokens),
        )
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key_metadata = Some(metadata::key_metadata(
            call.key(0)?,
            call.region.name(),
            &call.view,
            call.request.wire,
        ));
        Ok(kms::DescribeKeyResponse { key_metadata })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}
