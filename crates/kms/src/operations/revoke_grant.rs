//! RevokeGrant: deletes a grant, on behalf of an administrator of the key.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms, messages};
use keystead_region::audit::Parameters;
use keystead_state::proto;

use super::Operation;
use crate::call::Call;
use crate::propose;

pub struct RevokeGrant;

impl Operation for RevokeGrant {
    type Input = kms::RevokeGrantRequest;
    type Output = kms::RevokeGrantResponse;

    const NAME: &'static str = "RevokeGrant";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![
            Target::id_or_arn(input.key_id(), "kms:RevokeGrant")
                .flag("kms:GrantIsForAWSResource", Some(false)),
        ])
    }

    fn check(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let key = call.key(0)?.id;
        let grant = input.grant_id().parse().ok().and_then(|id| call.view.grant(&id));
        match grant.filter(|grant| grant.key == key) {
            Some(_) => Ok(()),
            None => Err(messages::grant_not_found(input.grant_id())),
        }
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let grant = input.grant_id().parse().ok().and_then(|id| call.view.grant(&id));
        let grant = grant.ok_or_else(|| messages::grant_not_found(input.grant_id()))?;
        let (key, grant_id) = (Some(grant.key.into()), grant.id.bytes().to_vec());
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
