//! Dual control: makes a call wait until holders of shares have approved it.
//!
//! ```text
//! the call ─► a request in the state, and a refusal
//!             each holder reads the request, and enters one share
//! the same call again ─► the request is used up, and the call runs
//! ```
//!
//! The request is found by its operator and its description. `apply` has the last word: see
//! `state-machine/apply/operators.rs`.

use std::sync::Arc;

use keystead_audit::Operator;
use keystead_crypto::random;
use keystead_region::change_record::ChangeRecord;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ApprovalRequest, Reason, RequestApproval, UseApproval};
use keystead_state_machine::{ApprovingShares, View, is_in_shares};
use keystead_types::lower_hex;
use tonic::Status;

use crate::audited::{Call, describe_secrets};
use crate::errors::{change_failed, failed_precondition, internal};
use crate::guarded::Guarded;
use crate::service::AdminService;

/// The id of a request is as long as that of a join token, which takes it over.
pub(crate) type RequestId = [u8; 8];

/// The operator of a call that dual control may hold back.
pub(crate) struct Guard<'a> {
    service: &'a AdminService,
    operator: Operator,
    region: String,
}

impl<'a> Call<'a> {
    pub(crate) fn guard(&self) -> Result<Guard<'a>, Status> {
        let (service, region) = self.service_and_region();
        Ok(Guard { service, operator: self.operator()?, region })
    }
}

impl Guard<'_> {
    /// Returns the id of the request that it has used up, or `None` if the call needs no approval.
    pub async fn require(&self, call: Guarded<'_>) -> Result<Option<RequestId>, Status> {
        let Some(view) = self.view_if_needed(&call).await? else { return Ok(None) };
        let region = self.service.region(&self.region)?;
        let description = call.describe(region, &view)?;
        let principal = self.operator.principal_id();
        let mut requests = view.operators().requests(view.clock());
        let known =
            requests.find(|one| one.operator == principal && one.description == description);
        let request = match known {
            Some(request) => request.clone(),
            None => self.create_request(region, &view, &call, description).await?,
        };
        let id = lower_hex(&request.id);
        let shares = request.approving_shares(view.wrapped_root_keys()).ok_or_else(|| {
            failed_precondition(format!(
                "the seals have changed since request {id}; run `keystead dual-control cancel \
                 {id}`, and repeat this command"
            ))
        })?;
        if shares.missing() > 0 {
            return Err(waits_for_shares(&id, &shares));
        }
        let describe = || describe_secrets(&shares.seal, &shares.numbers, Some(&id));
        let usage = UseApproval { id: request.id.clone(), token_expires_ms: call.token_expiry() };
        let using = async {
            describe();
            let used = region.propose_system_checked(Operation::UseApproval(usage)).await;
            used.map_err(change_failed)
        };
        self.record("UseApproval", &request).change(using).await?;
        describe();
        ChangeRecord::current().inspect(|record| record.mark_approved());
        request.id.as_slice().try_into().map(Some).map_err(internal)
    }

    pub fn is_remote(&self) -> bool {
        matches!(self.operator, Operator::Remote { .. })
    }

    /// Returns the latest View if the call needs an approval.
    async fn view_if_needed(&self, call: &Guarded<'_>) -> Result<Option<Arc<View>>, Status> {
        let is_switch = matches!(call, Guarded::DualControl { .. });
        let known = self.service.region(&self.region)?.view();
        // Most clusters have no dual control, and some of these calls must work without a quorum.
        // A member that is behind has at least seen the request to turn it on.
        let may_be_on = known.operators().has_dual_control()
            || known.operators().requests(known.clock()).next().is_some();
        if !is_switch && !may_be_on {
            return Ok(None);
        }
        let (_, view) =
            self.service.region_after_barrier(&self.region).await.map_err(|status| {
                let advice = if matches!(call, Guarded::Backup) {
                    " On the node, no approval is needed."
                } else {
                    ""
                };
                Status::unavailable(format!(
                    "{} Dual control needs a quorum.{advice}",
                    status.message()
                ))
            })?;
        Ok((is_switch || view.operators().has_dual_control()).then_some(view))
    }

    async fn create_request(
        &self,
        region: &RegionServer,
        view: &View,
        call: &Guarded<'_>,
        description: Vec<String>,
    ) -> Result<ApprovalRequest, Status> {
        let seals = view.wrapped_root_keys().iter().filter(|root| is_in_shares(root));
        let seals = seals.map(|root| root.seal_id.clone()).filter(|id| !call.removes_seal(id));
        let request = ApprovalRequest {
            id: random::bytes::<{ size_of::<RequestId>() }>().map_err(internal)?.to_vec(),
            operator: self.operator.principal_id(),
            description,
            seals: seals.collect(),
            ..ApprovalRequest::default()
        };
        if request.seals.is_empty() {
            return Err(failed_precondition(Reason::SharesNeeded));
        }
        let operation =
            Operation::RequestApproval(RequestApproval { request: Some(request.clone()) });
        let creating =
            async { region.propose_system_checked(operation).await.map_err(change_failed) };
        self.record("RequestApproval", &request).change(creating).await?;
        Ok(request)
    }

    /// These steps have records of their own. A record of the call itself would say that it was made.
    fn record(&self, name: &'static str, request: &ApprovalRequest) -> Call<'_> {
        let call = self.service.call_of(&self.operator, name, &self.region);
        call.with("request", lower_hex(&request.id)).with_lines("description", &request.description)
    }
}

fn waits_for_shares(id: &str, shares: &ApprovingShares) -> Status {
    failed_precondition(format!(
        "this needs the approval of holders of shares. Request {id} has {} of {} shares. Each \
         holder runs `keystead dual-control approve {id}`. Then repeat this command",
        shares.numbers.len(),
        shares.needed
    ))
}
