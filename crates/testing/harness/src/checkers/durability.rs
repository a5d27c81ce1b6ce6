//! Checks that every node has every acknowledged mutation after the run ("survival" in reports).

use std::collections::{BTreeMap, BTreeSet};

use super::Verdict;
use crate::history::{KeyState, ObservedResult, Operation};

/// Compares the final state that each node reports with the acknowledged mutations. The
/// `final_reads` must have been invoked after every operation in `history` had returned.
pub fn check(history: &[Operation], final_reads: &[Operation], nodes: usize) -> Verdict {
    let mut keys = BTreeMap::<&str, KeyHistory>::new();
    for operation in history {
        keys.entry(&operation.key).or_default().record(operation);
    }
    let mut observed = BTreeMap::<(&str, usize), KeyState>::new();
    for reading in final_reads {
        if let ObservedResult::State(state) = reading.observed {
            observed.insert((&reading.key, reading.node), state);
        }
    }
    let mut verdict = Verdict::default();
    for (key, key_history) in keys {
        if !key_history.has_acked_write {
            continue;
        }
        let states: Vec<_> = (0..nodes).map(|node| observed.get(&(key, node)).copied()).collect();
        for (node, state) in states.iter().enumerate() {
            let lost = state.and_then(|state| key_history.lost_mutation(state));
            verdict.check_case(state.is_some() && lost.is_none(), || match lost {
                Some(what) => format!("node {node} has lost {what} of {key}"),
                None => format!("node {node} tells nothing about {key}"),
            });
        }
        let distinct: BTreeSet<_> = states.iter().collect();
        verdict.check_case(distinct.len() == 1, || {
            format!("the nodes differ about {key}: {states:?}")
        });
    }
    verdict
}

/// When a key was last enabled and disabled. CreateKey counts as enabling it.
#[derive(Default)]
struct KeyHistory {
    has_acked_write: bool,
    last_enables: LatestMutationTimes,
    last_disables: LatestMutationTimes,
}

#[derive(Default)]
struct LatestMutationTimes {
    /// The latest time at which a mutation of this kind can have taken effect.
    latest_possible_effect: Option<u64>,
    /// The latest invocation time of an acknowledged mutation of this kind.
    latest_acked_invocation: Option<u64>,
}

impl KeyHistory {
    fn record(&mut self, operation: &Operation) {
        let last = match operation.possible_effect() {
            Some(KeyState::Enabled) => &mut self.last_enables,
            Some(KeyState::Disabled) => &mut self.last_disables,
            _ => return,
        };
        last.latest_possible_effect =
            last.latest_possible_effect.max(Some(operation.latest_effect_time()));
        if operation.known_effect().is_some() {
            last.latest_acked_invocation =
                last.latest_acked_invocation.max(Some(operation.invoked_at));
            self.has_acked_write = true;
        }
    }

    /// Returns the acknowledged mutation that must have been lost if the key ended in `state`.
    fn lost_mutation(&self, state: KeyState) -> Option<&'static str> {
        let (this, other, what) = match state {
            KeyState::Absent => return Some("the creation"),
            KeyState::Enabled => (&self.last_enables, &self.last_disables, "a DisableKey"),
            KeyState::Disabled => (&self.last_disables, &self.last_enables, "an EnableKey"),
        };
        // An acknowledged opposite mutation is lost if it began after all mutations to `state`.
        (this.latest_possible_effect < other.latest_acked_invocation).then_some(what)
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_histories::{
        history_after_create, observed_state, succeeded, unknown_outcome,
    };
    use super::*;
    use crate::history::OperationKind::{Create, Describe, Disable, Enable};

    /// Returns the violations when both nodes report the final state `end`.
    fn violations_with_final_state(operations: &[Operation], end: KeyState) -> Vec<String> {
        check(&history_after_create(operations), &[final_read(0, end), final_read(1, end)], 2)
            .violations
    }

    fn final_read(node: usize, state: KeyState) -> Operation {
        Operation { node, ..observed_state(Describe, 1000, 1001, state) }
    }

    #[test]
    fn the_last_acknowledged_mutation_is_visible() {
        assert!(violations_with_final_state(&[], KeyState::Enabled).is_empty());
        assert_eq!(
            violations_with_final_state(&[], KeyState::Disabled).len(),
            2,
            "nobody disabled it"
        );
        let disabled = [succeeded(Disable, 10, 20)];
        assert!(violations_with_final_state(&disabled, KeyState::Disabled).is_empty());
        let lost = violations_with_final_state(&disabled, KeyState::Enabled);
        assert_eq!(lost[0], "node 0 has lost a DisableKey of key");
        let enabled = [succeeded(Disable, 10, 20), succeeded(Enable, 30, 40)];
        assert!(violations_with_final_state(&enabled, KeyState::Enabled).is_empty());
        assert_eq!(violations_with_final_state(&enabled, KeyState::Disabled).len(), 2);
        assert_eq!(
            violations_with_final_state(&[], KeyState::Absent)[0],
            "node 0 has lost the creation of key"
        );
    }

    #[test]
    fn concurrent_or_indeterminate_writes_allow_either_state() {
        let overlapping = [succeeded(Disable, 10, 30), succeeded(Enable, 20, 40)];
        let unknown = [unknown_outcome(Disable, 10), succeeded(Enable, 20, 40)];
        for end in [KeyState::Enabled, KeyState::Disabled] {
            assert!(violations_with_final_state(&overlapping, end).is_empty());
            assert!(violations_with_final_state(&unknown, end).is_empty());
        }
    }

    #[test]
    fn all_nodes_must_report_the_same_state() {
        let operations = history_after_create(&[unknown_outcome(Disable, 10)]);
        let (enabled, disabled) =
            (final_read(0, KeyState::Enabled), final_read(1, KeyState::Disabled));
        assert_eq!(check(&operations, &[enabled.clone(), disabled], 2).violations.len(), 1);
        let silent = check(&operations, &[enabled], 2).violations;
        assert_eq!(silent[0], "node 1 tells nothing about key");
    }

    #[test]
    fn an_unacknowledged_create_may_be_lost() {
        let verdict = check(&[unknown_outcome(Create, 10)], &[], 2);
        assert_eq!(verdict, Verdict::default());
    }
}
