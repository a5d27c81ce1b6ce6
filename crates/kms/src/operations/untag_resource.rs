//! UntagResource: removes tags from a key. Ignores tags that the key does not have.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto;

use super::{Operation, StateRule, tags};
use crate::call::Call;
use crate::propose;

pub struct UntagResource;

impl Operation for UntagResource {
    type Input = kms::UntagResourceRequest;
    type Output = kms::UntagResourceResponse;

    const NAME: &'static str = "UntagResource";
    const READ_ONLY: bool = false;
    const STATES: StateRule = StateRule::NotPendingDeletion;
    const EMPTY_REPLY: bool = true;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::id_or_arn(input.key_id(), "kms:UntagResource").tag_keys(&input.tag_keys)])
    }

    fn check(_: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        input.tag_keys.iter().try_for_each(|name| tags::reject_reserved(name))
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        let tag_keys = input.tag_keys.clone();
        propose::commit(call, proto::UntagKey { key, tag_keys }).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id).texts("tagKeys", &input.tag_keys)
    }
}
