//! ListKeys: lists the keys of the caller's account.

use keystead_api::kms;
use keystead_policy::action;
use keystead_region::paging;
use keystead_types::KeyId;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target};

pub struct ListKeys;

impl Operation for ListKeys {
    type Input = kms::ListKeysRequest;
    type Output = kms::ListKeysResponse;

    const NAME: &'static str = "ListKeys";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(_: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::account(action!("kms:ListKeys"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let list = call.paginator(Self::NAME, &[]);
        let after: Option<KeyId> = list.decode_marker(input.marker.as_deref())?;
        let page = list.page(
            paging::page_limit(input.limit, 100, 1000),
            call.view.keys_of(call.account(), after).filter(|_| includes_own_keys(input)),
            |key| key.id.to_string(),
            |key| kms::KeyListEntry {
                key_id: Some(key.id.to_string()),
                key_arn: Some(call.key_arn(key).to_string()),
            },
        )?;
        Ok(kms::ListKeysResponse {
            keys: page.items,
            truncated: Some(page.next_marker.is_some()),
            next_marker: page.next_marker,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().number("limit", input.limit).text("marker", &input.marker)
    }
}

/// Whether the owner filter selects the account's own keys. No other keys are ever listed.
fn includes_own_keys(input: &kms::ListKeysRequest) -> bool {
    let owners = &input.resource_owners;
    owners.is_empty() || owners.contains(&kms::ResourceOwnerType::Self_.into())
}
