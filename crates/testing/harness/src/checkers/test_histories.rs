//! Builders of short histories for the checkers' tests.

use crate::history::{KeyState, ObservedResult, Operation, OperationKind};

/// Returns an operation on the one key that all these histories use.
pub(crate) fn operation(
    kind: OperationKind,
    invoked: u64,
    returned: u64,
    observed: ObservedResult,
) -> Operation {
    let (client, node, log_index, attempts) = (0, 0, None, 1);
    Operation {
        client,
        node,
        kind,
        key: "key".into(),
        invoked_at: invoked,
        returned_at: returned,
        observed,
        log_index,
        attempts,
    }
}

pub(crate) fn succeeded(kind: OperationKind, invoked: u64, returned: u64) -> Operation {
    operation(kind, invoked, returned, ObservedResult::Success)
}

pub(crate) fn unknown_outcome(kind: OperationKind, invoked: u64) -> Operation {
    operation(kind, invoked, invoked + 1, ObservedResult::Unknown)
}

/// Returns an operation whose response reported the key's state.
pub(crate) fn observed_state(
    kind: OperationKind,
    invoked: u64,
    returned: u64,
    state: KeyState,
) -> Operation {
    operation(kind, invoked, returned, ObservedResult::State(state))
}

/// Returns a history that creates the key by time 1 and then runs `operations`.
pub(crate) fn history_after_create(operations: &[Operation]) -> Vec<Operation> {
    [&[succeeded(OperationKind::Create, 0, 1)], operations].concat()
}
