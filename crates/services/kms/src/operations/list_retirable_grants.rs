//! ListRetirableGrants: lists the grants, on any key, that a principal may retire.

use keystead_api::{Error, kms, messages};
use keystead_policy::action;
use keystead_region::paging;
use keystead_types::GrantId;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, TargetName, grants};

pub struct ListRetirableGrants;

impl Operation for ListRetirableGrants {
    type Input = kms::ListRetirableGrantsRequest;
    type Output = kms::ListRetirableGrantsResponse;

    const NAME: &'static str = "ListRetirableGrants";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let name = retiring_principal(input).map(TargetName::RetiringPrincipal);
        let targets = name.map(|name| [Target::new(name, action!("kms:ListRetirableGrants"))]);
        (Self, targets.map_or_else(Plan::invalid, Plan::new))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let filters = [&input.retiring_principal, &input.retiring_service_principal];
        let list = call.paginator(Self::NAME, &filters.map(Option::as_deref));
        let after: Option<GrantId> = list.decode_marker(input.marker.as_deref())?;
        let (account, service) = (call.account(), call.caller.principal.service());
        let itself =
            service.is_some_and(|name| name.as_str() == input.retiring_service_principal());
        let all = input.retiring_principal.is_some() || itself;
        let retiring = grants::normalise_principal(
            retiring_principal(input)?,
            input.retiring_principal.is_none(),
        )?;
        // Grants store users and roles by unique id. An unknown principal matches no grant.
        let id = retiring.parse().ok().and_then(|arn| call.view.unique_id(&arn));
        let page = list.size_limited_page(
            paging::page_limit(input.limit, 50, 100),
            call.view
                .grants_retirable_by(id.as_deref().unwrap_or(&retiring), after)
                // If the request names a service principal, only that service sees all grants.
                // Other callers see only the grants that their own account issued.
                .filter(|grant| all || grant.issuing_account == account),
            |grant| grant.id.to_string(),
            |grant| grants::to_list_entry(call, grant),
        )?;
        Ok(kms::ListRetirableGrantsResponse {
            grants: page.items,
            truncated: Some(page.next_marker.is_some()),
            next_marker: page.next_marker,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("retiringPrincipal", &input.retiring_principal)
            .text("retiringServicePrincipal", &input.retiring_service_principal)
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}

/// Returns the retiring principal or retiring service principal that the request names.
fn retiring_principal(input: &kms::ListRetirableGrantsRequest) -> Result<&str, Error> {
    grants::at_most_one_of(
        input.retiring_principal.as_deref(),
        input.retiring_service_principal.as_deref(),
        "RetiringPrincipal",
        "RetiringServicePrincipal",
    )?
    .ok_or_else(|| messages::missing_required_field("retiringPrincipal"))
}
