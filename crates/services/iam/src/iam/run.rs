//! Runs an IAM operation: decode, validate, authorise, then read or propose, then audit.

use futures::future::BoxFuture;
use keystead_api::query as wire;
use keystead_api::query::{Fault, IAM_NAMESPACE, messages};
use keystead_audit::{Event, Parameters};
use keystead_auth::author::Author;
use keystead_auth::pipeline::Failure;
use keystead_policy::Action;
use keystead_region::change_record::ChangeRecord;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::outcome;

use super::call::Call;
use super::{Change, Operation, Query, rejections};
use crate::query_call::{AttemptResult, QueryCall};

pub(super) fn run_query<'a, O: Query>(
    request: &'a QueryCall<'a>,
    event: &'a mut Event,
) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async move {
        let input: O = decode_and_authorise(request, event)?;
        if let Some(wanted) = input.shown_uses(new_call(request, &request.view, O::ACTION)) {
            // IAM's responses have no member that could name a gap.
            if let Some(warning) = request.region.gather_uses(wanted).await.audit_warning() {
                event.add_warning(&warning);
            }
        }
        let output = input.respond(new_call(request, &request.view, O::ACTION))?;
        Ok(encode::<O>(request, &output))
    })
}

/// Proposes a change, and responds once it is applied.
pub(super) fn run_change<'a, O: Change>(
    request: &'a QueryCall<'a>,
    event: &'a mut Event,
) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async move {
        event.read_only = Some(false);
        let input: O = decode_and_authorise(request, event)?;
        let operation = input.command(new_call(request, &request.view, O::ACTION))?;
        let principal = &request.caller.principal;
        let author = Author { caller: &request.caller, view: &request.view };
        let request_id = request
            .request
            .idempotency_key(principal, O::OPERATION, &request.view)
            .map_err(Fault::from)?;
        let command = author.command(request_id, operation);
        let _step = request.request.trace.child_span("commit");
        let record = ChangeRecord::new(event.clone());
        if size_of::<O::Output>() > 0
            && let Some((view, outcome)) = RegionServer::preview(&request.view, &command)
            && let Ok(expected) = input.respond(new_call(request, &view, O::ACTION), &outcome)
        {
            record.event().set_response(O::audit_response(&expected));
        }
        let applied = request.region.propose_recorded(command, Some(&record)).await;
        record.report_to(event);
        let applied = applied.map_err(Fault::from)?;
        event.set_log_index(applied.index);
        match applied.outcome.result {
            Some(outcome::Result::Stale(_)) => Err(Failure::Stale),
            Some(outcome::Result::Rejected(rejected)) => {
                Err(rejections::to_fault(rejected.reason(), &input).into())
            }
            Some(outcome) => {
                let view = request.region.view();
                let output = input.respond(new_call(request, &view, O::ACTION), &outcome)?;
                event.set_response(O::audit_response(&output));
                Ok(encode::<O>(request, &output))
            }
            None => Err(messages::internal().into()),
        }
    })
}

fn decode_and_authorise<O: Operation>(
    request: &QueryCall<'_>,
    event: &mut Event,
) -> Result<O, Fault> {
    let input: O = wire::decode(request.params)?;
    event.set_parameters(Parameters::from_message(&input));
    let call = new_call(request, &request.view, O::ACTION);
    let mut resources = vec![input.target(call)?];
    resources.extend(input.second_target(call));
    request.authoriser().check(&mut resources, event)?;
    drop(resources);
    event.is_authorised = true;
    Ok(input)
}

/// Authorises `action` on the request's `UserName` or `RoleName`, or on `*` if it has neither. Then
/// fails if the named user or role does not exist.
pub fn authorise_on_named_entity(
    request: &QueryCall<'_>,
    action: Action,
    event: &mut Event,
) -> Result<(), Fault> {
    let call = new_call(request, &request.view, action);
    let [user, role] = ["UserName", "RoleName"].map(|name| request.params.get(name));
    let resource = match (user, role) {
        (Some(name), _) => call.user_resource(name),
        (None, Some(name)) => call.role_resource(name),
        (None, None) => call.wildcard_resource(),
    };
    request.authoriser().check(&mut [resource], event)?;
    user.map(|name| call.user(name)).transpose()?;
    role.map(|name| call.role(name)).transpose()?;
    Ok(())
}

fn new_call<'a>(request: &'a QueryCall<'_>, view: &'a View, action: Action) -> Call<'a> {
    Call {
        action,
        region: request.region,
        view,
        principal: &request.caller.principal,
        request: Some(request),
    }
}

fn encode<O: Operation>(request: &QueryCall<'_>, output: &O::Output) -> String {
    request.format.encode_reply(O::OPERATION, IAM_NAMESPACE, request.request_id, output)
}
