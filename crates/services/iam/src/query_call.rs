//! The input of an IAM or STS action handler: one request in the AWS Query protocol.

use std::sync::Arc;

use futures::future::BoxFuture;
use keystead_api::query::{Fault, Params, ResponseFormat};
use keystead_audit::Event;
use keystead_auth::authorise::Authoriser;
use keystead_auth::caller::Caller;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::context::RequestContext;
use keystead_auth::pipeline::Failure;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;

/// Executes one action: reads the request's parameters and returns the response body.
pub type Handler = for<'a> fn(&'a QueryCall<'a>, &'a mut Event) -> BoxFuture<'a, AttemptResult>;

/// The response body or the failure of one attempt to execute an action.
pub type AttemptResult = Result<String, Failure<Fault>>;

/// An authenticated request for an action.
pub struct QueryCall<'a> {
    pub region: &'a RegionServer,
    pub request: &'a RequestContext,
    pub request_id: &'a str,
    pub format: ResponseFormat,
    pub params: &'a Params,
    pub view: Arc<View>,
    pub caller: Caller,
}

/// A [`Handler`] for an action whose requests are unsigned.
pub type UnsignedHandler =
    for<'a> fn(&'a UnsignedCall<'a>, &'a mut Event) -> BoxFuture<'a, AttemptResult>;

pub struct UnsignedCall<'a> {
    pub region: &'a RegionServer,
    pub request: &'a RequestContext,
    pub request_id: &'a str,
    pub format: ResponseFormat,
    pub params: &'a Params,
    pub view: Arc<View>,
}

impl QueryCall<'_> {
    pub(crate) fn authoriser(&self) -> Authoriser<'_> {
        let inputs = ConditionInputs {
            view: &self.view,
            region: self.region.name(),
            principal: Some(&self.caller.principal),
            session: self.caller.session.as_deref(),
            source: RequestSource::Request(self.request),
        };
        Authoriser::new(&self.caller.principal, inputs)
    }
}
