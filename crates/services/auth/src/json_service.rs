//! What the small services in the protocol AWS JSON share: decoding, errors and the steps of a read.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use keystead_api::cbor::{self, CborError, Schema};
use keystead_api::{Error, Wire, messages};
use keystead_audit::{AuditTrail, Event};
use keystead_policy::Action;
use keystead_region::region::RegionServer;
use keystead_region::throttle::Class;
use keystead_state_machine::View;
use keystead_telemetry::RequestTrace;
use keystead_types::json_operation::{Declaration, JsonService, Work};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::authenticate::authenticate;
use crate::authorise::Authoriser;
use crate::caller::Caller;
use crate::condition_values::ConditionValues;
use crate::conditions::{ConditionInputs, RequestSource};
use crate::context::{Invocation, RequestContext};
use crate::pipeline::{self, Attempt, Failure, Reply, RequestHandler, ServiceError};
use crate::planned_request::PlannedRequest;
use crate::resource::Resource;

const DENIAL: &str = "AccessDeniedException";
const MAX_WORD_BYTES: usize = 64;
const MAX_MESSAGE_BYTES: usize = 400;

/// A request to one of the services, with what the pipeline needs for it.
#[derive(Clone, Copy)]
pub struct JsonRequest<'a> {
    pub region: &'a RegionServer,
    pub audit: &'a AuditTrail,
    pub context: &'a RequestContext,
}

/// Decodes, authorises and answers a request, once its caller is known and within its quota.
pub trait Responder: Sync {
    /// Whether the request only runs other requests. Each of those then counts as a concurrent request
    /// of the account, and this one does not.
    const RUNS_OTHER_REQUESTS: bool = false;

    fn respond(
        &self,
        view: Arc<View>,
        caller: Caller,
        event: &mut Event,
    ) -> impl Future<Output = Result<Bytes, Failure<Fault>>> + Send;
}

impl<'a> JsonRequest<'a> {
    /// Authenticates, throttles, executes and audits an operation that changes nothing.
    pub async fn read(
        self,
        operation: Declaration,
        responder: &impl Responder,
    ) -> Reply<Bytes, Fault> {
        let event = self.audit_event(operation.service, operation.name);
        let handler = Handler { request: self, operation, responder };
        pipeline::run(&handler, self.region, self.audit, self.context, event).await
    }

    /// Like [`Self::read`], for an operation whose responder makes each change in a request of its own.
    pub async fn change_in_parts(
        self,
        operation: Declaration,
        responder: &impl Responder,
    ) -> Reply<Bytes, Fault> {
        let mut event = self.audit_event(operation.service, operation.name);
        event.read_only = Some(false);
        let handler = Handler { request: self, operation, responder };
        pipeline::run(&handler, self.region, self.audit, self.context, event).await
    }

    /// Returns the context for one part of such an operation. If the client retries the request, the
    /// part with the same name counts as a retry too.
    pub fn context_for_part(self, part_name: &str) -> Result<Box<RequestContext>, Error> {
        let mut context = Box::new(self.context.for_next_item(RequestTrace::start(None))?);
        context.invocation = self.context.invocation.as_ref().map(|whole| Invocation {
            id: whole.id.clone(),
            body: whole.body.clone(),
            query: format!("{}&part={part_name}", whole.query),
        });
        Ok(context)
    }

    /// Prepares an operation that may propose a command.
    pub fn planned(self, operation: Declaration) -> PlannedRequest<'a> {
        PlannedRequest {
            region: self.region,
            audit: self.audit,
            context: self.context,
            signing_name: operation.service.signing_name,
            source: operation.service.event_source,
            name: operation.name,
            quota: quota_for(operation.work),
            is_read_only: !operation.is_change(),
        }
    }

    /// Records a request that no operation gets, and returns what to answer.
    pub async fn reject(self, service: &JsonService, fault: Fault) -> Fault {
        pipeline::reject(self.audit, self.context, self.audit_event(service, "Unknown"), fault)
            .await
    }

    pub fn audit_event(self, service: &JsonService, name: &'static str) -> Box<Event> {
        self.context.audit_event(service.event_source, name, self.region.name())
    }
}

fn quota_for(work: Work) -> Class {
    match work {
        Work::Read | Work::LongRead => Class::Lists,
        Work::Check | Work::Change => Class::Iam,
        Work::StoredKeyChange => Class::Keys,
    }
}

struct Handler<'a, R> {
    request: JsonRequest<'a>,
    operation: Declaration,
    responder: &'a R,
}

impl<R: Responder> RequestHandler for Handler<'_, R> {
    type Response = Bytes;
    type Fault = Fault;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Fault> {
        let JsonRequest { region, context, .. } = self.request;
        Ok(Some(authenticate(context, region, view, self.operation.service.signing_name)?))
    }

    async fn execute(&self, attempt: Attempt, event: &mut Event) -> Result<Bytes, Failure<Fault>> {
        let caller = attempt.caller.ok_or_else(|| Fault::from(messages::internal()))?;
        let account = caller.principal.account();
        let throttle = &self.request.region.throttle;
        throttle.charge_quota(account, quota_for(self.operation.work)).map_err(Fault::from)?;
        let admitted = (!R::RUNS_OTHER_REQUESTS).then(|| throttle.admit(account));
        let _admitted = admitted.transpose().map_err(Fault::from)?;
        self.responder.respond(attempt.view, caller, event).await
    }
}

