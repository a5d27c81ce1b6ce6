//! The part of CloudTrail's API that reads the trail, in the protocol AWS JSON 1.1.

mod gap_events;
mod lookup_events;
mod trails;
mod unsupported;

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use keystead_api::cbor::Schema;
use keystead_api::shape::Kind;
use keystead_api::{MAX_REQUEST_KIB, messages};
use keystead_audit::{Event, Parameters};
use keystead_audit_api::{SEARCH_OPERATION, TARGET_PREFIX};
use keystead_auth::authenticate::authenticate;
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{self, Fault};
use keystead_auth::pipeline::{self, Attempt, Failure, Reply, RequestHandler};
use keystead_policy::{Action, action};
use keystead_region::throttle::Class;
use keystead_state_machine::View;
use keystead_types::AccountId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::service::CloudTrail;

/// What the older SDKs put before `TARGET_PREFIX`.
const NAMESPACE: &str = "com.amazonaws.cloudtrail.v20131101.";
const EVENT_SOURCE: &str = "cloudtrail.amazonaws.com";
const MAX_SEARCHES_PER_ACCOUNT: usize = 2;
const MAX_BODY_KIB: usize = 32;

/// The operations, and the permission that each needs.
const OPERATIONS: [(&str, Action); 4] = [
    ("LookupEvents", action!("cloudtrail:LookupEvents")),
    (SEARCH_OPERATION, action!("cloudtrail:LookupEvents")),
    ("DescribeTrails", action!("cloudtrail:DescribeTrails")),
    ("ListPublicKeys", action!("cloudtrail:ListPublicKeys")),
];

/// Returns the operation in an `x-amz-target` header, if that is meant for CloudTrail.
pub fn operation_of_target(target: &str) -> Option<&str> {
    target.strip_prefix(NAMESPACE).unwrap_or(target).strip_prefix(TARGET_PREFIX)
}

/// Names the blobs and timestamps in the output of an operation, for CBOR.
pub fn output_schema(operation: &str) -> Schema {
    match operation {
        "LookupEvents" => Schema::ByName(&[("EventTime", Kind::Timestamp)]),
        "ListPublicKeys" => Schema::ByName(&[
            ("Value", Kind::Blob),
            ("ValidityStartTime", Kind::Timestamp),
            ("ValidityEndTime", Kind::Timestamp),
        ]),
        _ => Schema::UNKNOWN,
    }
}

impl CloudTrail {
    /// Authenticates, throttles, authorises, executes and audits one call.
    pub fn invoke<'a>(
        self: &'a Arc<Self>,
        request: &'a RequestContext,
        operation: &'a str,
        body: Bytes,
    ) -> BoxFuture<'a, Reply<Bytes, Fault>> {
        Box::pin(async move {
            let known = OPERATIONS.into_iter().find(|(name, _)| *name == operation);
            let (name, action) = known.unzip();
            let name = name.unwrap_or_else(|| unsupported::event_name(operation));
            let event = request.audit_event(EVENT_SOURCE, name, self.region.name());
            let handler = Handler { service: self, request, name, action, body };
            pipeline::run(&handler, &self.region, &self.trail, request, event).await
        })
    }
}

struct Handler<'a> {
    service: &'a Arc<CloudTrail>,
    request: &'a RequestContext,
    name: &'static str,
    /// `None` for an operation that Keystead lacks.
    action: Option<Action>,
    body: Bytes,
}

impl RequestHandler for Handler<'_> {
    type Response = Bytes;
    type Fault = Fault;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Fault> {
        Ok(Some(authenticate(self.request, &self.service.region, view, "cloudtrail")?))
    }

    async fn execute(&self, attempt: Attempt, event: &mut Event) -> Result<Bytes, Failure<Fault>> {
        Ok(self.respond(attempt, event).await?)
    }
}

impl Handler<'_> {
    async fn respond(&self, attempt: Attempt, event: &mut Event) -> Result<Bytes, Fault> {
        let (service, Attempt { view, caller, .. }) = (self.service, attempt);
        let caller = caller.ok_or_else(messages::internal)?;
        let account = caller.principal.account();
        service.region.throttle.charge_quota(account, Class::Lists)?;
        let _admitted = service.region.throttle.admit(account)?;
        let call = (&*view, &caller);
        let output = match self.name {
            "DescribeTrails" => trails::describe(service, account, &self.admit(call, event)?),
            "ListPublicKeys" => {
                self.authorise(&view, &caller, event)?;
                trails::public_keys(&view)
            }
            "LookupEvents" => {
                let (input, _turn) =
                    (self.admit(call, event)?, SearchTurn::take(service, account)?);
                lookup_events::respond(service, account, &input).await?
            }
            SEARCH_OPERATION => {
                let (input, _turn) =
                    (self.admit(call, event)?, SearchTurn::take(service, account)?);
                let answer = service.execute(input, Some(account)).await;
                return answer
                    .map(Bytes::from)
                    .map_err(|text| Fault::new("ValidationException", text));
            }
            _ => {
                let json = json_service::json_of(self.request, &self.body, MAX_REQUEST_KIB);
                return Err(unsupported::refuse(&json.unwrap_or_default(), event));
            }
        };
        Ok(output.to_string().into())
    }

    /// Decodes, records and authorises the input. Only fields that the operation knows are recorded.
    fn admit<T: DeserializeOwned + Serialize>(
        &self,
        (view, caller): (&View, &Caller),
        event: &mut Event,
    ) -> Result<T, Fault> {
        let input = json_service::decode_request(self.request, &self.body, MAX_BODY_KIB)?;
        event.set_parameters(Parameters::from_message(&input));
        self.authorise(view, caller, event).map(|()| input)
    }

    fn authorise(&self, view: &View, caller: &Caller, event: &mut Event) -> Result<(), Fault> {
        Ok(json_service::authorise(
            (&self.service.region, view),
            (self.request, caller),
            self.action.ok_or_else(messages::internal)?,
            event,
        )?)
    }
}

/// One of the searches that an account may run at one time.
struct SearchTurn<'a>(&'a CloudTrail, AccountId);

impl<'a> SearchTurn<'a> {
    fn take(service: &'a CloudTrail, account: AccountId) -> Result<Self, Fault> {
        let mut searches = service.searches.lock();
        let running = searches.entry(account).or_default();
        if *running >= MAX_SEARCHES_PER_ACCOUNT {
            let text = "Rate exceeded: an account can run two searches at one time.";
            return Err(Fault::new("ThrottlingException", text));
        }
        *running += 1;
        Ok(Self(service, account))
    }
}

impl Drop for SearchTurn<'_> {
    fn drop(&mut self) {
        let mut searches = self.0.searches.lock();
        searches.entry(self.1).and_modify(|running| *running -= 1);
    }
}
