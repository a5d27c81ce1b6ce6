//! The lineage: which history includes which, and the operators' decisions between incarnations.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{
    ChooseHistory, IncarnationCause, IncarnationOrigin, Reason, ReplacedIncarnation, Tenure,
};
use keystead_state_machine::{Command, IncarnationClaim, LINEAGE_VERSION, Lineage, View};
use keystead_types::Incarnation;

use crate::common::*;

fn node_with_key() -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    node.run(create_key(1));
    node
}

fn in_tenure(tenure: u64, operation: Operation) -> Command {
    Command { tenure, authorised_at: u64::MAX, ..command(0, operation) }
}

fn choose(node: &mut TestNode, choice: ChooseHistory) {
    assert_eq!(node.run(Operation::ChooseHistory(choice)), done());
}

fn replacing(incarnation: u64, decision: u64) -> ChooseHistory {
    let replaced = vec![ReplacedIncarnation { incarnation, last_index: decision, decision }];
    ChooseHistory { replaced, ..Default::default() }
}

fn originating(incarnation: u64, cause: IncarnationCause) -> ChooseHistory {
    let origin = IncarnationOrigin { incarnation, cause: cause.into(), ..Default::default() };
    ChooseHistory { origin: Some(origin), ..Default::default() }
}

/// A state, and the judge's own list of its changes. Each change has a number of its own.
#[derive(Clone)]
struct History {
    view: View,
    leader: u64,
    changes: Vec<u64>,
}

impl History {
    fn take_step(&mut self, random: &mut fastrand::Rng, number: u64) {
        let operation = match random.u8(..8) {
            0 => tick(),
            1 => delete_due_keys(&[1]),
            2 => record_uses(vec![key_use_record(1, START_MS, 1)]),
            // There is no such key.
            3 => disable(9),
            _ => {
                self.changes.push(number);
                set_description(1, &number.to_string())
            }
        };
        let mut node = TestNode::with_state(&self.view);
        node.apply_command(&in_tenure(self.leader, operation));
        if random.bool() {
            node.reload();
        }
        self.view = node.view;
    }
}

#[test]
fn a_history_includes_another_exactly_if_it_has_all_its_changes() {
    for seed in 0..50 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut running =
            vec![History { view: node_with_key().view, leader: 1, changes: Vec::new() }];
        let mut snapshots = running.clone();
        for number in 2..80 {
            let chosen = random.usize(..running.len());
            match random.u8(..10) {
                0 => {
                    let snapshot = random.choice(&snapshots).unwrap().clone();
                    running.push(History { leader: number, ..snapshot });
                }
                1 => running[chosen].leader = number,
                _ => running[chosen].take_step(&mut random, number),
            }
            snapshots.push(running[chosen].clone());
        }
        for one in &snapshots {
            for other in &snapshots {
                let found =
                    one.view.lineage().includes(other.view.lineage().last_tenure().unwrap());
                assert_eq!(found, one.changes.starts_with(&other.changes), "seed {seed}");
            }
        }
    }
}

#[test]
fn nothing_is_recorded_before_its_cluster_version() {
    for version in 1..LINEAGE_VERSION {
        let mut node = TestNode::default();
        node.apply_command(&Command { version, ..command(START_MS, initialise()) });
        assert_eq!(node.apply_command(&in_tenure(2, create_account(7, "ACCESS7"))), done());
        assert_eq!(
            node.run(Operation::ChooseHistory(replacing(5, 1))),
            rejected(Reason::Malformed)
        );
        assert_eq!(*node.view.lineage(), Lineage::default());
        node.raise_version();
        assert_eq!(
            node.view.lineage().last_tenure().unwrap().first_change,
            node.view.applied_index()
        );
    }
}

