use fastrand::Rng;

use super::super::test_histories::{
    history_after_create, observed_state, succeeded, unknown_outcome,
};
use super::*;
use crate::history::KeyState::{Absent, Disabled, Enabled};
use crate::history::OperationKind::{Create, Decrypt, Describe, Disable, Enable, Encrypt};

fn is_linearisable(operations: &[Operation]) -> bool {
    check(&history_after_create(operations)).violations.is_empty()
}

#[test]
fn sequential_reads_must_see_the_latest_write() {
    assert!(is_linearisable(&[
        succeeded(Encrypt, 10, 11),
        observed_state(Describe, 12, 13, Enabled),
        succeeded(Disable, 20, 21),
        observed_state(Encrypt, 30, 31, Disabled),
        observed_state(Describe, 32, 33, Disabled),
        succeeded(Enable, 40, 41),
        succeeded(Decrypt, 50, 51),
    ]));
    assert!(
        !is_linearisable(&[succeeded(Disable, 10, 11), succeeded(Decrypt, 12, 13)]),
        "stale use"
    );
    assert!(
        !is_linearisable(&[succeeded(Disable, 10, 11), observed_state(Describe, 12, 13, Enabled)]),
        "stale reading"
    );
    assert!(!is_linearisable(&[observed_state(Encrypt, 10, 11, Disabled)]), "nobody disabled it");
    assert!(!is_linearisable(&[observed_state(Describe, 10, 11, Absent)]), "lost");
    assert!(!is_linearisable(&[
        succeeded(Disable, 10, 11),
        succeeded(Enable, 12, 13),
        observed_state(Encrypt, 14, 15, Disabled)
    ]));
}

#[test]
fn key_must_be_created_once_and_before_use() {
    assert!(
        check(&[observed_state(Describe, 1, 2, Absent), succeeded(Create, 3, 4)])
            .violations
            .is_empty()
    );
    assert!(!check(&[succeeded(Encrypt, 1, 2), succeeded(Create, 3, 4)]).violations.is_empty());
    assert!(
        !check(&[succeeded(Create, 1, 2), succeeded(Create, 3, 4)]).violations.is_empty(),
        "twice"
    );
}

#[test]
fn concurrent_writes_allow_either_order() {
    let toggles = [succeeded(Disable, 10, 20), succeeded(Enable, 15, 25)];
    for end in [Enabled, Disabled] {
        assert!(is_linearisable(
            &[&toggles[..], &[observed_state(Describe, 30, 31, end)]].concat()
        ));
    }
    // All reads must agree on one order.
    let seen = |first, second| {
        is_linearisable(
            &[
                &toggles[..],
                &[
                    observed_state(Describe, 30, 31, first),
                    observed_state(Describe, 32, 33, second),
                ],
            ]
            .concat(),
        )
    };
    assert!(seen(Enabled, Enabled));
    assert!(!seen(Enabled, Disabled));
}

#[test]
fn later_reads_must_not_see_older_state() {
    let disabling = succeeded(Disable, 10, 100);
    let seen = |first, second| {
        let (first, second) =
            (observed_state(Describe, 20, 21, first), observed_state(Describe, 30, 31, second));
        is_linearisable(&[disabling.clone(), first, second])
    };
    assert!(seen(Enabled, Disabled));
    assert!(!seen(Disabled, Enabled));
}

#[test]
fn mutation_applied_twice_is_detected() {
    // The client retried its DisableKey, and the retry was applied a second time.
    assert!(!is_linearisable(&[
        succeeded(Disable, 10, 50),
        observed_state(Describe, 20, 21, Disabled),
        succeeded(Enable, 22, 23),
        observed_state(Describe, 24, 25, Enabled),
        observed_state(Describe, 60, 61, Disabled),
    ]));
}

#[test]
fn write_with_unknown_outcome_takes_effect_at_most_once() {
    let disabling = unknown_outcome(Disable, 10);
    assert!(is_linearisable(&[
        disabling.clone(),
        succeeded(Encrypt, 20, 21),
        observed_state(Encrypt, 30, 31, Disabled)
    ]));
    assert!(is_linearisable(&[
        disabling.clone(),
        succeeded(Encrypt, 20, 21),
        succeeded(Encrypt, 30, 31)
    ]));
    assert!(
        !is_linearisable(&[observed_state(Encrypt, 8, 9, Disabled), disabling.clone()]),
        "before it was sent"
    );
    let mut twice = vec![
        disabling,
        observed_state(Describe, 20, 21, Disabled),
        succeeded(Enable, 22, 23),
        observed_state(Describe, 24, 25, Disabled),
    ];
    assert!(!is_linearisable(&twice));
    twice.push(unknown_outcome(Disable, 11));
    assert!(is_linearisable(&twice), "there were two");
}

