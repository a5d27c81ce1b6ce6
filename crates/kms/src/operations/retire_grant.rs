//! RetireGrant: deletes a grant, on behalf of a principal that the grant names.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, ErrorCode, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto;

use super::Operation;
use crate::call::Call;
use crate::propose;

pub struct RetireGrant;

impl Operation for RetireGrant {
    type Input = kms::RetireGrantRequest;
    type Output = kms::RetireGrantResponse;

    const NAME: &'static str = "RetireGrant";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let token = input.grant_token.as_deref();
        match (token, input.key_id.as_deref(), input.grant_id.as_deref()) {
            (Some(token), None, None) => Ok(vec![Target::grant_token(token, "kms:RetireGrant")]),
            (None, Some(key), Some(id)) => Ok(vec![Target::grant(key, id, "kms:RetireGrant")]),
            _ => {
                let text = "You must specify either a grant token, or a key ARN and a grant ID.";
                Err(Error::new(ErrorCode::ValidationException, text))
            }
        }
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    async fn execute(call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let (grant, key) = call.grant(0)?;
        let (key, grant_id) = (Some(key.id.into()), grant.id.bytes().to_vec());
        propose::commit(call, proto::RemoveGrant { key, grant_id }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .text("grantId", &input.grant_id)
            .flag("dryRun", input.dry_run)
    }
}
