//! Replicas of the state machine have identical rows, regardless of restarts or insertion order.

use std::collections::BTreeMap;

use crate::common::actions::{Step, kms_and_iam_steps, steps};
use crate::common::*;
use keystead_state_machine::Command;
use proptest::prelude::*;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// Generates the steps before and after the Region is initialised.
fn history() -> impl Strategy<Value = (Vec<Step>, Vec<Step>)> {
    (steps(4), kms_and_iam_steps(60))
}

/// Runs a history and returns the rows after each command. Calls `between` before each command.
fn run_history(
    (early, later): &(Vec<Step>, Vec<Step>),
    mut between: impl FnMut(usize, &mut TestNode),
) -> Vec<Rows> {
    let mut replica = TestNode::default();
    let mut rows = Rows::new();
    let mut seen = Vec::new();
    let birth = [initialise()]
        .into_iter()
        .chain(ACCOUNTS.into_iter().zip(ACCESS_KEYS).map(|(a, k)| create_account(a, k)));
    let commands = early
        .iter()
        .map(Input::Step)
        .chain(birth.map(|operation| Input::Command(Box::new(command(START_MS, operation)))))
        .chain(later.iter().map(Input::Step));
    for (at, planned) in commands.enumerate() {
        between(at, &mut replica);
        let command = match planned {
            Input::Step(step) => step.command_for(&replica.view),
            Input::Command(command) => *command,
        };
        replica.apply_command(&command);
        apply_row_changes(&mut rows, &replica.changes);
        let all: Vec<_> = replica.view.rows().collect();
        assert!(all.is_sorted_by(|(a, _), (b, _)| a < b), "rows in order, each once");
        assert_eq!(rows, replica.rows(), "the changes make the rows");
        seen.push(rows.clone());
    }
    seen
}

enum Input<'a> {
    Step(&'a Step),
    Command(Box<Command>),
}

proptest! {
    // `scripts/long properties` runs more cases.
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn restarts_do_not_change_the_resulting_rows(
        history in history(),
        restarts in proptest::collection::btree_set(0..80_usize, 1..4),
    ) {
        let steady = run_history(&history, |_, _| ());
        let restarted = run_history(&history, |at, replica| {
            if restarts.contains(&at) {
                replica.reload();
            }
        });
        assert_eq!(steady, restarted);
    }

    #[test]
    fn rows_do_not_depend_on_the_order_of_key_creation(
        numbers in Just((0..6_u8).collect::<Vec<_>>()).prop_shuffle(),
    ) {
        let mut straight = TestNode::initialised();
        let mut shuffled = TestNode::initialised();
        for number in 0..6 {
            straight.run(create_key(number));
        }
        for number in numbers {
            shuffled.run(create_key(number));
        }
        assert_eq!(straight.rows(), shuffled.rows());
    }
}

#[test]
fn a_command_before_initialisation_changes_nothing() {
    let mut replica = TestNode::default();
    let early = Command { request_id: request_id(1), ..command(START_MS + DAY, tick()) };
    replica.apply_command(&early);
    assert_eq!(replica.changes, []);
    assert_eq!(replica.view.clock().0, 0);
    assert_eq!(replica.view.applied_index(), 1);
    replica.apply_command(&command(START_MS, initialise()));
    assert_eq!(replica.view.clock().0, START_MS);
    assert_eq!(replica.apply_command(&early), done());
}