#[test]
fn search_gives_up_above_the_in_flight_limit() {
    let all: Vec<_> =
        (0..=MAX_IN_FLIGHT as u64).map(|number| succeeded(Enable, 10 + number, 1000)).collect();
    let verdict = check(&history_after_create(&all));
    assert!(verdict.violations[0].contains("not decided"), "{verdict:?}");
    assert!(is_linearisable(&all[..MAX_IN_FLIGHT]));
}

fn is_linearisable_by_brute_force(
    operations: &[Operation],
    order: &mut Vec<usize>,
    state: KeyState,
) -> bool {
    let left = || (0..operations.len()).filter(|number| !order.contains(number));
    if left().all(|number| operations[number].observed == ObservedResult::Unknown) {
        return true;
    }
    let candidates: Vec<_> = left()
        .filter(|next| {
            left()
                .all(|other| operations[other].latest_effect_time() >= operations[*next].invoked_at)
        })
        .collect();
    candidates.into_iter().any(|next| {
        let Some(state) = state_after(state, &operations[next]) else { return false };
        order.push(next);
        let found = is_linearisable_by_brute_force(operations, order, state);
        order.pop();
        found
    })
}

fn random_operation(rng: &mut Rng) -> Operation {
    let kinds = [Enable, Disable, Enable, Disable, Encrypt, Describe, Create];
    let kind = kinds[rng.usize(..kinds.len())];
    let invoked = rng.u64(2..14);
    let returned = invoked + rng.u64(..6);
    let state = if rng.bool() { Enabled } else { Disabled };
    match kind {
        Describe => observed_state(kind, invoked, returned, state),
        Encrypt if rng.bool() => observed_state(kind, invoked, returned, Disabled),
        kind if kind.effect().is_some() && rng.u8(..3) == 0 => unknown_outcome(kind, invoked),
        kind => succeeded(kind, invoked, returned),
    }
}

#[test]
fn checker_agrees_with_brute_force() {
    let mut counts = [0, 0];
    for seed in 0..20_000 {
        let mut rng = Rng::with_seed(seed);
        let some: Vec<_> = (0..rng.usize(1..7)).map(|_| random_operation(&mut rng)).collect();
        let all = history_after_create(&some);
        let expected = is_linearisable_by_brute_force(&all, &mut Vec::new(), Absent);
        let found = check(&all).violations.is_empty();
        assert_eq!(found, expected, "seed {seed}: {all:#?}");
        counts[usize::from(found)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 2000), "both answers are common: {counts:?}");
}

/// Returns a random history of 16 clients. It is linearisable by construction.
fn correct_history(rng: &mut Rng, operations: usize) -> Vec<Operation> {
    let mut clients = [100; 16];
    let (mut state, mut all) = (Enabled, Vec::new());
    for moment in (0..operations as u64).map(|number| 110 + number * 10) {
        let free: Vec<_> = (0..clients.len()).filter(|number| clients[*number] < moment).collect();
        let Some(client) = rng.choice(free) else { continue };
        let invoked = rng.u64(clients[client]..moment);
        let returned = moment + rng.u64(1..200);
        clients[client] = returned;
        let kind = [Enable, Disable, Encrypt, Decrypt, Describe][rng.usize(..5)];
        let is_lost = kind.effect().is_some() && rng.u8(..20) == 0;
        if !is_lost || rng.bool() {
            state = kind.effect().unwrap_or(state);
        }
        all.push(match kind {
            kind if is_lost => unknown_outcome(kind, invoked),
            Encrypt | Decrypt if state == Enabled => succeeded(kind, invoked, returned),
            Encrypt | Decrypt | Describe => observed_state(kind, invoked, returned, state),
            kind => succeeded(kind, invoked, returned),
        });
    }
    history_after_create(&all)
}

#[test]
fn histories_of_a_correct_register_are_accepted() {
    for seed in 0..10 {
        let history = correct_history(&mut Rng::with_seed(seed), 500);
        let verdict = check(&history);
        assert_eq!(verdict.violations, Vec::<String>::new(), "seed {seed}");
    }
}
