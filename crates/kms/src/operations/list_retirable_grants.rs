//! ListRetirableGrants: lists the grants, on any key, that a principal may retire.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms, messages};
use keystead_region::audit::Parameters;
use keystead_region::paging::{self, List};
use keystead_types::GrantId;

use super::{Operation, grants};
use crate::call::Call;

pub struct ListRetirableGrants;

impl Operation for ListRetirableGrants {
    type Input = kms::ListRetirableGrantsRequest;
    type Output = kms::ListRetirableGrantsResponse;

    const NAME: &'static str = "ListRetirableGrants";
    const READ_ONLY: bool = true;
    const RECORDS_RESOURCES: bool = false;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        Ok(vec![Target::retiring_principal(retiring_principal(input)?, "kms:ListRetirableGrants")])
    }

    fn check(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        paginator(call, input).after::<GrantId>(input.marker.as_deref()).map(|_| ())
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let list = paginator(call, input);
        let after: Option<GrantId> = list.after(input.marker.as_deref())?;
        let (account, service) = (call.account(), call.caller.principal.service());
        let itself =
            service.is_some_and(|name| name.as_str() == input.retiring_service_principal());
        let all = input.retiring_principal.is_some() || itself;
        let retiring =
            grants::principal(retiring_principal(input)?, input.retiring_principal.is_none())?;
        // Grants store users and roles by unique id. An unknown principal matches no grant.
        let id = retiring.parse().ok().and_then(|arn| call.view.unique_id(&arn));
        let page = list.sized_page(
            paging::limit(input.limit, 50, 100),
            call.view
                .grants_retirable_by(id.as_deref().unwrap_or(&retiring), after)
                // Only a service itself sees all its grants; others see those their account issued.
                .filter(|grant| all || grant.issuing_account == account),
            |grant| grant.id.to_string(),
            |grant| grants::entry(call, grant),
        )?;
        Ok(kms::ListRetirableGrantsResponse {
            grants: page.items,
            truncated: Some(page.next_marker.is_some()),
            next_marker: page.next_marker,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("retiringPrincipal", &input.retiring_principal)
            .text("retiringServicePrincipal", &input.retiring_service_principal)
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}

fn paginator<'a>(call: &'a Call<'_>, input: &kms::ListRetirableGrantsRequest) -> List<'a> {
    let (principal, service) = (&input.retiring_principal, &input.retiring_service_principal);
    let arguments = [principal.as_deref(), service.as_deref()];
    call.paginator(ListRetirableGrants::NAME, &arguments)
}

/// Returns the retiring principal or retiring service principal that the request names.
fn retiring_principal(input: &kms::ListRetirableGrantsRequest) -> Result<&str, Error> {
    grants::at_most_one_of(
        input.retiring_principal.as_deref(),
        input.retiring_service_principal.as_deref(),
        "RetiringPrincipal",
        "RetiringServicePrincipal",
    )?
    .ok_or_else(|| messages::required_member("retiringPrincipal"))
}