/// Like [`decode`], for a body that may be CBOR.
pub fn decode_request<T: DeserializeOwned>(
    request: &RequestContext,
    body: &[u8],
    max_kib: usize,
) -> Result<T, Fault> {
    decode(&json_of(request, body, max_kib)?, max_kib)
}

/// Returns the body of a request as JSON.
pub fn json_of<'a>(
    request: &RequestContext,
    body: &'a [u8],
    max_kib: usize,
) -> Result<Cow<'a, [u8]>, Fault> {
    if request.wire != Wire::Cbor {
        return Ok(Cow::Borrowed(body));
    }
    check_size(body, max_kib)?;
    cbor::to_json(body, Schema::UNKNOWN, max_kib).map(Cow::Owned).map_err(|error| match error {
        CborError::TooLarge(_) => Fault::new("ValidationException", error.to_string()),
        _ => Error::from(error).into(),
    })
}

/// Decodes JSON of at most `max_kib` KiB. An empty body means `{}`.
pub fn decode<T: DeserializeOwned>(body: &[u8], max_kib: usize) -> Result<T, Fault> {
    check_size(body, max_kib)?;
    serde_json::from_slice(if body.is_empty() { b"{}" } else { body })
        .map_err(|error| Fault::new("SerializationException", describe_error(&error)))
}

/// Returns the parser's message. It may quote the name or the value of a member, which are shortened.
pub fn describe_error(error: &serde_json::Error) -> String {
    let message = error.to_string();
    let words = message.split(' ').map(|word| without_middle(word, MAX_WORD_BYTES));
    // A name can have spaces. The end of the message says what was expected, and where.
    without_middle(&Vec::from_iter(words).join(" "), MAX_MESSAGE_BYTES).into_owned()
}

fn without_middle(text: &str, max_bytes: usize) -> Cow<'_, str> {
    if text.len() <= max_bytes {
        return Cow::Borrowed(text);
    }
    let start = &text[..text.floor_char_boundary(max_bytes / 2)];
    let end = &text[text.floor_char_boundary(text.len() - max_bytes / 2)..];
    Cow::Owned(format!("{start}...{end}"))
}

fn check_size(body: &[u8], max_kib: usize) -> Result<(), Fault> {
    if body.len() > max_kib * 1024 {
        let text = format!("The request is larger than {max_kib} KiB.");
        return Err(Fault::new("ValidationException", text));
    }
    Ok(())
}

/// Authorises an action on the caller's whole account.
pub fn authorise(
    (region, view): (&RegionServer, &View),
    (request, caller): (&RequestContext, &Caller),
    action: Action,
    event: &mut Event,
) -> Result<(), Error> {
    let no_values = ConditionValues::default();
    authorise_with_values((region, view), (request, caller), action, no_values, event)
}

/// Like [`authorise`], for a request whose parameters set condition keys.
pub fn authorise_with_values(
    (region, view): (&RegionServer, &View),
    (request, caller): (&RequestContext, &Caller),
    action: Action,
    condition_values: ConditionValues<'_>,
    event: &mut Event,
) -> Result<(), Error> {
    let principal = &caller.principal;
    if caller.via_service().is_some() {
        return Err(messages::access_denied_via_service(principal, action.name()));
    }
    let inputs = ConditionInputs {
        view,
        region: region.name(),
        principal: Some(principal),
        session: caller.session.as_deref(),
        source: RequestSource::Request(request),
    };
    let account = Resource::whole_account(action, principal.account());
    let mut resources = [Resource { condition_values, ..account }];
    Authoriser::new(principal, inputs).check(&mut resources, event)
}

#[derive(Debug, Clone)]
pub struct Fault {
    code: &'static str,
    pub http_status: u16,
    message: String,
    is_denial: bool,
}

impl Fault {
    /// Returns an error of the client.
    pub fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, http_status: 400, message: message.into(), is_denial: code == DENIAL }
    }

    /// Returns a denial with a more precise code. The audit trail has it as `AccessDenied`.
    pub fn denial(code: &'static str, message: impl Into<String>) -> Self {
        Self { is_denial: true, ..Self::new(code, message) }
    }

    pub fn unknown_operation() -> Self {
        Self::new("UnknownOperationException", "There is no such operation.")
    }

    pub fn message(&self) -> &str {
        &self.message
    }

    pub fn to_aws_json(&self) -> Bytes {
        json!({ "__type": self.code, "message": self.message }).to_string().into()
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let code = match error.code().as_str() {
            "KMSInternalException" => "InternalFailure",
            code => code,
        };
        Self { http_status: error.http_status(), ..Self::new(code, error.message_or_fallback()) }
    }
}

impl ServiceError for Fault {
    fn code_name(&self) -> &'static str {
        self.code
    }

    fn is_denial(&self) -> bool {
        self.is_denial
    }

    fn audit_fields(&self) -> (Cow<'static, str>, Option<&str>) {
        (if self.is_denial() { "AccessDenied" } else { self.code }.into(), Some(&self.message))
    }

    fn audit_write_error() -> Self {
        messages::internal().into()
    }
}
