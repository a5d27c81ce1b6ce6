//! Checks that no disabled key was used. A use must fail if it began after a DisableKey was
//! acknowledged and ended before the next EnableKey began.

use std::collections::BTreeMap;

use super::{PrefixMax, Verdict};
use crate::history::{KeyState, ObservedResult, Operation, OperationKind};

/// Checks every successful use that follows an acknowledged DisableKey.
pub fn check(history: &[Operation]) -> Verdict {
    let mut keys = BTreeMap::<&str, Vec<&Operation>>::new();
    for operation in history {
        keys.entry(&operation.key).or_default().push(operation);
    }
    let mut verdict = Verdict::default();
    for operations in keys.values() {
        check_key(operations, &mut verdict);
    }
    verdict
}

fn check_key(operations: &[&Operation], verdict: &mut Verdict) {
    // `disabled.max_before(t)`: the latest start of any DisableKey that was acknowledged before t.
    let disabled = PrefixMax::new(
        operations
            .iter()
            .filter(|operation| operation.known_effect() == Some(KeyState::Disabled))
            .map(|operation| (operation.returned_at, operation.invoked_at)),
    );
    // `enabled.max_before(t)`: the latest time that any EnableKey started before t can take effect.
    let enabled = PrefixMax::new(
        operations
            .iter()
            .filter(|operation| operation.kind == OperationKind::Enable)
            .filter(|operation| operation.possible_effect().is_some())
            .map(|operation| (operation.invoked_at, operation.latest_effect_time())),
    );
    for operation in operations {
        if !operation.kind.uses_key_material() || operation.observed != ObservedResult::Success {
            continue;
        }
        let Some(disabling) = disabled.max_before(operation.invoked_at) else { continue };
        // An EnableKey that overlaps the DisableKey may take effect after it.
        let enabled_since =
            enabled.max_before(operation.returned_at).is_some_and(|latest| latest > disabling);
        verdict.check_case(enabled_since, || {
            format!("{operation}, though the key was disabled and not enabled again")
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_histories::{
        history_after_create, observed_state, succeeded, unknown_outcome,
    };
    use super::*;
    use crate::history::OperationKind::{Decrypt, Disable, Enable, Encrypt};

    fn violation_count(operations: &[Operation]) -> usize {
        check(&history_after_create(operations)).violations.len()
    }

    #[test]
    fn use_after_acknowledged_disable_is_a_violation() {
        assert_eq!(violation_count(&[succeeded(Disable, 10, 20), succeeded(Encrypt, 21, 30)]), 1);
        assert_eq!(violation_count(&[succeeded(Disable, 10, 20), succeeded(Decrypt, 21, 30)]), 1);
        let twice =
            [succeeded(Disable, 10, 20), succeeded(Disable, 30, 40), succeeded(Decrypt, 21, 30)];
        assert_eq!(violation_count(&twice), 1, "a second one changes nothing");
    }

    #[test]
    fn concurrent_or_rejected_use_is_not_a_violation() {
        assert_eq!(violation_count(&[succeeded(Disable, 10, 20), succeeded(Encrypt, 20, 30)]), 0);
        assert_eq!(violation_count(&[unknown_outcome(Disable, 10), succeeded(Encrypt, 21, 30)]), 0);
        assert_eq!(
            violation_count(&[
                succeeded(Disable, 10, 20),
                observed_state(Encrypt, 21, 30, KeyState::Disabled)
            ]),
            0
        );
    }

    #[test]
    fn enable_allows_use_only_if_it_can_fall_between_disable_and_use() {
        let with = |enable| {
            violation_count(&[succeeded(Disable, 10, 20), enable, succeeded(Encrypt, 40, 50)])
        };
        assert_eq!(with(succeeded(Enable, 25, 30)), 0);
        assert_eq!(with(succeeded(Enable, 45, 60)), 0);
        assert_eq!(with(unknown_outcome(Enable, 45)), 0);
        assert_eq!(with(unknown_outcome(Enable, 5)), 0, "it may take effect at any time");
        assert_eq!(with(succeeded(Enable, 5, 11)), 0, "it overlaps the DisableKey");
        assert_eq!(with(succeeded(Enable, 5, 9)), 1, "it is older");
        assert_eq!(with(succeeded(Enable, 51, 60)), 1, "it is younger than the use");
        assert_eq!(with(observed_state(Enable, 25, 30, KeyState::Absent)), 1, "it was refused");
    }

    #[test]
    fn keys_are_checked_independently() {
        let mut other = succeeded(Enable, 25, 30);
        other.key = "another".into();
        let operations = [succeeded(Disable, 10, 20), other, succeeded(Encrypt, 40, 50)];
        assert_eq!(violation_count(&operations), 1);
    }
}
