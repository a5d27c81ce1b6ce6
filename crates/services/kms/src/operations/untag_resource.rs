//! UntagResource: removes tags from a key. Ignores tags that the key does not have.

use keystead_api::{Error, kms};
use keystead_policy::action;
use keystead_state_machine::proto;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target, tags};
use crate::{propose, tang};

pub struct UntagResource;

impl Operation for UntagResource {
    type Input = kms::UntagResourceRequest;
    type Output = kms::UntagResourceResponse;

    const NAME: &'static str = "UntagResource";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::NotPendingDeletion);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::key_id_or_arn(input.key_id(), action!("kms:UntagResource"));
        let second_action = tang::action_for_tags(input.tag_keys.iter().map(String::as_str));
        let plan = Plan::new([target.with_removed_tag_keys(&input.tag_keys)]);
        (Self, plan.second_action(second_action))
    }

    fn check(&self, _: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        input.tag_keys.iter().try_for_each(|name| tags::reject_reserved_tag_key(name))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = Some(call.key(0)?.id.into());
        let tag_keys = input.tag_keys.clone();
        let change = proto::UntagKey { key, tag_keys, ignores_tags: call.ignores_tags() };
        propose::submit_ignoring_outcome(call, change).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id).text_list("tagKeys", &input.tag_keys)
    }
}
