//! Judges the plans of `keystead recover`: none may drop a change that a reachable source has.
//!
//! It compares the acknowledged changes with the contents of states, and uses no lineage.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Result, ensure};
use keystead_recovery::{Action, Plan};
use keystead_state_machine::View;

use super::change::Change;

#[derive(Default)]
pub(super) struct PlanJudge {
    /// Those of copies count, too: nothing in the bucket tells a copy from the original.
    acknowledged: RefCell<Vec<Change>>,
    /// The changes that the cluster must have when the operator is done.
    due: RefCell<BTreeSet<Change>>,
    /// The changes that the operator has made again by hand. If a disaster takes that work, the
    /// recorded choice may survive, and the program then does not ask a second time.
    left_to_operator: RefCell<BTreeSet<Change>>,
}

impl PlanJudge {
    pub(super) fn note_acknowledged(&self, change: Change) {
        self.acknowledged.borrow_mut().push(change);
    }

    pub(super) fn was_left_to_operator(&self, change: Change) -> bool {
        self.left_to_operator.borrow().contains(&change)
    }

    /// A further disaster may take sources that were reachable before.
    pub(super) fn forget_sources(&self) {
        self.due.borrow_mut().clear();
    }

    /// Returns the acknowledged changes that a command can get from these states.
    pub(super) fn note_sources(&self, states: &[Arc<View>]) -> Vec<Change> {
        let mut reachable = self.acknowledged.borrow().clone();
        reachable.retain(|change| states.iter().any(|view| change.is_in(view)));
        reachable.retain(|change| !self.was_left_to_operator(*change));
        self.due.borrow_mut().extend(&reachable);
        reachable
    }

    /// Checks a plan that is about to be carried out, and goes on with the state `chosen`.
    pub(super) fn check_plan(
        &self,
        plan: &Plan,
        chosen: &View,
        reachable: &[Change],
    ) -> Result<()> {
        let action = plan.action;
        for change in reachable.iter().filter(|change| change.is_dropped_by(chosen)) {
            ensure!(
                plan.shortfalls.iter().any(|shortfall| change.is_listed_in(shortfall)),
                "the plan {action:?} silently drops {change}, which a reachable source has"
            );
            ensure!(
                plan.needs_choice() || action == Action::Start,
                "the plan {action:?} drops {change} without the operator's choice"
            );
            if matches!(action, Action::Begin | Action::Keep) && !adds_key(plan, *change) {
                self.left_to_operator.borrow_mut().insert(*change);
            }
        }
        Ok(())
    }

    /// Checks the state that a member serves after all advised steps.
    pub(super) fn check_result(&self, served: &View) -> Result<()> {
        for change in self.due.borrow().iter() {
            ensure!(
                !change.is_dropped_by(served),
                "after all steps, the cluster lacks {change}, which a reachable source had"
            );
        }
        Ok(())
    }
}

fn adds_key(plan: &Plan, change: Change) -> bool {
    let mut losses = plan.shortfalls.iter().flat_map(|shortfall| &shortfall.keys);
    losses.any(|loss| loss.is_added_by_default() && change == Change::KeyCreated(loss.key.id))
}
