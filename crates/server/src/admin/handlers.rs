//! The gRPC handlers of the admin API. Each writes an audit event, then calls another module.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::BoxStream;
use keystead_admin_api::proto::admin_server::Admin;
use keystead_admin_api::proto::{self, StatusRequest, StatusResponse};
use keystead_iam::declared::PlanRun;
use keystead_raft::MembershipChange;
use tonic::{Request, Response, Status};

use super::service::AdminService;
use super::{
    accounts, declared_state, fail_over, members, regions, repair, services, status, withdraw,
};

#[tonic::async_trait]
impl Admin for AdminService {
    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        self.audit_call(&request, "Status")?;
        Ok(Response::new(status::node_status(&self.readiness).await))
    }

    async fn members(
        &self,
        request: Request<proto::MembersRequest>,
    ) -> Result<Response<proto::MembersResponse>, Status> {
        self.audit_call(&request, "Members")?;
        let region = self.region(&request.get_ref().region)?;
        Ok(Response::new(members::list(region)))
    }

    async fn rotate_authority(
        &self,
        request: Request<proto::RotateAuthorityRequest>,
    ) -> Result<Response<proto::RotateAuthorityResponse>, Status> {
        self.audit_call(&request, "RotateAuthority")?;
        let proto::RotateAuthorityRequest { region, begin } = request.get_ref();
        let (region, view) = self.region_after_barrier(region).await?;
        members::rotate_ca(&region, &view, *begin).await.map(Response::new)
    }

    type RepairStream = repair::RepairStream;

    async fn repair(
        &self,
        request: Request<proto::RepairRequest>,
    ) -> Result<Response<Self::RepairStream>, Status> {
        self.audit_call(&request, "Repair")?;
        let proto::RepairRequest { region, source } = request.get_ref();
        let region = self.region(region)?;
        let source = members::find_optional(region, source)?;
        Ok(Response::new(repair::start(Arc::clone(region), source)))
    }

    async fn promote(
        &self,
        request: Request<proto::PromoteRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "Promote")?;
        let proto::PromoteRequest { region, node } = request.get_ref();
        let region = self.region(region)?;
        members::change_membership(region, MembershipChange::Promote(members::find(region, node)?))
            .await
    }

    async fn remove(
        &self,
        request: Request<proto::RemoveRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "Remove")?;
        let proto::RemoveRequest { region, node } = request.get_ref();
        let region = self.region(region)?;
        members::change_membership(region, MembershipChange::Remove(members::find(region, node)?))
            .await
    }

    async fn transfer_leadership(
        &self,
        request: Request<proto::TransferLeadershipRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "TransferLeadership")?;
        let proto::TransferLeadershipRequest { region, node } = request.get_ref();
        let region = self.region(region)?;
        if node.is_empty() && !region.node().is_leader() {
            return Ok(Response::new(proto::ChangeResponse {}));
        }
        members::change_membership(
            region,
            MembershipChange::TransferLeader(members::find_optional(region, node)?),
        )
        .await
    }

    async fn issue_node_certificate(
        &self,
        request: Request<proto::IssueNodeCertificateRequest>,
    ) -> Result<Response<proto::IssueNodeCertificateResponse>, Status> {
        self.audit_call(&request, "IssueNodeCertificate")?;
        let region = self.region(&request.get_ref().region)?;
        members::issue_node_credentials(region).map(Response::new)
    }

    async fn create_join_token(
        &self,
        request: Request<proto::CreateJoinTokenRequest>,
    ) -> Result<Response<proto::CreateJoinTokenResponse>, Status> {
        self.audit_call(&request, "CreateJoinToken")?;
        let proto::CreateJoinTokenRequest { region, valid_ms, sealed_node } = request.get_ref();
        let region = self.region(region)?;
        members::create_join_token(region, *valid_ms, sealed_node).map(Response::new)
    }

    async fn create_account(
        &self,
        request: Request<proto::CreateAccountRequest>,
    ) -> Result<Response<proto::CreateAccountResponse>, Status> {
        self.audit_call(&request, "CreateAccount")?;
        let proto::CreateAccountRequest { region, account } = request.get_ref();
        accounts::create(self.region(region)?, account).await.map(Response::new)
    }

    async fn list_accounts(
        &self,
        request: Request<proto::ListAccountsRequest>,
    ) -> Result<Response<proto::ListAccountsResponse>, Status> {
        self.audit_call(&request, "ListAccounts")?;
        let view = self.region(&request.get_ref().region)?.view();
        Ok(Response::new(accounts::list(&view)))
    }

    async fn set_account_suspended(
        &self,
        request: Request<proto::SetAccountSuspendedRequest>,
    ) -> Result<Response<proto::SetAccountSuspendedResponse>, Status> {
        let suspended = request.get_ref().suspended;
        self.audit_call(&request, if suspended { "SuspendAccount" } else { "ResumeAccount" })?;
        let proto::SetAccountSuspendedRequest { region, account, .. } = request.get_ref();
        accounts::set_suspended(self.region(region)?, account, suspended).await?;
        Ok(Response::new(proto::SetAccountSuspendedResponse {}))
    }

    async fn revoke_sessions(
        &self,
        request: Request<proto::RevokeSessionsRequest>,
    ) -> Result<Response<proto::RevokeSessionsResponse>, Status> {
        self.audit_call(&request, "RevokeSessions")?;
        let region = self.region(&request.get_ref().region)?;
        accounts::revoke_sessions(region, request.into_inner()).await.map(Response::new)
    }

    async fn show_region(
        &self,
        request: Request<proto::ShowRegionRequest>,
    ) -> Result<Response<proto::RegionCard>, Status> {
        self.audit_call(&request, "ShowRegion")?;
        let region = self.region(&request.get_ref().region)?;
        regions::region_card(region).await.map(Response::new)
    }

    async fn add_region_peer(
        &self,
        request: Request<proto::AddRegionPeerRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "AddRegionPeer")?;
        let region = self.region(&request.get_ref().region)?;
        regions::add_peer(region, request.get_ref()).await?;
        Ok(Response::new(proto::ChangeResponse {}))
    }

    async fn remove_region_peer(
        &self,
        request: Request<proto::RemoveRegionPeerRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "RemoveRegionPeer")?;
        let proto::RemoveRegionPeerRequest { region, peer } = request.get_ref();
        regions::remove_peer(self.region(region)?, peer).await?;
        Ok(Response::new(proto::ChangeResponse {}))
    }

    async fn list_region_peers(
        &self,
        request: Request<proto::ListRegionPeersRequest>,
    ) -> Result<Response<proto::ListRegionPeersResponse>, Status> {
        self.audit_call(&request, "ListRegionPeers")?;
        let region = self.region(&request.get_ref().region)?;
        Ok(Response::new(regions::list_peers(region)))
    }

    async fn fail_over(
        &self,
        request: Request<proto::FailOverRequest>,
    ) -> Result<Response<proto::FailOverResponse>, Status> {
        let carry_out = request.get_ref().carry_out;
        self.audit_call(&request, if carry_out { "FailOver" } else { "PlanFailOver" })?;
        let name = &request.get_ref().region;
        let (_, view) = self.region_after_barrier(name).await?;
        fail_over::run(self.served_region(name)?, &view, request.get_ref()).await.map(Response::new)
    }

    async fn report_regions(
        &self,
        request: Request<proto::ReportRegionsRequest>,
    ) -> Result<Response<proto::ReportRegionsResponse>, Status> {
        self.audit_call(&request, "ReportRegions")?;
        let (_, view) = self.region_after_barrier(&request.get_ref().region).await?;
        Ok(Response::new(fail_over::report_incidents(&view)))
    }

    async fn add_service(
        &self,
        request: Request<proto::AddServiceRequest>,
    ) -> Result<Response<proto::ServiceKey>, Status> {
        self.audit_call(&request, "AddService")?;
        let proto::AddServiceRequest { region, service } = request.get_ref();
        services::add(self.region(region)?, service).await.map(Response::new)
    }

    async fn list_services(
        &self,
        request: Request<proto::ListServicesRequest>,
    ) -> Result<Response<proto::ListServicesResponse>, Status> {
        self.audit_call(&request, "ListServices")?;
        let region = self.region(&request.get_ref().region)?;
        Ok(Response::new(services::list(&region.view())))
    }

    async fn set_service_suspended(
        &self,
        request: Request<proto::SetServiceSuspendedRequest>,
    ) -> Result<Response<proto::SetServiceSuspendedResponse>, Status> {
        let proto::SetServiceSuspendedRequest { region, service, suspended } = request.get_ref();
        self.audit_call(&request, if *suspended { "SuspendService" } else { "ResumeService" })?;
        services::set_suspended(self.region(region)?, service, *suspended).await?;
        Ok(Response::new(proto::SetServiceSuspendedResponse {}))
    }

    async fn create_service_key(
        &self,
        request: Request<proto::CreateServiceKeyRequest>,
    ) -> Result<Response<proto::ServiceKey>, Status> {
        self.audit_call(&request, "CreateServiceKey")?;
        let proto::CreateServiceKeyRequest { region, service } = request.get_ref();
        services::create_access_key(self.region(region)?, service).await.map(Response::new)
    }

    async fn delete_service_key(
        &self,
        request: Request<proto::DeleteServiceKeyRequest>,
    ) -> Result<Response<proto::DeleteServiceKeyResponse>, Status> {
        self.audit_call(&request, "DeleteServiceKey")?;
        let proto::DeleteServiceKeyRequest { region, service, access_key_id } = request.get_ref();
        services::delete_access_key(self.region(region)?, service, access_key_id).await?;
        Ok(Response::new(proto::DeleteServiceKeyResponse {}))
    }

    async fn plan_declared(
        &self,
        request: Request<proto::PlanDeclaredRequest>,
    ) -> Result<Response<proto::PlanDeclaredResponse>, Status> {
        self.audit_call(&request, "PlanDeclared")?;
        let proto::PlanDeclaredRequest { region, state, prune } = request.into_inner();
        let (region, view) = self.region_after_barrier(&region).await?;
        let plan = declared_state::plan(region, view, state, prune).await?;
        Ok(Response::new(plan.to_proto()))
    }

    type ApplyDeclaredStream = BoxStream<'static, Result<proto::AppliedStep, Status>>;

    async fn apply_declared(
        &self,
        request: Request<proto::ApplyDeclaredRequest>,
    ) -> Result<Response<Self::ApplyDeclaredStream>, Status> {
        let operator = self.audit_call(&request, "ApplyDeclared")?;
        let proto::ApplyDeclaredRequest { region, state, prune, fingerprint } =
            request.into_inner();
        let (region, view) = self.region_after_barrier(&region).await?;
        let plan = declared_state::plan(region.clone(), view, state, prune).await?;
        if plan.to_proto().fingerprint != fingerprint {
            return Err(Status::aborted(
                "the plan has changed since it was shown; nothing was changed",
            ));
        }
        let run = PlanRun::new(plan, region, self.audit.clone(), operator);
        Ok(Response::new(declared_state::apply_steps(run).boxed()))
    }

    async fn explain(
        &self,
        request: Request<proto::ExplainRequest>,
    ) -> Result<Response<proto::ExplainResponse>, Status> {
        self.audit_call(&request, "Explain")?;
        let proto::ExplainRequest { region, principal, supposition } = request.into_inner();
        let asked = supposition.unwrap_or_default();
        self.with_explainer(&region, move |explainer| explainer.explain(&principal, &asked)).await
    }

    async fn who_can(
        &self,
        request: Request<proto::WhoCanRequest>,
    ) -> Result<Response<proto::WhoCanResponse>, Status> {
        self.audit_call(&request, "WhoCan")?;
        let proto::WhoCanRequest { region, supposition } = request.into_inner();
        let asked = supposition.unwrap_or_default();
        self.with_explainer(&region, move |explainer| explainer.who_can(&asked)).await
    }

    async fn erasure_status(
        &self,
        request: Request<proto::ErasureStatusRequest>,
    ) -> Result<Response<proto::ErasureStatusResponse>, Status> {
        self.audit_call(&request, "ErasureStatus")?;
        let proto::ErasureStatusRequest { region, key } = request.into_inner();
        let served = self.served_region(&region)?.clone();
        self.with_explainer(&region, move |explainer| {
            explainer.erasure_status(&key, &served.maintenance)
        })
        .await
    }

    async fn report(
        &self,
        request: Request<proto::ReportRequest>,
    ) -> Result<Response<proto::ReportResponse>, Status> {
        self.audit_call(&request, "Report")?;
        let proto::ReportRequest { region, older_than_ms } = request.into_inner();
        self.with_explainer(&region, move |explainer| Ok(explainer.report(older_than_ms))).await
    }

    async fn withdraw_key(
        &self,
        request: Request<proto::WithdrawKeyRequest>,
    ) -> Result<Response<proto::WithdrawKeyResponse>, Status> {
        let operator = self.audit_call(&request, "WithdrawKey")?;
        let proto::WithdrawKeyRequest { region, key } = request.into_inner();
        let (region, view) = self.region_after_barrier(&region).await?;
        let record = |account, aliases| {
            self.audit_intended_change(&operator, "WithdrawKey", account, aliases)
        };
        withdraw::withdraw_key(&region, &view, &key, record).await.map(Response::new)
    }
}
