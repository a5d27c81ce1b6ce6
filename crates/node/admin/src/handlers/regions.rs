//! The handlers for other Regions.

use keystead_admin_api::proto;
use tonic::{Request, Response, Status};

use crate::approval::Guard;
use crate::service::AdminService;
use crate::{fail_over, regions};

impl AdminService {
    pub(crate) async fn show_region(
        &self,
        request: Request<proto::ShowRegionRequest>,
    ) -> Result<Response<proto::RegionCard>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async { regions::region_card(self.region(&input.region)?).await }).await
    }

    pub(crate) async fn add_region_peer(
        &self,
        request: Request<proto::AddRegionPeerRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let peer = input.peer.as_ref().map_or("", |card| &card.region);
        let call = self
            .call(&request, &input.region)
            .with("peer", peer)
            .with("endpoints", input.endpoints.join(","));
        call.change(async {
            regions::add_peer(self.region(&input.region)?, &guard, input).await?;
            Ok(proto::ChangeResponse {})
        })
        .await
    }

    pub(crate) async fn remove_region_peer(
        &self,
        request: Request<proto::RemoveRegionPeerRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("peer", &input.peer);
        call.change(async {
            regions::remove_peer(self.region(&input.region)?, &input.peer).await?;
            Ok(proto::ChangeResponse {})
        })
        .await
    }

    pub(crate) async fn list_region_peers(
        &self,
        request: Request<proto::ListRegionPeersRequest>,
    ) -> Result<Response<proto::ListRegionPeersResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async { Ok(regions::list_peers(self.region(&input.region)?)) }).await
    }

    pub(crate) async fn fail_over(
        &self,
        request: Request<proto::FailOverRequest>,
    ) -> Result<Response<proto::FailOverResponse>, Status> {
        let input = request.get_ref();
        let name = if input.carry_out { "FailOver" } else { "PlanFailOver" };
        let call = self
            .call(&request, &input.region)
            .named(name)
            .with("lostRegion", &input.lost)
            .with("keyIds", input.key_ids.join(","));
        let work = async {
            let (_, view) = self.region_after_barrier(&input.region).await?;
            fail_over::run(self.served_region(&input.region)?, &view, input).await
        };
        if input.carry_out { call.change(work).await } else { call.read(work).await }
    }

    pub(crate) async fn report_regions(
        &self,
        request: Request<proto::ReportRegionsRequest>,
    ) -> Result<Response<proto::ReportRegionsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async {
            Ok(fail_over::report_incidents(&self.region_after_barrier(&input.region).await?.1))
        })
        .await
    }
}
