//! Acknowledges a gap of the audit trail.

use keystead_admin_api::proto::{AcknowledgeAuditGapRequest, AcknowledgeAuditGapResponse};
use keystead_audit::Operator;
use keystead_server::ServedRegion;
use keystead_state_machine::proto::command::Operation;
use tonic::Status;

use crate::errors::change_failed;

pub(crate) async fn acknowledge(
    served: &ServedRegion,
    operator: &Operator,
    input: &AcknowledgeAuditGapRequest,
) -> Result<AcknowledgeAuditGapResponse, Status> {
    let command = served
        .cloudtrail
        .prepare_acknowledgement(&input.gap_id, operator.principal_id(), &input.reason)
        .await
        .map_err(Status::failed_precondition)?;
    let descriptions = command.descriptions.clone();
    let operation = Operation::AcknowledgeGap(command);
    served.server.propose_system_checked(operation).await.map_err(change_failed)?;
    Ok(AcknowledgeAuditGapResponse { descriptions })
}
