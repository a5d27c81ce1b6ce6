//! The admin calls behind `keystead access apply`, which makes accounts and IAM match a declared state.

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{Stream, stream};
use keystead_admin_api::proto;
use keystead_background::spawn_blocking;
use keystead_iam::declared::{DeclaredState, Plan, PlanRun, StepError};
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use tonic::Status;

pub(crate) type ApplyDeclaredStream = BoxStream<'static, Result<proto::AppliedStep, Status>>;

/// Computes the steps that make the accounts and IAM entities in `view` match `wanted`.
pub(crate) async fn plan(
    region: Arc<RegionServer>,
    view: Arc<View>,
    wanted: Option<DeclaredState>,
    prune: bool,
) -> Result<Plan, Status> {
    let plan = move || Plan::new(&region, &view, &wanted.unwrap_or_default(), prune);
    let planned = spawn_blocking(plan).await;
    let planned = planned.map_err(|_| Status::internal("No plan was found."))?;
    planned.map_err(|problems| Status::invalid_argument(problems.to_string()))
}

/// Applies a plan step by step as the stream is polled. An error ends the stream.
pub(crate) fn apply_steps(run: PlanRun) -> impl Stream<Item = Result<proto::AppliedStep, Status>> {
    stream::unfold(Some(run), async |run| {
        let mut run = run?;
        match run.apply_next_step().await {
            Ok(None) => None,
            Ok(Some(taken)) => {
                let created = taken.created_account.map(|new| proto::RootAccessKey {
                    access_key_id: new.access_key_id.to_string(),
                    secret_access_key: new.secret.to_string(),
                });
                Some((Ok(proto::AppliedStep { step: taken.number, created }), Some(run)))
            }
            Err(error) => Some((Err(step_error_status(&error)), None)),
        }
    })
}

fn step_error_status(error: &StepError) -> Status {
    let text = error.to_string();
    match error {
        StepError::AuditFailed(_) => Status::internal(text),
        StepError::EntityChanged(_) | StepError::Refused(..) => Status::failed_precondition(text),
        StepError::Unacknowledged(..) => Status::unknown(text),
    }
}
