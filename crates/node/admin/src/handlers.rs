//! The gRPC handlers of the admin API. Each names its audit event, and calls another module.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::BoxStream;
use keystead_admin_api::proto::admin_server::Admin;
use keystead_admin_api::proto::revoke_sessions_request::Of;
use keystead_admin_api::proto::{self, StatusRequest, StatusResponse};
use keystead_auth::json_service::describe_error;
use keystead_iam::declared::PlanRun;
use keystead_raft::MembershipChange;
use tonic::{Request, Response, Status};

use crate::forwarding::forward_to_handlers;
use crate::guarded::Guarded;
use crate::service::AdminService;
use crate::{
    accounts, audit_gaps, audited, clock, declared_state, fail_over, members, production, regions,
    repair, services, setup, status, widened_access, withdraw,
};

forward_to_handlers! {
    impl Admin;
    type RepairStream = repair::RepairStream;
    type ApplyDeclaredStream = BoxStream<'static, Result<proto::AppliedStep, Status>>;
    fn status(StatusRequest) -> StatusResponse;
    fn health(proto::HealthRequest) -> proto::HealthResponse;
    fn members(proto::MembersRequest) -> proto::MembersResponse;
    fn rotate_authority(proto::RotateAuthorityRequest) -> proto::RotateAuthorityResponse;
    fn repair(proto::RepairRequest) -> <AdminService as Admin>::RepairStream;
    fn promote(proto::PromoteRequest) -> proto::ChangeResponse;
    fn remove(proto::RemoveRequest) -> proto::ChangeResponse;
    fn transfer_leadership(proto::TransferLeadershipRequest) -> proto::ChangeResponse;
    fn issue_node_certificate(proto::IssueNodeCertificateRequest) -> proto::IssueNodeCertificateResponse;
    fn create_join_token(proto::CreateJoinTokenRequest) -> proto::CreateJoinTokenResponse;
    fn create_account(proto::CreateAccountRequest) -> proto::CreateAccountResponse;
    fn list_clock_leaps(proto::ListClockLeapsRequest) -> proto::ClockLeapsResponse;
    fn confirm_time(proto::ConfirmTimeRequest) -> proto::ConfirmTimeResponse;
    fn reset_time(proto::ResetTimeRequest) -> proto::ResetTimeResponse;
    fn list_accounts(proto::ListAccountsRequest) -> proto::ListAccountsResponse;
    fn set_account_suspended(proto::SetAccountSuspendedRequest) -> proto::SetAccountSuspendedResponse;
    fn revoke_sessions(proto::RevokeSessionsRequest) -> proto::RevokeSessionsResponse;
    fn show_region(proto::ShowRegionRequest) -> proto::RegionCard;
    fn add_region_peer(proto::AddRegionPeerRequest) -> proto::ChangeResponse;
    fn remove_region_peer(proto::RemoveRegionPeerRequest) -> proto::ChangeResponse;
    fn list_region_peers(proto::ListRegionPeersRequest) -> proto::ListRegionPeersResponse;
    fn fail_over(proto::FailOverRequest) -> proto::FailOverResponse;
    fn report_regions(proto::ReportRegionsRequest) -> proto::ReportRegionsResponse;
    fn add_service(proto::AddServiceRequest) -> proto::ServiceKey;
    fn list_services(proto::ListServicesRequest) -> proto::ListServicesResponse;
    fn set_service_suspended(proto::SetServiceSuspendedRequest) -> proto::SetServiceSuspendedResponse;
    fn create_service_key(proto::CreateServiceKeyRequest) -> proto::ServiceKey;
    fn delete_service_key(proto::DeleteServiceKeyRequest) -> proto::DeleteServiceKeyResponse;
    fn plan_declared(proto::PlanDeclaredRequest) -> proto::PlanDeclaredResponse;
    fn apply_declared(proto::ApplyDeclaredRequest) -> <AdminService as Admin>::ApplyDeclaredStream;
    fn explain(proto::ExplainRequest) -> proto::ExplainResponse;
    fn who_can(proto::WhoCanRequest) -> proto::WhoCanResponse;
    fn erasure_status(proto::ErasureStatusRequest) -> proto::ErasureStatusResponse;
    fn report(proto::ReportRequest) -> proto::ReportResponse;
    fn record_drill(proto::RecordDrillRequest) -> proto::RecordDrillResponse;
    fn show_setup(proto::SetupRequest) -> proto::SetupResponse;
    fn accept_settings(proto::SetupRequest) -> proto::SetupResponse;
    fn acknowledge_disk(proto::AcknowledgeDiskRequest) -> proto::AcknowledgeDiskResponse;
    fn withdraw_key(proto::WithdrawKeyRequest) -> proto::WithdrawKeyResponse;
    fn review(proto::ReviewRequest) -> proto::ReviewResponse;
    fn credentials(proto::ReviewRequest) -> proto::ReviewResponse;
    fn acknowledge_audit_gap(proto::AcknowledgeAuditGapRequest) -> proto::AcknowledgeAuditGapResponse;
    fn audit(proto::AuditRequest) -> proto::AuditResponse;
}

