//! The admin calls for the health of the cluster.

use std::time::Duration;

use keystead_admin_api::proto::{HealthRequest, HealthResponse, MembersRequest, MembersResponse};
use keystead_background::spawn_for_request;
use keystead_server::health;
use tonic::{Request, Response, Status};

use crate::service::AdminService;
use crate::{audited, members};

const RECORD_TIMEOUT: Duration = Duration::from_secs(1);

impl AdminService {
    /// Unlike other calls, this one is answered even if its record cannot be written: it must be able
    /// to report that very fault.
    pub(crate) async fn health(
        &self,
        request: Request<HealthRequest>,
    ) -> Result<Response<HealthResponse>, Status> {
        let call = self.call(&request, "").begin(true).await?;
        let recording = spawn_for_request(audited::finish(call, Ok(())));
        let recording = tokio::time::timeout(RECORD_TIMEOUT, recording);
        let asking = match request.get_ref().check_id {
            Some(id) => health::of_checked_cluster(&self.readiness, id),
            None => health::of_cluster(&self.readiness),
        };
        let (answer, _) = tokio::join!(asking, recording);
        Ok(Response::new(HealthResponse { json: answer.encode(), honours_check_id: true }))
    }

    pub(crate) async fn members_and_health(
        &self,
        input: &MembersRequest,
    ) -> Result<MembersResponse, Status> {
        let listing = members::list(self.region(&input.region)?);
        if !input.with_health {
            return Ok(listing.await);
        }
        let asking = health::of_responsive_members(&self.readiness);
        let (listed, answer) = tokio::join!(listing, asking);
        Ok(MembersResponse { health: answer.encode(), ..listed })
    }
}
