//! The dry run of a plan: the real state machine applies the steps to a copy of the state.

use keystead_auth::author::StateChange;
use keystead_region::access_key;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{Command, View, apply};

use super::step::{Step, StepAction};

/// Returns the steps in an order that the state machine accepts, and the resulting View. A rejected
/// step is retried after the others, which may create an entity or free quota that it needs. If all
/// remaining steps are rejected, returns the error of the first of them.
pub(super) fn order_steps(
    region: &RegionServer,
    view: &View,
    mut steps: Vec<Step>,
) -> Result<(Vec<Step>, View), String> {
    let mut dry_run = DryRun { region, index: view.applied_index(), view: view.clone() };
    let mut taken = Vec::with_capacity(steps.len());
    while !steps.is_empty() {
        let (mut left, mut problem) = (Vec::new(), None);
        let before = steps.len();
        for step in steps {
            match dry_run.try_step(&step) {
                Ok(()) => taken.push(step),
                Err(why) => {
                    problem.get_or_insert_with(|| format!("{step}: {why}"));
                    left.push(step);
                }
            }
        }
        if let Some(problem) = problem.filter(|_| left.len() == before) {
            return Err(problem);
        }
        steps = left;
    }
    Ok((taken, dry_run.view))
}

struct DryRun<'a> {
    region: &'a RegionServer,
    view: View,
    index: u64,
}

impl DryRun<'_> {
    /// Applies a step, or returns why it was rejected.
    fn try_step(&mut self, step: &Step) -> Result<(), String> {
        let operation = self.build_operation(step)?;
        self.index += 1;
        let mut request_id = [0; 32];
        request_id[..8].copy_from_slice(&self.index.to_be_bytes());
        let command = operation.into_operator_command(String::new(), request_id, u64::MAX);
        // Holders of shares approve the plan that this run finds.
        let command = Command { is_approved: true, ..command };
        if command.version > self.view.cluster_version() {
            return Err("not all members of the cluster understand it yet".into());
        }
        let applied = apply(&mut self.view, self.index, &command);
        match applied.map_err(|error| error.to_string())?.outcome.result {
            Some(outcome::Result::Rejected(rejected)) => {
                Err(rejection_message(step, rejected.reason()))
            }
            _ => Ok(()),
        }
    }

    fn build_operation(&self, step: &Step) -> Result<StateChange, String> {
        match &step.action {
            StepAction::CreateAccount => {
                let (id, _) = access_key::generate().map_err(|error| error.to_string())?;
                let (account, access_key_id) = (step.account.number(), id.to_string());
                let sealed_secret = Vec::new();
                Ok(proto::CreateAccount {
                    account,
                    access_key_id,
                    sealed_secret,
                    service: String::new(),
                }
                .into())
            }
            StepAction::Request(request) => request
                .command(self.region, &self.view, step.account)
                .map_err(|fault| fault.message().to_owned()),
        }
    }
}

/// Returns the message for operators when the state machine rejects a step.
pub(super) fn rejection_message(step: &Step, reason: proto::Reason) -> String {
    match &step.action {
        StepAction::CreateAccount => reason.to_string(),
        StepAction::Request(request) => request.rejection_error(reason).message().to_owned(),
    }
}