impl AdminService {
    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        self.call(&request, "Status", "")
            .read(async { Ok(status::node_status(&self.readiness).await) })
            .await
    }

    async fn members(
        &self,
        request: Request<proto::MembersRequest>,
    ) -> Result<Response<proto::MembersResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "Members", &input.region);
        call.read(self.members_and_health(input)).await
    }

    async fn rotate_authority(
        &self,
        request: Request<proto::RotateAuthorityRequest>,
    ) -> Result<Response<proto::RotateAuthorityResponse>, Status> {
        let input = request.get_ref();
        let call =
            self.call(&request, "RotateAuthority", &input.region).with_flag("begin", input.begin);
        let work = async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            members::rotate_ca(&region, &view, input.begin).await
        };
        if input.begin { call.change(work).await } else { call.read(work).await }
    }

    async fn repair(
        &self,
        request: Request<proto::RepairRequest>,
    ) -> Result<Response<<Self as Admin>::RepairStream>, Status> {
        let input = request.get_ref();
        let call = self
            .call(&request, "Repair", &input.region)
            .with("source", &input.source)
            .announce()
            .await?;
        let region = self.region(&input.region);
        match region.and_then(|region| Ok((region, members::find_optional(region, &input.source)?)))
        {
            Ok((region, source)) => {
                Ok(Response::new(repair::start(Arc::clone(region), source, call)))
            }
            Err(status) => audited::finish(call, Err(status)).await,
        }
    }

    async fn promote(
        &self,
        request: Request<proto::PromoteRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let call = self
            .call(&request, "Promote", &input.region)
            .with("node", &input.node)
            .announce()
            .await?;
        let changing = async {
            let region = self.region(&input.region)?;
            members::change_membership(
                region,
                MembershipChange::Promote(members::find(region, &input.node)?),
            )
            .await
        };
        audited::finish(call, changing.await).await.map(Response::new)
    }

    async fn remove(
        &self,
        request: Request<proto::RemoveRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "Remove", &input.region).with("node", &input.node);
        let call = if input.force { call.with_flag("force", true) } else { call };
        let call = call.announce().await?;
        let changing = async {
            let region = self.region(&input.region)?;
            if members::has_left_healing_cluster(region, &region.view(), &input.node) {
                // A node that is behind may not know of a new member with this name.
                let (_, view) = self.region_after_barrier(&input.region).await?;
                if members::has_left_healing_cluster(region, &view, &input.node) {
                    return Ok(proto::ChangeResponse {});
                }
            }
            members::change_membership(
                region,
                MembershipChange::Remove {
                    id: members::find(region, &input.node)?,
                    force: input.force,
                },
            )
            .await
        };
        audited::finish(call, changing.await).await.map(Response::new)
    }

    async fn transfer_leadership(
        &self,
        request: Request<proto::TransferLeadershipRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let call =
            self.call(&request, "TransferLeadership", &input.region).with("node", &input.node);
        call.change(async {
            let region = self.region(&input.region)?;
            if input.node.is_empty() && !region.node().is_leader() {
                return Ok(proto::ChangeResponse {});
            }
            let target = members::find_optional(region, &input.node)?;
            members::change_membership(region, MembershipChange::TransferLeader(target)).await
        })
        .await
    }

    async fn issue_node_certificate(
        &self,
        request: Request<proto::IssueNodeCertificateRequest>,
    ) -> Result<Response<proto::IssueNodeCertificateResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "IssueNodeCertificate", &input.region);
        let guard = call.guard()?;
        call.change(async {
            guard.require(Guarded::NodeCertificate).await?;
            members::issue_node_credentials(self.region(&input.region)?)
        })
        .await
    }

    async fn create_join_token(
        &self,
        request: Request<proto::CreateJoinTokenRequest>,
    ) -> Result<Response<proto::CreateJoinTokenResponse>, Status> {
        let input = request.get_ref();
        let call = self
            .call(&request, "CreateJoinToken", &input.region)
            .with("validMs", input.valid_ms)
            .with("sealedNode", &input.sealed_node);
        let guard = call.guard()?;
        call.change(async {
            members::create_join_token(self.region(&input.region)?, &guard, input).await
        })
        .await
    }

    async fn create_account(
        &self,
        request: Request<proto::CreateAccountRequest>,
    ) -> Result<Response<proto::CreateAccountResponse>, Status> {
        let input = request.get_ref();
        let call =
            self.call(&request, "CreateAccount", &input.region).with("account", &input.account);
        let guard = call.guard()?;
        call.change(async {
            accounts::create(self.region(&input.region)?, &guard, &input.account).await
        })
        .await
    }

    async fn list_clock_leaps(
        &self,
        request: Request<proto::ListClockLeapsRequest>,
    ) -> Result<Response<proto::ClockLeapsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ListClockLeaps", &input.region);
        call.read(async {
            Ok(clock::list_leaps(&self.region_after_barrier(&input.region).await?.1))
        })
        .await
    }

    async fn confirm_time(
        &self,
        request: Request<proto::ConfirmTimeRequest>,
    ) -> Result<Response<proto::ConfirmTimeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ConfirmTime", &input.region);
        call.change(async { clock::confirm(self.region(&input.region)?, input.through_ms).await })
            .await
    }

    async fn reset_time(
        &self,
        request: Request<proto::ResetTimeRequest>,
    ) -> Result<Response<proto::ResetTimeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ResetTime", &input.region);
        call.change(async { clock::reset(self.region(&input.region)?).await }).await
    }

    async fn list_accounts(
        &self,
        request: Request<proto::ListAccountsRequest>,
    ) -> Result<Response<proto::ListAccountsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ListAccounts", &input.region);
        call.read(async { Ok(accounts::list(&self.region(&input.region)?.view())) }).await
    }

    async fn set_account_suspended(
        &self,
        request: Request<proto::SetAccountSuspendedRequest>,
    ) -> Result<Response<proto::SetAccountSuspendedResponse>, Status> {
        let input = request.get_ref();
        let name = if input.suspended { "SuspendAccount" } else { "ResumeAccount" };
        let call = self.call(&request, name, &input.region).with("account", &input.account);
        call.change(async {
            accounts::set_suspended(self.region(&input.region)?, &input.account, input.suspended)
                .await?;
            Ok(proto::SetAccountSuspendedResponse {})
        })
        .await
    }

    async fn revoke_sessions(
        &self,
        request: Request<proto::RevokeSessionsRequest>,
    ) -> Result<Response<proto::RevokeSessionsResponse>, Status> {
        let input = request.get_ref();
        let call =
            self.call(&request, "RevokeSessions", &input.region).with("account", &input.account);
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

    async fn show_region(
        &self,
        request: Request<proto::ShowRegionRequest>,
    ) -> Result<Response<proto::RegionCard>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ShowRegion", &input.region);
        call.read(async { regions::region_card(self.region(&input.region)?).await }).await
    }

    async fn add_region_peer(
        &self,
        request: Request<proto::AddRegionPeerRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let peer = input.peer.as_ref().map_or("", |card| &card.region);
        let call = self
            .call(&request, "AddRegionPeer", &input.region)
            .with("peer", peer)
            .with("endpoints", input.endpoints.join(","));
        let guard = call.guard()?;
        call.change(async {
            regions::add_peer(self.region(&input.region)?, &guard, input).await?;
            Ok(proto::ChangeResponse {})
        })
        .await
    }

    async fn remove_region_peer(
        &self,
        request: Request<proto::RemoveRegionPeerRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "RemoveRegionPeer", &input.region).with("peer", &input.peer);
        call.change(async {
            regions::remove_peer(self.region(&input.region)?, &input.peer).await?;
            Ok(proto::ChangeResponse {})
        })
        .await
    }

    async fn list_region_peers(
        &self,
        request: Request<proto::ListRegionPeersRequest>,
    ) -> Result<Response<proto::ListRegionPeersResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ListRegionPeers", &input.region);
        call.read(async { Ok(regions::list_peers(self.region(&input.region)?)) }).await
    }

    async fn fail_over(
        &self,
        request: Request<proto::FailOverRequest>,
    ) -> Result<Response<proto::FailOverResponse>, Status> {
        let input = request.get_ref();
        let name = if input.carry_out { "FailOver" } else { "PlanFailOver" };
        let call = self
            .call(&request, name, &input.region)
            .with("lostRegion", &input.lost)
            .with("keyIds", input.key_ids.join(","));
        let work = async {
            let (_, view) = self.region_after_barrier(&input.region).await?;
            fail_over::run(self.served_region(&input.region)?, &view, input).await
        };
        if input.carry_out { call.change(work).await } else { call.read(work).await }
    }

    async fn report_regions(
        &self,
        request: Request<proto::ReportRegionsRequest>,
    ) -> Result<Response<proto::ReportRegionsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ReportRegions", &input.region);
        call.read(async {
            Ok(fail_over::report_incidents(&self.region_after_barrier(&input.region).await?.1))
        })
        .await
    }

    async fn add_service(
        &self,
        request: Request<proto::AddServiceRequest>,
    ) -> Result<Response<proto::ServiceKey>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "AddService", &input.region).with("service", &input.service);
        let guard = call.guard()?;
        call.change(async {
            services::add(self.region(&input.region)?, &guard, &input.service).await
        })
        .await
    }

    async fn list_services(
        &self,
        request: Request<proto::ListServicesRequest>,
    ) -> Result<Response<proto::ListServicesResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ListServices", &input.region);
        call.read(async { Ok(services::list(&self.region(&input.region)?.view())) }).await
    }

    async fn set_service_suspended(
        &self,
        request: Request<proto::SetServiceSuspendedRequest>,
    ) -> Result<Response<proto::SetServiceSuspendedResponse>, Status> {
        let input = request.get_ref();
        let name = if input.suspended { "SuspendService" } else { "ResumeService" };
        let call = self.call(&request, name, &input.region).with("service", &input.service);
        call.change(async {
            services::set_suspended(self.region(&input.region)?, &input.service, input.suspended)
                .await?;
            Ok(proto::SetServiceSuspendedResponse {})
        })
        .await
    }

    async fn create_service_key(
        &self,
        request: Request<proto::CreateServiceKeyRequest>,
    ) -> Result<Response<proto::ServiceKey>, Status> {
        let input = request.get_ref();
        let call =
            self.call(&request, "CreateServiceKey", &input.region).with("service", &input.service);
        let guard = call.guard()?;
        call.change(async {
            services::create_access_key(self.region(&input.region)?, &guard, &input.service).await
        })
        .await
    }

    async fn delete_service_key(
        &self,
        request: Request<proto::DeleteServiceKeyRequest>,
    ) -> Result<Response<proto::DeleteServiceKeyResponse>, Status> {
        let input = request.get_ref();
        let call =
            self.call(&request, "DeleteServiceKey", &input.region).with("service", &input.service);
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

    async fn plan_declared(
        &self,
        request: Request<proto::PlanDeclaredRequest>,
    ) -> Result<Response<proto::PlanDeclaredResponse>, Status> {
        let input = request.get_ref();
        let call =
            self.call(&request, "PlanDeclared", &input.region).with_flag("prune", input.prune);
        call.read(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            Ok(declared_state::plan(region, view, input.state.clone(), input.prune)
                .await?
                .to_proto())
        })
        .await
    }

    async fn apply_declared(
        &self,
        request: Request<proto::ApplyDeclaredRequest>,
    ) -> Result<Response<<Self as Admin>::ApplyDeclaredStream>, Status> {
        let input = request.get_ref();
        let call = self
            .call(&request, "ApplyDeclared", &input.region)
            .with_flag("prune", input.prune)
            .with("fingerprint", &input.fingerprint);
        let (operator, guard) = (call.operator()?, call.guard()?);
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

    async fn explain(
        &self,
        request: Request<proto::ExplainRequest>,
    ) -> Result<Response<proto::ExplainResponse>, Status> {
        let input = request.get_ref();
        let (principal, asked) =
            (input.principal.clone(), input.supposition.clone().unwrap_or_default());
        let call = self
            .call(&request, "Explain", &input.region)
            .with("principal", &principal)
            .with("action", &asked.action)
            .with("keyId", &asked.key);
        call.read(
            self.with_explainer(&input.region, move |explainer| {
                explainer.explain(&principal, &asked)
            }),
        )
        .await
    }

    async fn who_can(
        &self,
        request: Request<proto::WhoCanRequest>,
    ) -> Result<Response<proto::WhoCanResponse>, Status> {
        let input = request.get_ref();
        let asked = input.supposition.clone().unwrap_or_default();
        let call = self
            .call(&request, "WhoCan", &input.region)
            .with("action", &asked.action)
            .with("keyId", &asked.key);
        call.read(self.with_explainer(&input.region, move |explainer| explainer.who_can(&asked)))
            .await
    }

    async fn erasure_status(
        &self,
        request: Request<proto::ErasureStatusRequest>,
    ) -> Result<Response<proto::ErasureStatusResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ErasureStatus", &input.region).with("keyId", &input.key);
        call.read(async {
            let (served, key) = (self.served_region(&input.region)?.clone(), input.key.clone());
            self.with_explainer(&input.region, move |explainer| {
                explainer.erasure_status(&key, &served.maintenance)
            })
            .await
        })
        .await
    }

    async fn report(
        &self,
        request: Request<proto::ReportRequest>,
    ) -> Result<Response<proto::ReportResponse>, Status> {
        let proto::ReportRequest { ref region, older_than_ms, fips } = *request.get_ref();
        let call = self.call(&request, "Report", region);
        call.read(async {
            let report = self.with_explainer(region, move |explainer| {
                let fips = explainer.fips_report(fips);
                Ok(proto::ReportResponse { fips, ..explainer.report(older_than_ms) })
            });
            let mut report = report.await?;
            report.expiring.extend(self.readiness.certificates.expiring());
            let (view, transit) = (self.region(region)?.view(), self.readiness.transit.as_ref());
            report.widened_access = Some(widened_access::report(&view, transit));
            let (production, health) = tokio::join!(
                production::report(self.served_region(region)?, &self.readiness),
                keystead_server::health::of_responsive_members(&self.readiness),
            );
            Ok(proto::ReportResponse { production: production?, health: health.encode(), ..report })
        })
        .await
    }

    async fn record_drill(
        &self,
        request: Request<proto::RecordDrillRequest>,
    ) -> Result<Response<proto::RecordDrillResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "RecordDrill", &input.region);
        call.change(async { production::record_drill(self.region(&input.region)?).await }).await
    }

    async fn show_setup(
        &self,
        request: Request<proto::SetupRequest>,
    ) -> Result<Response<proto::SetupResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "ShowSetup", &input.region);
        call.read(async { setup::show(&self.region(&input.region)?.view()) }).await
    }

    async fn accept_settings(
        &self,
        request: Request<proto::SetupRequest>,
    ) -> Result<Response<proto::SetupResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "AcceptSettings", &input.region);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            setup::accept(&region, &view).await
        })
        .await
    }

    async fn withdraw_key(
        &self,
        request: Request<proto::WithdrawKeyRequest>,
    ) -> Result<Response<proto::WithdrawKeyResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "WithdrawKey", &input.region).with("keyId", &input.key);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            withdraw::withdraw_key(&region, &view, &input.key).await
        })
        .await
    }

    async fn review(
        &self,
        request: Request<proto::ReviewRequest>,
    ) -> Result<Response<proto::ReviewResponse>, Status> {
        let input = request.get_ref();
        let name = keystead_server::review::find_operation(&input.operation).unwrap_or("Unknown");
        let call = self.call(&request, name, &input.region).with("account", &input.account);
        let call = call.with("request", String::from_utf8_lossy(&input.json));
        call.read(self.answer_review(name, input)).await
    }

    async fn acknowledge_audit_gap(
        &self,
        request: Request<proto::AcknowledgeAuditGapRequest>,
    ) -> Result<Response<proto::AcknowledgeAuditGapResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, "AcknowledgeAuditGap", &input.region);
        let call = call.with("gapId", &input.gap_id).with("reason", &input.reason);
        let operator = call.operator()?;
        call.change(async {
            audit_gaps::acknowledge(self.served_region(&input.region)?, &operator, input).await
        })
        .await
    }

    async fn audit(
        &self,
        request: Request<proto::AuditRequest>,
    ) -> Result<Response<proto::AuditResponse>, Status> {
        let input = request.get_ref();
        let asked = serde_json::from_slice::<keystead_audit_api::Request>(&input.json);
        let name = asked.as_ref().map_or("Unknown", keystead_audit_api::Request::event_name);
        let call = self.call(&request, name, &input.region);
        let call = call.with("request", String::from_utf8_lossy(&input.json));
        let is_handover = matches!(asked, Ok(keystead_audit_api::Request::HandOver { .. }));
        let answering = async {
            let asked = asked.map_err(|error| Status::invalid_argument(describe_error(&error)))?;
            let answer = self.served_region(&input.region)?.cloudtrail.execute(asked, None).await;
            Ok(proto::AuditResponse { json: answer.map_err(Status::failed_precondition)? })
        };
        if is_handover {
            return audited::finish(call.begin(false).await?, answering.await)
                .await
                .map(Response::new);
        }
        call.read(answering).await
    }
}
