//! The handlers for members, the clock and the setup.

use std::sync::Arc;

use keystead_admin_api::proto::{self, StatusRequest, StatusResponse};
use keystead_raft::MembershipChange;
use tonic::{Request, Response, Status};

use crate::approval::Guard;
use crate::guarded::Guarded;
use crate::repair::RepairStream;
use crate::service::AdminService;
use crate::{audited, clock, members, production, repair, setup, status};

impl AdminService {
    pub(crate) async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        self.call(&request, "").read(async { Ok(status::node_status(&self.readiness).await) }).await
    }

    pub(crate) async fn members(
        &self,
        request: Request<proto::MembersRequest>,
    ) -> Result<Response<proto::MembersResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(self.members_and_health(input)).await
    }

    pub(crate) async fn rotate_authority(
        &self,
        request: Request<proto::RotateAuthorityRequest>,
    ) -> Result<Response<proto::RotateAuthorityResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with_flag("begin", input.begin);
        let work = async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            members::rotate_ca(&region, &view, input.begin).await
        };
        if input.begin { call.change(work).await } else { call.read(work).await }
    }

    pub(crate) async fn repair(
        &self,
        request: Request<proto::RepairRequest>,
    ) -> Result<Response<RepairStream>, Status> {
        let input = request.get_ref();
        let call =
            self.call(&request, &input.region).with("source", &input.source).announce().await?;
        let region = self.region(&input.region);
        match region.and_then(|region| Ok((region, members::find_optional(region, &input.source)?)))
        {
            Ok((region, source)) => {
                Ok(Response::new(repair::start(Arc::clone(region), source, call)))
            }
            Err(status) => audited::finish(call, Err(status)).await,
        }
    }

    pub(crate) async fn promote(
        &self,
        request: Request<proto::PromoteRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("node", &input.node).announce().await?;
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

    pub(crate) async fn remove(
        &self,
        request: Request<proto::RemoveRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("node", &input.node);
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

    pub(crate) async fn transfer_leadership(
        &self,
        request: Request<proto::TransferLeadershipRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("node", &input.node);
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

    pub(crate) async fn issue_node_certificate(
        &self,
        request: Request<proto::IssueNodeCertificateRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::IssueNodeCertificateResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async {
            guard.require(Guarded::NodeCertificate).await?;
            members::issue_node_credentials(self.region(&input.region)?)
        })
        .await
    }

    pub(crate) async fn create_join_token(
        &self,
        request: Request<proto::CreateJoinTokenRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::CreateJoinTokenResponse>, Status> {
        let input = request.get_ref();
        let call = self
            .call(&request, &input.region)
            .with("validMs", input.valid_ms)
            .with("sealedNode", &input.sealed_node);
        call.change(async {
            members::create_join_token(self.region(&input.region)?, &guard, input).await
        })
        .await
    }

    pub(crate) async fn list_clock_leaps(
        &self,
        request: Request<proto::ListClockLeapsRequest>,
    ) -> Result<Response<proto::ClockLeapsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async {
            Ok(clock::list_leaps(&self.region_after_barrier(&input.region).await?.1))
        })
        .await
    }

    pub(crate) async fn confirm_time(
        &self,
        request: Request<proto::ConfirmTimeRequest>,
    ) -> Result<Response<proto::ConfirmTimeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async { clock::confirm(self.region(&input.region)?, input.through_ms).await })
            .await
    }

    pub(crate) async fn reset_time(
        &self,
        request: Request<proto::ResetTimeRequest>,
    ) -> Result<Response<proto::ResetTimeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async { clock::reset(self.region(&input.region)?).await }).await
    }

    pub(crate) async fn record_drill(
        &self,
        request: Request<proto::RecordDrillRequest>,
    ) -> Result<Response<proto::RecordDrillResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async { production::record_drill(self.region(&input.region)?).await }).await
    }

    pub(crate) async fn show_setup(
        &self,
        request: Request<proto::SetupRequest>,
    ) -> Result<Response<proto::SetupResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async { setup::show(&self.region(&input.region)?.view()) }).await
    }

    pub(crate) async fn accept_settings(
        &self,
        request: Request<proto::SetupRequest>,
    ) -> Result<Response<proto::SetupResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            setup::accept(&region, &view).await
        })
        .await
    }
}
