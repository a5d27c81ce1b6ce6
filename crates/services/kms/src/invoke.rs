//! [`Kms::invoke`], through which every wire protocol calls a KMS operation.

use std::sync::LazyLock;

use bytes::Bytes;
use keystead_api::{Error, Message, Wire};
use keystead_audit::{Commit, Event, KMS_SOURCE};
use keystead_auth::authenticate;
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::pipeline::{self, Attempt, Failure, Reply, RequestHandler};
use keystead_region::throttle;
use keystead_state_machine::View;

use crate::call::Call;
use crate::operations::{Operation, Plan, SelectText};
use crate::service::Kms;
use crate::{propose, request_steps};

/// The input of an operation, not validated yet.
pub enum Input<M> {
    Message(M),
    /// Decoded only after the caller is authenticated and within its quota.
    Encoded(Wire, Bytes),
    /// The selected member may be empty, or longer than AWS allows. The protocol must limit it.
    WithAnyLength(M, fn(&mut M) -> &mut Option<Bytes>),
    /// The selected number may be outside AWS's range. The operation must check it.
    WithAnyNumber(M, fn(&mut M) -> &mut Option<i32>),
}

impl<M> From<M> for Input<M> {
    fn from(message: M) -> Self {
        Self::Message(message)
    }
}

impl<M: Message> Input<M> {
    /// Validates the message, except for the field that `unchecked` selects.
    fn validate(self, unchecked: Option<SelectText<M>>) -> Result<M, Error> {
        let field = |message| unchecked.and_then(|select| select(message));
        let mut set_aside = None;
        let mut take = |message: &mut M| {
            set_aside = unchecked.and_then(|select| select(message)).map(std::mem::take)
        };
        let mut message = match self {
            Self::Message(mut message) => {
                take(&mut message);
                keystead_api::validate(message)?
            }
            Self::WithAnyLength(mut message, select) => {
                let data = select(&mut message).replace(Bytes::from_static(b"-"));
                let mut message = keystead_api::validate(message)?;
                *select(&mut message) = data;
                message
            }
            Self::WithAnyNumber(mut message, select) => {
                let number = select(&mut message).take();
                let mut message = keystead_api::validate(message)?;
                *select(&mut message) = number;
                message
            }
            Self::Encoded(wire, body) => keystead_api::decode_adjusted(wire, &body, &mut take)?,
        };
        if let Some((field, text)) = field(&mut message).zip(set_aside) {
            *field = text;
        }
        Ok(message)
    }
}

impl Kms {
    /// Authenticates, throttles, validates, authorises, executes and audits one call of `O`. The
    /// future must be polled to its end, because otherwise a use of a key could lack its audit event.
    pub fn invoke<O: Operation>(
        &self,
        request: &RequestContext,
        input: impl Into<Input<O::Input>>,
    ) -> impl Future<Output = Reply<O::Output>> {
        self.invoke_signed_for::<O>("kms", request, input)
    }

    /// Like [`Self::invoke`], for a part of a request that is signed for another service.
    pub(crate) async fn invoke_signed_for<O: Operation>(
        &self,
        signing_name: &'static str,
        request: &RequestContext,
        input: impl Into<Input<O::Input>>,
    ) -> Reply<O::Output> {
        let input: Input<O::Input> = input.into();
        let unchecked =
            O::UNCHECKED_IN_DEVELOPMENT.filter(|_| self.region.settings.development.is_some());
        let input = LazyLock::new(move || input.validate(unchecked));
        let handler = KmsHandler::<O, _> { kms: self, signing_name, request, input };
        let mut event = request.audit_event(KMS_SOURCE, O::NAME, self.region.name());
        event.read_only = Some(O::READ_ONLY);
        let usage = O::RULES.required_usage.filter(|_| !request.is_part_of_change);
        let key_use = usage.map(|_| self.region.throttle.changes.begin_key_use());
        let reply = pipeline::run(&handler, &self.region, &self.audit, request, event).await;
        if let (Some(key_use), Ok(_)) = (key_use, &reply.result) {
            key_use.succeeded();
        }
        reply
    }

