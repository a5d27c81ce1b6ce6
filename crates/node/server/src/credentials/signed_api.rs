//! Serves the operations for credentials to the callers of an account.

use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_api::{Error, Wire, messages};
use keystead_auth::authenticate::authenticate;
use keystead_auth::author::StateChange;
use keystead_auth::authorise::Authoriser;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{self, Fault};
use keystead_auth::pipeline;
use keystead_auth::planned_request::Plan;
use keystead_auth::resource::Resource;
use keystead_policy::action;
use keystead_review_api::credentials as api;
use keystead_state_machine::proto::command::Operation;
use keystead_types::json_operation::{Declaration, Work};
use tokio::task::block_in_place;

use super::request::MAX_BODY_KIB;
use super::rights::{REVOKE, Rights};
use super::{Call, Evidence, Request, denied};
use crate::served_region::ServedRegion;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);

impl ServedRegion {
    /// Authenticates, authorises, executes and audits one call, and returns its output as JSON.
    pub async fn invoke_credentials(
        &self,
        context: &RequestContext,
        operation: &str,
        body: &[u8],
    ) -> Result<Bytes, Fault> {
        let region = &*self.server;
        if context.wire == Wire::Cbor
            && !pipeline::is_authentic(region, context, api::SERVICE.signing_name).await
        {
            return Err(self.refuse_undecoded(context, operation).await.into());
        }
        let json = json_service::json_of(context, body, MAX_BODY_KIB);
        let request = match json.and_then(|json| Request::read(operation, &json)) {
            Ok(request) => request,
            Err(fault) => {
                return Err(self.json_request(context).reject(&api::SERVICE, fault).await);
            }
        };
        let evidence = match request.needs_other_members() || request.session_id().is_some() {
            true => self.gather_evidence_for_caller(context, &request).await,
            false => Ok(Evidence::default()),
        };
        let plan: Plan<'_, Bytes, Error> = &|caller, view, event| {
            event.set_parameters(request.parameters());
            let principal = &caller.principal;
            let evidence = evidence.as_ref().map_err(Error::clone)?;
            if principal.service().is_some() {
                return Err(denied("Only operators manage the credentials of a service."));
            }
            let inputs = ConditionInputs {
                view,
                region: region.name(),
                principal: Some(principal),
                session: caller.session.as_deref(),
                source: RequestSource::Request(context),
            };
            let answer = block_in_place(|| {
                let authoriser = Authoriser::new(principal, inputs);
                let rights = Some(Rights { caller, authoriser, event: &mut *event });
                let (account, own_id) = (Some(principal.account()), caller.credential_id());
                Call { region, view, account, own_id, rights }.answer(&request, evidence)
            })?;
            event.response_elements = answer.recorded;
            Ok((answer.change.map(to_change).transpose()?, answer.json.into()))
        };
        Ok(self.json_request(context).planned(request.declaration()).run(plan).await?)
    }

    /// The pipeline names the cause and records it. If the cause has passed, the client retries.
    async fn refuse_undecoded(&self, context: &RequestContext, operation: &str) -> Error {
        let unknown = Declaration { service: &api::SERVICE, name: "Unknown", work: Work::Check };
        let operation = Declaration::find(api::OPERATIONS, operation).unwrap_or(unknown);
        let planned = self.json_request(context).planned(operation);
        let plan: Plan<'_, Bytes, Error> = &|_, _, _| Err(messages::internal());
        planned.run(plan).await.err().unwrap_or_else(messages::internal)
    }

    /// This comes before the request's own View, so it must keep strangers out by itself.
    async fn gather_evidence_for_caller(
        &self,
        context: &RequestContext,
        request: &Request,
    ) -> Result<Evidence, Error> {
        let view = self.server.barrier(Instant::now() + BARRIER_TIMEOUT).await?;
        let caller = authenticate(context, &self.server, &view, api::SERVICE.signing_name)?;
        let account = caller.principal.account();
        let _admitted = self.server.throttle.admit(account)?;
        let inputs = ConditionInputs {
            view: &view,
            region: self.server.name(),
            principal: Some(&caller.principal),
            session: caller.session.as_deref(),
            source: RequestSource::Request(context),
        };
        // A session that ends itself needs no search to be found.
        let is_own_session = request.session_id() == caller.credential_id().as_ref();
        let may_search = !is_own_session && {
            let authoriser = Authoriser::new(&caller.principal, inputs);
            let actions = [REVOKE, action!("cloudtrail:LookupEvents")];
            actions
                .into_iter()
                .any(|action| authoriser.allows(&Resource::whole_account(action, account)))
        };
        Ok(self.gather_evidence(request, Some(account), may_search).await)
    }
}

fn to_change(operation: Operation) -> Result<StateChange, Error> {
    match operation {
        Operation::RevokeCredentials(command) => Ok(command.into()),
        Operation::ReadmitPerson(command) => Ok(command.into()),
        _ => Err(messages::internal()),
    }
}
