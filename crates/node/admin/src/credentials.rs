//! The admin call that lists and revokes credentials. Dual control never delays it.

use keystead_admin_api::proto::{ReviewRequest, ReviewResponse};
use keystead_audit::Operator;
use keystead_server::credentials;
use tokio::task::block_in_place;
use tonic::{Request, Response, Status};

use crate::accounts::parse_account_id;
use crate::audited::{concerns_account, describe_result};
use crate::errors::{change_failed, failed_precondition};
use crate::service::AdminService;

impl AdminService {
    pub(crate) async fn credentials(
        &self,
        request: Request<ReviewRequest>,
    ) -> Result<Response<ReviewResponse>, Status> {
        let input = request.get_ref();
        let asked = match credentials::Request::read(&input.operation, &input.json) {
            Ok(asked) => asked,
            Err(fault) => {
                let call = self.call(&request, &input.region);
                return Err(call.refuse(Status::invalid_argument(fault.message())).await);
            }
        };
        let call = self.call(&request, &input.region).named(asked.declaration().name);
        let call = call.with_parameters(asked.parameters()).with("account", &input.account);
        let own_id = match call.operator()? {
            Operator::Remote { certificate, .. } => certificate.map(|own| own.id.clone()),
            Operator::Local { .. } => None,
        };
        // This may propose a command, which must not carry the record of the call.
        let evidence = match self.served_region(&input.region) {
            Ok(served) => served.gather_evidence(&asked, input.account.parse().ok(), true).await,
            Err(_) => credentials::Evidence::default(),
        };
        let work = async {
            let account = (!input.account.is_empty()).then(|| parse_account_id(&input.account));
            let account = account.transpose()?;
            let (region, view) = self.region_after_barrier(&input.region).await?;
            let answer = block_in_place(|| {
                credentials::Call::of_operator((&region, &view), account, own_id)
                    .answer(&asked, &evidence)
            });
            let answer =
                answer.map_err(|error| failed_precondition(error.message_or_fallback()))?;
            if let Some(change) = answer.change {
                answer.account.into_iter().for_each(concerns_account);
                answer.recorded.into_iter().for_each(describe_result);
                region.propose_system_checked(change).await.map_err(change_failed)?;
            }
            Ok(ReviewResponse { json: answer.json })
        };
        if asked.is_change() { call.change(work).await } else { call.read(work).await }
    }
}