    /// Audits a request that is unreadable or names no operation. Returns the error to send back.
    pub async fn reject(&self, request: &RequestContext, error: Error) -> Error {
        let event = request.audit_event(KMS_SOURCE, "Unknown", self.region.name());
        pipeline::reject(&self.audit, request, event, error).await
    }
}

/// Runs an operation through these steps:
///
/// ```text
/// validate, parse ─ resolve ─ throttle ─ verify recipient ─ authorise ─ semantic checks
///   ─ key usage, state, algorithm ─ approved? ─ dry run? ─ execute
/// ```
struct KmsHandler<'a, O: Operation, F> {
    kms: &'a Kms,
    signing_name: &'static str,
    request: &'a RequestContext,
    /// The first attempt validates the input, and retries reuse it.
    input: LazyLock<Result<O::Input, Error>, F>,
}

impl<O: Operation, F> RequestHandler for KmsHandler<'_, O, F>
where
    F: FnOnce() -> Result<O::Input, Error> + Send,
{
    type Response = O::Output;
    type Fault = Error;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Error> {
        authenticate::authenticate(self.request, &self.kms.region, view, self.signing_name)
            .map(Some)
    }

    /// The compiler copies this function for each operation. To keep the copies small, the steps
    /// that do not depend on `O` are in [`request_steps`].
    async fn execute(&self, attempt: Attempt, event: &mut Event) -> Result<O::Output, Failure> {
        let mut attestation = None;
        let (mut call, is_charged) =
            request_steps::begin_call(self.kms, self.request, O::NAME, attempt)?;
        let input = self.input.as_ref().map_err(Clone::clone)?;
        let (operation, plan) = O::prepare(input);
        event.set_parameters(operation.audit_parameters(input));
        request_steps::check_via_service(&call, &O::RULES)?;
        if O::EMPTY_REPLY && request_steps::already_succeeded(&call)? {
            event.commit = Commit::Repeated;
            return Ok(O::Output::default());
        }

        let Plan { dry_run, executes_in_dry_run, .. } = plan;
        let (_admitted, unsafe_use) = request_steps::authorise(
            &mut call,
            &O::RULES,
            plan,
            is_charged,
            &mut attestation,
            event,
        )
        .await?;
        let output = match replay_response::<O>(&call, input)? {
            Some(output) => {
                event.commit = Commit::Repeated;
                output
            }
            None => {
                operation.check(&call, input)?;
                request_steps::check_keys(&call, &O::RULES).await?;
                request_steps::stop_if_refused(self.request)?;
                operation.check_key_supports(&call, input)?;
                request_steps::check_fips(&call, operation.fips_service(&call), dry_run, event)?;
                request_steps::stop_if_dry_run(dry_run && !executes_in_dry_run)?;
                if !O::READ_ONLY {
                    request_steps::prepare_change_record(&mut call, unsafe_use, event);
                }
                let output = operation.execute(&call, input).await;
                call.record.iter().for_each(|record| record.report_to(event));
                let output = output?;
                request_steps::stop_if_dry_run(dry_run)?;
                if O::READ_ONLY {
                    call.record_key_usage();
                }
                output
            }
        };
        if O::ADDS_MATERIAL {
            propose::wait_for_archive(&call).await?;
        }
        // A command that took effect has carried the record, with the response.
        if event.commit != Commit::Recorded {
            O::audit_response(&call, &output, event);
        }
        request_steps::complete_audit_event(&call, unsafe_use, event);
        if O::RULES.required_usage.is_some() {
            throttle::waive_further_turns();
        }
        Ok(output)
    }
}

/// Returns the original response if this is a retry of a completed request. Executing it again
/// could fail: for example, a key cannot be scheduled for deletion twice.
fn replay_response<O: Operation>(
    call: &Call<'_>,
    input: &O::Input,
) -> Result<Option<O::Output>, Error> {
    if O::READ_ONLY || O::EMPTY_REPLY || call.request.invocation.is_none() {
        return Ok(None);
    }
    let first = call.view.first_result(&call.idempotency_key()?);
    Ok(first.and_then(|first| O::replay_response(call, input, &first)))
}
