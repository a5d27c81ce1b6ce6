//! Builders of short histories for the checkers' tests.

use crate::history::{KeyState, Kind, Observed, Operation};

/// Returns an operation on the example's only key.
pub(crate) fn operation(kind: Kind, invoked: u64, returned: u64, observed: Observed) -> Operation {
    let (client, node, index, attempts) = (0, 0, None, 1);
    Operation {
        client,
        node,
        kind,
        key: "key".into(),
        invoked,
        returned,
        observed,
        index,
        attempts,
    }
}

/// Returns an operation that succeeded.
pub(crate) fn done(kind: Kind, invoked: u64, returned: u64) -> Operation {
    operation(kind, invoked, returned, Observed::Done)
}

/// Returns an operation whose outcome is unknown.
pub(crate) fn unknown_outcome(kind: Kind, invoked: u64) -> Operation {
    operation(kind, invoked, invoked + 1, Observed::Nothing)
}

/// Returns an operation whose response reported the key's state.
pub(crate) fn saw_state(kind: Kind, invoked: u64, returned: u64, state: KeyState) -> Operation {
    operation(kind, invoked, returned, Observed::State(state))
}

/// Returns a history that creates the key by time 1 and then runs `operations`.
pub(crate) fn history(operations: &[Operation]) -> Vec<Operation> {
    [&[done(Kind::Create, 0, 1)], operations].concat()
}
