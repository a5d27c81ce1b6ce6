//! DescribeKey: returns the metadata of a key. Creates an AWS managed key on first use.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;

use super::{Operation, metadata};
use crate::call::Call;

pub struct DescribeKey;

impl Operation for DescribeKey {
    type Input = kms::DescribeKeyRequest;
    type Output = kms::DescribeKeyResponse;

    const NAME: &'static str = "DescribeKey";
    const READ_ONLY: bool = true;
    const ALLOWED_VIA_SERVICE: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::key_alias_or_pending(input.key_id(), "kms:DescribeKey")])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    async fn execute(call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key_metadata =
            Some(metadata::key_metadata(call.key(0)?, call.region.name(), &call.view));
        Ok(kms::DescribeKeyResponse { key_metadata })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}