#[test]
fn a_retry_and_a_dry_run_are_no_changes() {
    let mut node = node_with_key();
    let first = Command { request_id: request_id(1), ..in_tenure(2, disable(1)) };
    node.apply_command(&first);
    let before = node.view.lineage().clone();
    assert_eq!(node.apply_command(&Command { tenure: 3, ..first }), done());
    assert_eq!(node.apply_command(&in_tenure(0, enable(1))), done());
    assert_eq!(*node.view.lineage(), before);
}

#[test]
fn all_lists_forget_their_oldest_entries_and_survive_a_restart() {
    let mut node = node_with_key();
    let mut disk = node.rows();
    let mut run = |tenure, operation| {
        assert_eq!(node.apply_command(&in_tenure(tenure, operation)), done());
        apply_row_changes(&mut disk, &node.changes);
    };
    for incarnation in 1..=70 {
        run(1, begin_incarnation(incarnation));
        run(1, Operation::ChooseHistory(originating(incarnation, IncarnationCause::Restore)));
    }
    for tenure in 2..=1010 {
        run(tenure, enable(1));
    }
    let tenure = |id| Tenure { id, last_change: 9, ..Default::default() };
    let replaced = (101..=400).flat_map(|other| replacing(other, 1).replaced).collect();
    let abandoned = (2000..=3000).map(tenure).collect();
    run(1010, Operation::ChooseHistory(ChooseHistory { origin: None, replaced, abandoned }));
    let repeated = ChooseHistory { abandoned: vec![tenure(3000)], ..Default::default() };
    run(1010, Operation::ChooseHistory(repeated));

    let restarted = View::from_rows(disk, node.view.applied_index()).unwrap();
    assert_eq!(restarted.digest(), node.view.digest());
    let lineage = restarted.lineage();
    assert_eq!(lineage, node.view.lineage());
    assert!(lineage.tenures().map(|one| one.id).eq(10..=1010));
    assert!(lineage.ancestry().origins.iter().map(|one| one.incarnation).eq(7..=70));
    assert!(lineage.ancestry().replaced.iter().map(|one| one.incarnation).eq(145..=400));
    assert!(!lineage.has_abandoned(&tenure(2000)));
    assert!(lineage.has_abandoned(&tenure(2001)));
    assert!(!lineage.has_abandoned(&Tenure { last_change: 10, ..tenure(2001) }));
}

#[test]
fn an_incarnation_records_only_its_own_origin_and_only_once() {
    let mut node = node_with_key();
    node.run(begin_incarnation(5));
    choose(&mut node, originating(5, IncarnationCause::Drill));
    for incarnation in [5, 6] {
        let choice = originating(incarnation, IncarnationCause::Restore);
        assert_eq!(node.run(Operation::ChooseHistory(choice)), rejected(Reason::Malformed));
    }
    assert!(node.view.lineage().is_drill());
    choose(&mut node, replacing(5, 1));
    assert_eq!(node.view.lineage().ancestry().replacement_of(Incarnation(5)), None);
}

#[test]
fn the_later_decision_says_which_incarnation_succeeds() {
    fn claim(node: &TestNode) -> IncarnationClaim<'_> {
        let ancestry = node.view.lineage().ancestry();
        IncarnationClaim { incarnation: node.view.incarnation(), ancestry }
    }
    let winners = |old: &TestNode, new: &TestNode| {
        [claim(old).succeeds(claim(new)), claim(new).succeeds(claim(old))]
    };
    let mut old = node_with_key();
    let mut new = TestNode::with_state(&old.view);
    new.run(begin_incarnation(5));
    assert_eq!(winners(&old, &new), [false, false]);
    choose(&mut new, replacing(0, 2));
    assert_eq!(winners(&old, &new), [false, true]);
    choose(&mut old, replacing(5, 2));
    assert_eq!(winners(&old, &new), [false, false]);
    choose(&mut old, replacing(5, 3));
    assert_eq!(winners(&old, &new), [true, false]);
    // An earlier decision that arrives late changes nothing.
    choose(&mut old, replacing(5, 1));
    assert_eq!(old.view.lineage().ancestry().replaced, replacing(5, 3).replaced);
}
