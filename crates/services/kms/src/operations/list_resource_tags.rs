//! ListResourceTags: lists the tags of a key.

use keystead_api::kms;
use keystead_policy::action;
use keystead_region::paging;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target};

pub struct ListResourceTags;

impl Operation for ListResourceTags {
    type Input = kms::ListResourceTagsRequest;
    type Output = kms::ListResourceTagsResponse;

    const NAME: &'static str = "ListResourceTags";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:ListResourceTags"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let list = call.paginator(Self::NAME, &[Some(&key.id.to_string())]);
        let after: Option<String> = list.decode_marker(input.marker.as_deref())?;
        let page = list.page(
            paging::page_limit(input.limit, 50, 50),
            key.tags.iter().filter(|(name, _)| Some(*name) > after.as_deref()),
            |(name, _)| (*name).to_owned(),
            |(name, value)| kms::Tag {
                tag_key: Some(name.to_owned()),
                tag_value: Some(value.to_owned()),
            },
        )?;
        Ok(kms::ListResourceTagsResponse {
            tags: page.items,
            truncated: Some(page.next_marker.is_some()),
            next_marker: page.next_marker,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}
