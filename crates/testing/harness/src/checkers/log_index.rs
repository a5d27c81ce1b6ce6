//! Checks that every request saw all mutations that were acknowledged before it began. Each
//! response reports the log index of the state that the node used.

use std::collections::BTreeMap;

use super::{PrefixMax, Verdict};
use crate::history::Operation;

/// Checks that no response has a lower log index than a mutation that was acknowledged before the
/// request began. Also checks that the indexes that one client receives never decrease.
pub fn check(history: &[Operation]) -> Verdict {
    let mut verdict = Verdict::default();
    let mutations = history.iter().filter(|operation| operation.known_effect().is_some());
    let acknowledged = PrefixMax::new(
        mutations.filter_map(|operation| Some((operation.returned_at, operation.log_index?))),
    );
    let mut sessions = BTreeMap::<usize, Vec<(&Operation, u64)>>::new();
    for operation in history {
        let Some(index) = operation.log_index else { continue };
        let least = acknowledged.max_before(operation.invoked_at).unwrap_or(0);
        verdict.check_case(index >= least, || {
            format!("{operation}, though index {least} had been acknowledged before")
        });
        sessions.entry(operation.client).or_default().push((operation, index));
    }
    for session in sessions.values_mut() {
        session.sort_by_key(|(operation, _)| operation.invoked_at);
        let mut least = 0;
        for (operation, index) in session {
            verdict.check_case(*index >= least, || {
                format!("{operation}, though the client had been told index {least} before")
            });
            least = least.max(*index);
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::super::test_histories::{observed_state, succeeded};
    use super::*;
    use crate::history::{KeyState, OperationKind};

    fn with_client_and_index(client: usize, index: u64, operation: Operation) -> Operation {
        Operation { client, log_index: Some(index), ..operation }
    }

    fn violation_count(history: &[Operation]) -> usize {
        check(history).violations.len()
    }

    #[test]
    fn response_index_must_cover_earlier_acknowledged_mutations() {
        let disabled = with_client_and_index(1, 7, succeeded(OperationKind::Disable, 10, 20));
        let encrypted = |index, invoked| {
            with_client_and_index(2, index, succeeded(OperationKind::Encrypt, invoked, 50))
        };
        assert_eq!(violation_count(&[disabled.clone(), encrypted(7, 21)]), 0);
        assert_eq!(violation_count(&[disabled.clone(), encrypted(6, 20)]), 0, "at the same time");
        assert_eq!(violation_count(&[disabled.clone(), encrypted(6, 21)]), 1);
        let refused = with_client_and_index(
            2,
            6,
            observed_state(OperationKind::Encrypt, 21, 50, KeyState::Disabled),
        );
        assert_eq!(violation_count(&[disabled, refused]), 1, "an error has an index, too");
    }

    #[test]
    fn other_clients_reads_and_unacknowledged_writes_are_ignored() {
        let lost = with_client_and_index(
            1,
            7,
            super::super::test_histories::unknown_outcome(OperationKind::Disable, 10),
        );
        let read = with_client_and_index(1, 7, succeeded(OperationKind::Encrypt, 10, 20));
        let encrypted = with_client_and_index(2, 6, succeeded(OperationKind::Encrypt, 30, 40));
        assert_eq!(violation_count(&[lost, encrypted.clone()]), 0);
        assert_eq!(violation_count(&[read, encrypted]), 0, "a read is acknowledged to its client");
    }

    #[test]
    fn indexes_must_not_decrease_within_a_client() {
        let first = with_client_and_index(1, 7, succeeded(OperationKind::Encrypt, 10, 20));
        let second = |client, index| {
            with_client_and_index(client, index, succeeded(OperationKind::Decrypt, 30, 40))
        };
        assert_eq!(violation_count(&[second(1, 7), first.clone()]), 0);
        assert_eq!(violation_count(&[second(2, 6), first.clone()]), 0);
        assert_eq!(violation_count(&[second(1, 6), first]), 1);
    }

    #[test]
    fn operations_without_an_index_are_skipped() {
        assert_eq!(check(&[succeeded(OperationKind::Disable, 10, 20)]), Verdict::default());
    }
}
