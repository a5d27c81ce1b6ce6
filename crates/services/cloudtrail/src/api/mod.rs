//! The part of CloudTrail's API that reads the trail, in the protocol AWS JSON 1.1.

mod gap_events;
mod lookup_events;
mod trail_details;
mod trails;
mod unsupported;

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use keystead_api::MAX_REQUEST_KIB;
use keystead_api::cbor::Schema;
use keystead_api::shape::Kind;
use keystead_audit::{Event, Parameters};
use keystead_audit_api::SERVICE;
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{self, Fault, JsonRequest, Responder};
use keystead_auth::pipeline::{Failure, Reply};
use keystead_policy::{Action, action};
use keystead_state_machine::View;
use keystead_types::json_operation::{Declaration, Work};
use keystead_types::{AccountId, JsonOperation, json_operations};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::lookup_events::LookupEvents;
use self::trail_details::{GetEventSelectors, GetTrailStatus, ListTags};
use self::trails::DescribeTrails;
use crate::service::CloudTrail;

/// What the older SDKs put before the service's prefix.
const NAMESPACE: &str = "com.amazonaws.cloudtrail.v20131101.";
const MAX_SEARCHES_PER_ACCOUNT: usize = 2;
const MAX_BODY_KIB: usize = 32;

json_operations! {
    pub const OPERATIONS of SERVICE;
    LookupEvents -> Value: Read;
    KeysteadSearchEvents -> Value: Read;
    DescribeTrails -> Value: Read;
    GetTrailStatus -> Value: Read;
    GetEventSelectors -> Value: Read;
    ListTags -> Value: Read;
    ListPublicKeys -> Value: Read;
}

const LOOKUP_EVENTS: Action = action!("cloudtrail:LookupEvents");
const DESCRIBE_TRAILS: Action = action!("cloudtrail:DescribeTrails");

/// Keystead's own searches. The output depends on the request.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct KeysteadSearchEvents(keystead_audit_api::Request);

/// The input is not read, because the answer has all keys.
#[derive(Serialize, Deserialize)]
struct ListPublicKeys {}

/// Returns the operation in an `x-amz-target` header, if that is meant for CloudTrail.
pub fn operation_of_target(target: &str) -> Option<&str> {
    target.strip_prefix(NAMESPACE).unwrap_or(target).strip_prefix(SERVICE.target_prefix)
}

/// Names the blobs and timestamps in the output of an operation, for CBOR.
pub fn output_schema(operation: &str) -> Schema {
    match operation {
        LookupEvents::NAME => Schema::ByName(&[("EventTime", Kind::Timestamp)]),
        ListPublicKeys::NAME => Schema::ByName(&[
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
            let operation =
                Declaration::find(OPERATIONS, operation).unwrap_or_else(|| Declaration {
                    service: &SERVICE,
                    name: unsupported::event_name(operation),
                    work: Work::Read,
                });
            let handler = Handler { service: self, request, name: operation.name, body };
            JsonRequest { region: &self.region, audit: &self.trail, context: request }
                .read(operation, &handler)
                .await
        })
    }
}

struct Handler<'a> {
    service: &'a Arc<CloudTrail>,
    request: &'a RequestContext,
    name: &'static str,
    body: Bytes,
}

impl Responder for Handler<'_> {
    async fn respond(
        &self,
        view: Arc<View>,
        caller: Caller,
        event: &mut Event,
    ) -> Result<Bytes, Failure<Fault>> {
        Ok(self.answer(&view, &caller, event).await?)
    }
}

impl Handler<'_> {
    async fn answer(
        &self,
        view: &View,
        caller: &Caller,
        event: &mut Event,
    ) -> Result<Bytes, Fault> {
        let service = self.service;
        let account = caller.principal.account();
        let output = match self.name {
            DescribeTrails::NAME => {
                let input = self.admit(view, caller, DESCRIBE_TRAILS, event)?;
                trails::describe(service, account, &input)
            }
            GetTrailStatus::NAME => {
                let action = action!("cloudtrail:GetTrailStatus");
                let input = self.admit_on_trails(view, caller, action, event)?;
                trail_details::status(service, account, &input)?
            }
            GetEventSelectors::NAME => {
                let action = action!("cloudtrail:GetEventSelectors");
                let input = self.admit_on_trails(view, caller, action, event)?;
                trail_details::event_selectors(service, account, &input)?
            }
            ListTags::NAME => {
                let action = action!("cloudtrail:ListTags");
                let input = self.admit_on_trails(view, caller, action, event)?;
                trail_details::tags(service, account, &input)?
            }
            ListPublicKeys::NAME => {
                self.authorise(view, caller, action!("cloudtrail:ListPublicKeys"), event)?;
                trails::public_keys(view)
            }
            LookupEvents::NAME => {
                let input = self.admit(view, caller, LOOKUP_EVENTS, event)?;
                let _turn = SearchTurn::take(service, account)?;
                lookup_events::respond(service, account, &input).await?
            }
            KeysteadSearchEvents::NAME => {
                let KeysteadSearchEvents(input) = self.admit(view, caller, LOOKUP_EVENTS, event)?;
                let _turn = SearchTurn::take(service, account)?;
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
    fn admit<T: JsonOperation>(
        &self,
        view: &View,
        caller: &Caller,
        action: Action,
        event: &mut Event,
    ) -> Result<T, Fault> {
        let input = json_service::decode_request(self.request, &self.body, MAX_BODY_KIB)?;
        event.set_parameters(Parameters::from_message(&input));
        self.authorise(view, caller, action, event).map(|()| input)
    }

    /// Like [`Self::admit`], for an answer that shows whether a trail exists. That needs the right to
    /// list the trails too, so that a wildcard such as `cloudtrail:Get*` does not reveal the members.
    fn admit_on_trails<T: JsonOperation>(
        &self,
        view: &View,
        caller: &Caller,
        action: Action,
        event: &mut Event,
    ) -> Result<T, Fault> {
        let input = self.admit(view, caller, action, event)?;
        self.authorise(view, caller, DESCRIBE_TRAILS, event).map(|()| input)
    }

    fn authorise(
        &self,
        view: &View,
        caller: &Caller,
        action: Action,
        event: &mut Event,
    ) -> Result<(), Fault> {
        Ok(json_service::authorise(
            (&self.service.region, view),
            (self.request, caller),
            action,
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
