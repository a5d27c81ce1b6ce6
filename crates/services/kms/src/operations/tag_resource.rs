//! TagResource: adds tags to a key, or updates existing tags.

use keystead_api::{Error, kms};
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{
    Call, DeferredResult, Failure, Operation, Parameters, Plan, Rules, StateRule, Target,
    require_valid, tags,
};
use crate::{propose, tang};

pub struct TagResource {
    tags: DeferredResult<tags::Tags>,
}

impl Operation for TagResource {
    type Input = kms::TagResourceRequest;
    type Output = kms::TagResourceResponse;

    const NAME: &'static str = "TagResource";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::NotPendingDeletion);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::key_id_or_arn(input.key_id(), action!("kms:TagResource"))
            .with_tags(&input.tags);
        let second_action = tang::action_for_tags(input.tags.iter().map(kms::Tag::tag_key));
        (Self { tags: tags::parse(&input.tags) }, Plan::new([target]).second_action(second_action))
    }

    fn check(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        tags::check_count(call, require_valid(&self.tags)?)
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        let change = proto::TagKey { key, tags: self.tags?, ignores_tags: call.ignores_tags() };
        propose::submit_ignoring_outcome(call, change).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .list("tags", tags::audit_parameters(&input.tags))
    }
}
