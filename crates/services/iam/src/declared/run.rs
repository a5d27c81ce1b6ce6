//! Applies a plan, the list of steps that bring IAM to a declared state, one step at a time.

use std::collections::HashMap;
use std::sync::Arc;

use keystead_audit::{AuditTrail, Operator};
use keystead_crypto::random;
use keystead_region::accounts::{self, NewAccount};
use keystead_region::clock;
use keystead_region::error::RegionError;
use keystead_region::operator_call::OperatorCall;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::outcome;
use keystead_types::AccountId;

use super::Plan;
use super::dry_run::rejection_message;
use super::step::{Entity, Step, StepAction};
use crate::iam::OperatorRequest;

/// Why a step failed. The earlier steps remain applied.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error("{0}: not done: the audit trail cannot be written")]
    AuditFailed(String),
    /// An entity that the step changes or depends on was changed after the plan was made.
    #[error("{0}: not done: it has changed meanwhile; apply again to go on")]
    EntityChanged(String),
    /// The step passed the dry run, but its command could not be built or was rejected.
    #[error("{0}: not done: {1}; apply again to go on")]
    Refused(String, String),
    /// The outcome is unknown: the step may still be applied.
    #[error("{0}: outcome unknown: {1}; apply again to go on")]
    Unacknowledged(String, String),
}

pub struct AppliedStep {
    /// The step's position in the plan, starting at 1.
    pub number: u32,
    pub created_account: Option<NewAccount>,
}

/// A plan that is being applied.
pub struct PlanRun {
    region: Arc<RegionServer>,
    audit: Arc<AuditTrail>,
    operator: Operator,
    is_approved: bool,
    plan: Plan,
    next_step: usize,
    /// For each entity, the log index of the last step of this plan that changed or depended on it.
    changed_at: HashMap<(AccountId, Entity), u64>,
}

impl PlanRun {
    pub fn new(
        plan: Plan,
        region: Arc<RegionServer>,
        audit: Arc<AuditTrail>,
        operator: Operator,
    ) -> Self {
        let (is_approved, changed_at) = (false, HashMap::new());
        Self { region, audit, operator, is_approved, plan, next_step: 0, changed_at }
    }

    /// Says whether the steps may pass dual control.
    #[must_use]
    pub fn approved(self, is_approved: bool) -> Self {
        Self { is_approved, ..self }
    }

    pub async fn apply_next_step(&mut self) -> Result<Option<AppliedStep>, StepError> {
        let Some(step) = self.plan.steps.get(self.next_step) else { return Ok(None) };
        let call = self.begin_record(step).await?;
        if self.is_approved {
            call.record.mark_approved();
        }
        let result = call.record.scope(self.execute(step)).await;
        let message = result.as_ref().err().map(ToString::to_string);
        let is_unknown = matches!(result, Err(StepError::Unacknowledged(..)));
        let code = if is_unknown { "Unknown" } else { "FailedPrecondition" };
        let error = message.as_deref().map(|message| (code.to_owned(), message));
        if let Err(error) = call.finish(error).await {
            tracing::error!(%error, operation = step.operation_name(), "a step could not be audited");
        }
        let (created, index) = result?;
        if let Some(index) = index {
            let entities = std::iter::once(&step.entity).chain(&step.dependency);
            let changed_at = entities.map(|entity| ((step.account, entity.clone()), index));
            self.changed_at.extend(changed_at.collect::<Vec<_>>());
        }
        self.next_step += 1;
        let number = u32::try_from(self.next_step).unwrap_or(u32::MAX);
        Ok(Some(AppliedStep { number, created_account: created }))
    }

    /// Returns the account that the step created, or the log index of its request.
    async fn execute(&self, step: &Step) -> Result<(Option<NewAccount>, Option<u64>), StepError> {
        Ok(match &step.action {
            StepAction::CreateAccount => (Some(self.create_account(step).await?), None),
            StepAction::Request(request) => {
                (None, Some(self.propose_request(step, &**request).await?))
            }
        })
    }

    async fn begin_record(&self, step: &Step) -> Result<OperatorCall, StepError> {
        let (name, parameters) = (step.operation_name(), step.audit_parameters());
        let event =
            self.operator.account_change_event(name, clock::now(), step.account, parameters);
        // The reserve is for urgent calls, and a plan could use it up.
        let failed = |_| StepError::AuditFailed(step.to_string());
        self.audit.check_after_failure().await.map_err(failed)?;
        OperatorCall::begin(self.audit.clone(), Some(self.region.clone()), event)
            .await
            .map_err(failed)
    }

    async fn create_account(&self, step: &Step) -> Result<NewAccount, StepError> {
        let failed = |error: RegionError| {
            if !error.may_take_effect() {
                return StepError::Refused(step.to_string(), error.to_string());
            }
            let advice = accounts::lost_root_key_advice(step.account);
            StepError::Unacknowledged(step.to_string(), format!("{error} {advice}"))
        };
        let new = NewAccount::generate(step.account).map_err(failed)?;
        accounts::ensure_account(&self.region, &new).await.map_err(failed)?;
        Ok(new)
    }

    /// Proposes a request and returns the log index at which it was applied.
    async fn propose_request(
        &self,
        step: &Step,
        request: &dyn OperatorRequest,
    ) -> Result<u64, StepError> {
        let refusal = |why: String| StepError::Refused(step.to_string(), why);
        let view = self.region.view();
        let operation = request
            .command(&self.region, &view, step.account)
            .map_err(|fault| refusal(fault.message().to_owned()))?;
        let request_id = random::bytes().map_err(|error| refusal(error.to_string()))?;
        let operator = self.operator.principal_id();
        let command =
            operation.into_operator_command(operator, request_id, self.stale_after_index(step));
        let applied = self.region.propose(command).await;
        let applied = applied.map_err(|error| match RegionError::from(error) {
            error if error.may_take_effect() => {
                StepError::Unacknowledged(step.to_string(), error.to_string())
            }
            error => refusal(error.to_string()),
        })?;
        match applied.outcome.result {
            Some(outcome::Result::Stale(_)) => Err(StepError::EntityChanged(step.to_string())),
            Some(outcome::Result::Rejected(no)) => {
                Err(refusal(rejection_message(step, no.reason())))
            }
            _ => Ok(applied.index),
        }
    }

    /// Returns the log index after which a change to the step's entities makes the step stale.
    /// This is `plan.index`, or the index of the last applied step that involved those entities.
    fn stale_after_index(&self, step: &Step) -> u64 {
        let entities = std::iter::once(&step.entity).chain(&step.dependency);
        let changed_at =
            entities.filter_map(|entity| self.changed_at.get(&(step.account, entity.clone())));
        changed_at.copied().fold(self.plan.view_index, u64::max)
    }
}
