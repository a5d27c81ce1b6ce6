//! Changes the state for the routes that are no operation of KMS: those of tokens and of mounts.

use keystead_api::{Error, ErrorCode};
use keystead_audit::Event;
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::planned_request::{self, PlannedRequest};
use keystead_region::throttle::Class;
use keystead_state_machine::View;

use crate::call::{EVENT_SOURCE, Output, Services};
use crate::fault::Fault;

pub(crate) type Planned = planned_request::Planned<Output>;

pub(crate) async fn run(
    Services { region, audit, .. }: Services<'_>,
    context: &RequestContext,
    name: &'static str,
    plan: &(dyn Fn(&Caller, &View, &mut Event) -> Result<Planned, Error> + Sync),
) -> Result<Output, Fault> {
    let request = PlannedRequest {
        region,
        audit,
        context,
        signing_name: "kms",
        source: EVENT_SOURCE,
        name,
        quota: Class::Iam,
        is_read_only: false,
    };
    Ok(request.run(&|caller, view, event| plan(caller, view, event)).await?)
}

pub(crate) fn invalid(text: impl Into<String>) -> Error {
    Error::new(ErrorCode::ValidationException, text.into())
}

pub(crate) fn denied(text: impl Into<String>) -> Error {
    Error::new(ErrorCode::AccessDeniedException, text.into())
}
