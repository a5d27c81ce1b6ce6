//! ListGrants: lists the grants of a key.

use keystead_api::kms;
use keystead_policy::{action, condition};
use keystead_region::paging;
use keystead_state_machine::Grant;
use keystead_types::GrantId;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, grants};

pub struct ListGrants;

impl Operation for ListGrants {
    type Input = kms::ListGrantsRequest;
    type Output = kms::ListGrantsResponse;

    const NAME: &'static str = "ListGrants";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::key_id_or_arn(input.key_id(), action!("kms:ListGrants"))
            .with_bool_condition(condition!("kms:GrantIsForAWSResource"), Some(false));
        (Self, Plan::new([target]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?.id;
        let filters = [&input.grant_id, &input.grantee_principal, &input.grantee_service_principal];
        let [id, grantee, service] = filters.map(Option::as_deref);
        let list = call.paginator(Self::NAME, &[Some(&key.to_string()), id, grantee, service]);
        let after: Option<GrantId> = list.decode_marker(input.marker.as_deref())?;
        if let Some(id) = id {
            grants::find_grant_on_key(call, id)?;
        }
        let page = list.size_limited_page(
            paging::page_limit(input.limit, 50, 100),
            call.view.grants_on(key, after).filter(|grant| matches_filters(call, grant, input)),
            |grant| grant.id.to_string(),
            |grant| grants::to_list_entry(call, grant),
        )?;
        Ok(kms::ListGrantsResponse {
            grants: page.items,
            truncated: Some(page.next_marker.is_some()),
            next_marker: page.next_marker,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .text("grantId", &input.grant_id)
            .text("granteePrincipal", &input.grantee_principal)
            .text("granteeServicePrincipal", &input.grantee_service_principal)
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}

/// Whether a grant matches the request's filters. A renamed grantee matches by its current ARN.
fn matches_filters(call: &Call<'_>, grant: &Grant, input: &kms::ListGrantsRequest) -> bool {
    let id = input.grant_id.as_ref().is_none_or(|id| *id == grant.id.to_string());
    let wanted = [(&input.grantee_principal, false), (&input.grantee_service_principal, true)];
    id && wanted.into_iter().all(|(wanted, service)| {
        let is = |name: &String| {
            grants::display_principal(call, &grant.grantee) == (name.clone(), service)
        };
        wanted.as_ref().is_none_or(is)
    })
}
