//! The handlers for accounts, services and declared state.

use futures::StreamExt;
use keystead_admin_api::proto;
use keystead_admin_api::proto::revoke_sessions_request::Of;
use keystead_iam::declared::PlanRun;
use tonic::{Request, Response, Status};

use crate::approval::Guard;
use crate::declared_state::ApplyDeclaredStream;
use crate::guarded::Guarded;
use crate::service::AdminService;
use crate::{accounts, declared_state, services, withdraw};

impl AdminService {
    pub(crate) async fn create_account(
        &self,
        request: Request<proto::CreateAccountRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::CreateAccountResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("account", &input.account);
        call.change(async {
            accounts::create(self.region(&input.region)?, &guard, &input.account).await
        })
        .await
    }

    pub(crate) async fn list_accounts(
        &self,
        request: Request<proto::ListAccountsRequest>,
    ) -> Result<Response<proto::ListAccountsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async { Ok(accounts::list(&self.region(&input.region)?.view())) }).await
    }

    pub(crate) async fn set_account_suspended(
        &self,
        request: Request<proto::SetAccountSuspendedRequest>,
    ) -> Result<Response<proto::SetAccountSuspendedResponse>, Status> {
        let input = request.get_ref();
        let name = if input.suspended { "SuspendAccount" } else { "ResumeAccount" };
        let call = self.call(&request, &input.region).named(name).with("account", &input.account);
        call.change(async {
            accounts::set_suspended(self.region(&input.region)?, &input.account, input.suspended)
                .await?;
            Ok(proto::SetAccountSuspendedResponse {})
        })
        .await
    }

    pub(crate) async fn revoke_sessions(
        &self,
        request: Request<proto::RevokeSessionsRequest>,
    ) -> Result<Response<proto::RevokeSessionsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("account", &input.account);
        let call = match &input.of {
            Some(Of::User(name)) => call.with("userName", name),
            Some(Of::Role(name)) => call.with("roleName", name),
            None => call,
        };
        let call = call.with_flag("reachedToo", input.reached_too);
        call.change(async {
            accounts::revoke_sessions(self.region(&input.region)?, input.clone()).await
        })
        .await
    }

    pub(crate) async fn add_service(
        &self,
        request: Request<proto::AddServiceRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::ServiceKey>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("service", &input.service);
        call.change(async {
            services::add(self.region(&input.region)?, &guard, &input.service).await
        })
        .await
    }

    pub(crate) async fn list_services(
        &self,
        request: Request<proto::ListServicesRequest>,
    ) -> Result<Response<proto::ListServicesResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async { Ok(services::list(&self.region(&input.region)?.view())) }).await
    }

    pub(crate) async fn set_service_suspended(
        &self,
        request: Request<proto::SetServiceSuspendedRequest>,
    ) -> Result<Response<proto::SetServiceSuspendedResponse>, Status> {
        let input = request.get_ref();
        let name = if input.suspended { "SuspendService" } else { "ResumeService" };
        let call = self.call(&request, &input.region).named(name).with("service", &input.service);
        call.change(async {
            services::set_suspended(self.region(&input.region)?, &input.service, input.suspended)
                .await?;
            Ok(proto::SetServiceSuspendedResponse {})
        })
        .await
    }

    pub(crate) async fn create_service_key(
        &self,
        request: Request<proto::CreateServiceKeyRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::ServiceKey>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("service", &input.service);
        call.change(async {
            services::create_access_key(self.region(&input.region)?, &guard, &input.service).await
        })
        .await
    }

    pub(crate) async fn delete_service_key(
        &self,
        request: Request<proto::DeleteServiceKeyRequest>,
    ) -> Result<Response<proto::DeleteServiceKeyResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("service", &input.service);
        call.change(async {
            services::delete_access_key(
                self.region(&input.region)?,
                &input.service,
                &input.access_key_id,
            )
            .await?;
            Ok(proto::DeleteServiceKeyResponse {})
        })
        .await
    }

    pub(crate) async fn plan_declared(
        &self,
        request: Request<proto::PlanDeclaredRequest>,
    ) -> Result<Response<proto::PlanDeclaredResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with_flag("prune", input.prune);
        call.read(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            Ok(declared_state::plan(region, view, input.state.clone(), input.prune)
                .await?
                .to_proto())
        })
        .await
    }

    pub(crate) async fn apply_declared(
        &self,
        request: Request<proto::ApplyDeclaredRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<ApplyDeclaredStream>, Status> {
        let input = request.get_ref();
        let call = self
            .call(&request, &input.region)
            .with_flag("prune", input.prune)
            .with("fingerprint", &input.fingerprint);
        let operator = call.operator()?;
        // Each step has a record of its own.
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            let plan = declared_state::plan(region.clone(), view, input.state.clone(), input.prune)
                .await?;
            let shown = plan.to_proto();
            if shown.fingerprint != input.fingerprint {
                return Err(Status::aborted(
                    "the plan has changed since it was shown; nothing was changed",
                ));
            }
            let trail = self.served_region(&input.region)?.audit.clone();
            let is_approved = !shown.steps.is_empty()
                && guard.require(Guarded::Apply(input, &shown)).await?.is_some();
            let run = PlanRun::new(plan, region, trail, operator).approved(is_approved);
            Ok(declared_state::apply_steps(run).boxed())
        })
        .await
    }

    pub(crate) async fn withdraw_key(
        &self,
        request: Request<proto::WithdrawKeyRequest>,
    ) -> Result<Response<proto::WithdrawKeyResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("keyId", &input.key);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            withdraw::withdraw_key(&region, &view, &input.key).await
        })
        .await
    }
}
