//! Implements `keystead access apply`: makes accounts and IAM match the state that an operator declares.
//!
//! ```text
//! DeclaredState ─ planner ─► what differs ─ dry run on a copy of the View ─► Plan ─ run ─► commands
//! ```
//!
//! Each step is one IAM request or the creation of an account. A dry run first applies the steps
//! to a copy of the View. If the state machine rejects a step there, nothing is changed.
//! Each kind of entity has a planning function in `entities` or `oidc_providers`. `requests` builds the
//! requests, and `prune` finds the undeclared entities.

mod checks;
mod document;
mod dry_run;
mod entities;
mod kmip_removal;
mod oidc_providers;
mod permissions;
mod planner;
mod prune;
mod requests;
mod run;
mod step;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use keystead_admin_api::proto;
use keystead_audit::{AuditTrail, Operator};
use keystead_crypto::digest;
use keystead_region::accounts::NewAccount;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_types::AccountId;
use prost::Message;

use self::planner::Planner;
use self::step::Step;

pub use self::run::{PlanRun, StepError};
pub use checks::{unknown_actions, unknown_condition_keys};
pub use keystead_admin_api::proto::DeclaredAccount;
pub use keystead_admin_api::proto::DeclaredGroup;
pub use keystead_admin_api::proto::DeclaredInlinePolicy;
pub use keystead_admin_api::proto::DeclaredPermissions;
pub use keystead_admin_api::proto::DeclaredPolicy;
pub use keystead_admin_api::proto::DeclaredProvider;
pub use keystead_admin_api::proto::DeclaredRole;
pub use keystead_admin_api::proto::DeclaredState;
pub use keystead_admin_api::proto::DeclaredUser;

/// The most problems that one error lists. The limit keeps the message within a gRPC header.
const MAX_REPORTED_PROBLEMS: usize = 20;

const MAX_PROBLEM_CHARS: usize = 300;

const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// Problems found in declared state. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclarationProblems(Vec<String>);

impl fmt::Display for DeclarationProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "what is declared cannot be; nothing was changed:")?;
        for problem in self.0.iter().take(MAX_REPORTED_PROBLEMS) {
            // An invalid name may contain control characters.
            let shown = problem.replace(char::is_control, "\u{fffd}");
            let truncated: String = shown.chars().take(MAX_PROBLEM_CHARS).collect();
            let cut = if truncated.len() < shown.len() { "…" } else { "" };
            write!(f, "\n  {truncated}{cut}")?;
        }
        match self.0.len().saturating_sub(MAX_REPORTED_PROBLEMS) {
            0 => Ok(()),
            more => write!(f, "\n  and {more} more"),
        }
    }
}

impl std::error::Error for DeclarationProblems {}

/// The steps that turn the current state into the declared state.
pub struct Plan {
    steps: Vec<Step>,
    /// The log index of the state that the plan was computed from.
    view_index: u64,
    /// The number of entities in the declared accounts before the plan is applied.
    entity_count: usize,
    warnings: Vec<String>,
}

impl Plan {
    /// Plans the steps from `view` to `desired`.
    ///
    /// # Errors
    /// The declared state is malformed, or the state machine would reject it.
    pub fn new(
        region: &RegionServer,
        view: &View,
        desired: &DeclaredState,
        prune: bool,
    ) -> Result<Self, DeclarationProblems> {
        let steps = Planner::new(view, prune).plan(desired).map_err(DeclarationProblems)?;
        let (steps, after) = dry_run::order_steps(region, view, steps)
            .map_err(|problem| DeclarationProblems(vec![problem]))?;
        let accounts: Vec<AccountId> =
            desired.accounts.iter().filter_map(|account| account.id.parse().ok()).collect();
        let orphaned = accounts.iter().filter(|account| {
            let has = |view| checks::has_administrator(view, **account);
            prune && has(view) && !has(&after)
        });
        let orphaned: Vec<_> = orphaned.map(no_administrator_message).collect();
        if !orphaned.is_empty() {
            return Err(DeclarationProblems(orphaned));
        }
        let entities = accounts.iter().map(|account| checks::count_entities(view, *account)).sum();
        let warnings = checks::unknown_action_warnings(desired);
        Ok(Self { steps, view_index: view.applied_index(), entity_count: entities, warnings })
    }

    /// Converts the plan to its admin API message. The fingerprint is a hash of that message. It
    /// lets the server refuse to apply a plan that differs from the one the operator saw.
    pub fn to_proto(&self) -> proto::PlanDeclaredResponse {
        let steps = self.steps.iter().map(Step::to_proto).collect();
        let mut shown = proto::PlanDeclaredResponse {
            steps,
            fingerprint: String::new(),
            entities: u32::try_from(self.entity_count).unwrap_or(u32::MAX),
            warnings: self.warnings.clone(),
        };
        // The message contains no map, so equal steps always encode to equal bytes.
        shown.fingerprint = keystead_types::lower_hex(&digest::sha256(&shown.encode_to_vec()));
        shown
    }
}

fn no_administrator_message(account: &AccountId) -> String {
    format!(
        "account {account}: no user and no role that is left could make users; if the file is whole, \
         declare one who can, or delete the last one by IAM"
    )
}

#[derive(Debug, thiserror::Error)]
pub enum DeclaredStateError {
    /// The declared state is invalid. Nothing was changed.
    #[error(transparent)]
    Problems(#[from] DeclarationProblems),
    /// The latest state could not be read. Nothing was changed.
    #[error("the newest state is not known: {0}")]
    Unavailable(String),
    /// A step failed. The earlier steps remain applied.
    #[error("{0}")]
    StepFailed(String),
}

/// Checks declared state without applying it.
pub fn check<'a>(
    region: &'a RegionServer,
    desired: &'a DeclaredState,
) -> BoxFuture<'a, Result<(), DeclaredStateError>> {
    Box::pin(async move { plan_on_latest_view(region, desired).await.map(drop) })
}

async fn plan_on_latest_view(
    region: &RegionServer,
    desired: &DeclaredState,
) -> Result<Plan, DeclaredStateError> {
    let newest = region.barrier(Instant::now() + BARRIER_TIMEOUT).await;
    let view = newest.map_err(|error| DeclaredStateError::Unavailable(error.to_string()))?;
    Ok(Plan::new(region, &view, desired, false)?)
}

/// Applies declared state at startup, without showing the plan. The audit trail names this process
/// as the operator. Returns the accounts that were created, with their root access keys.
pub fn apply_at_start<'a>(
    region: &'a Arc<RegionServer>,
    audit: &'a Arc<AuditTrail>,
    desired: &'a DeclaredState,
) -> BoxFuture<'a, Result<Vec<NewAccount>, DeclaredStateError>> {
    Box::pin(async move {
        let plan = plan_on_latest_view(region, desired).await?;
        for warning in &plan.warnings {
            tracing::warn!(region = %region.name(), "{warning}");
        }
        // Only root on the node can change its configuration, and dual control trusts root.
        let has_dual_control = region.view().operators().has_dual_control();
        let mut run = PlanRun::new(plan, region.clone(), audit.clone(), Operator::this_process())
            .approved(has_dual_control);
        let mut created = Vec::new();
        while let Some(taken) = run
            .apply_next_step()
            .await
            .map_err(|e| DeclaredStateError::StepFailed(e.to_string()))?
        {
            created.extend(taken.created_account);
        }
        Ok(created)
    })
}
