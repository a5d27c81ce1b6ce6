//! Two histories of one cluster, of which one takes the keys of the other.

use keystead_state_machine::View;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::salvage::Obstacle;
use keystead_types::KeyState;
use proptest::prelude::*;

use crate::common::actions::{Step, steps};
use crate::common::*;

/// Returns two histories that both have key 1.
fn fork() -> (TestNode, TestNode) {
    let mut ours = TestNode::initialised();
    ours.raise_version();
    ours.run(create_key(1));
    let theirs = TestNode { view: ours.view.clone(), changes: Vec::new() };
    (ours, theirs)
}

fn salvage(ours: &View, theirs: &View, key: u8) -> Operation {
    Operation::SalvageKey(ours.salvage_command(theirs, theirs.key(&key_id(key)).unwrap()))
}

fn delete(node: &mut TestNode, key: u8) {
    node.run(schedule_deletion(key, 7));
    node.advance_clock(7 * DAY);
    node.run(delete_due_keys(&[key]));
}

#[test]
fn a_key_arrives_disabled_with_the_aliases_that_are_free() {
    let (mut ours, mut theirs) = fork();
    ours.run(create_alias(ACCOUNTS[0], "alias/taken", 1));
    theirs.run(create_key(2));
    theirs.run(create_alias(ACCOUNTS[0], "alias/taken", 2));
    theirs.run(create_alias(ACCOUNTS[0], "alias/free", 2));
    assert_eq!(ours.run(salvage(&ours.view, &theirs.view, 2)), done());
    assert_eq!(ours.key_state(2), Some(KeyState::Disabled));
    assert!(ours.view.aliases_of_key(key_id(2)).eq([&alias_name("alias/free")]));
    assert_eq!(ours.run(enable(2)), done());
}

#[test]
fn the_material_of_their_rotation_only_decrypts() {
    let (mut ours, mut theirs) = fork();
    ours.run(rotate(1, 10));
    theirs.advance_clock(MINUTE);
    theirs.run(rotate(1, 20));
    assert_eq!(ours.run(salvage(&ours.view, &theirs.view, 1)), done());
    let key = ours.view.key(&key_id(1)).unwrap();
    assert_eq!((key.state, key.current_material().unwrap().id.bytes()[0]), (KeyState::Enabled, 10));
    assert!(key.material_by_prefix(&[20; 16]).is_some());
    assert_eq!(ours.run(rotate(1, 30)), done());
}

#[test]
fn a_deleted_key_is_marked_and_a_deletion_after_the_comparison_wins() {
    let (mut ours, theirs) = fork();
    let compared_before = salvage(&ours.view, &theirs.view, 1);
    delete(&mut ours, 1);
    assert_eq!(ours.run(compared_before), stale());
    let [loss] = &ours.view.losses(&theirs.view)[..] else { panic!("one key is missing") };
    assert!(loss.is_whole_key && loss.may_be_deleted);
    assert_eq!(ours.run(salvage(&ours.view, &theirs.view, 1)), done());
}

#[test]
fn a_key_needs_its_account() {
    let (mut ours, mut theirs) = fork();
    theirs.run(create_account(7, "ACCESS7"));
    theirs.run(Operation::CreateKey(keystead_state_machine::proto::CreateKey {
        account: 7,
        ..symmetric_key(2)
    }));
    assert_eq!(ours.view.losses(&theirs.view)[0].obstacle, Some(Obstacle::NoAccount));
    assert!(matches!(ours.run(salvage(&ours.view, &theirs.view, 2)), OutcomeResult::Rejected(_)));
}

#[test]
fn their_revocations_are_listed() {
    let (mut ours, mut theirs) = fork();
    for node in [&mut ours, &mut theirs] {
        (2..5).for_each(|key| drop(node.run(create_key(key))));
    }
    assert_eq!(ours.view.revocations_in(&theirs.view), []);
    theirs.run(disable(1));
    delete(&mut theirs, 2);
    theirs.run(schedule_deletion(3, 7));
    let found = ours.view.revocations_in(&theirs.view).into_iter();
    let mut found: Vec<_> = found.map(|one| (one.there, one.name)).collect();
    found.sort();
    let expected = [("deleted", 2), ("disabled", 1), ("pending deletion", 3)];
    assert_eq!(found, expected.map(|(there, key)| (there, key_id(key).to_string())));
}

fn continued(view: &View, steps: &[Step]) -> TestNode {
    let mut node = TestNode { view: view.clone(), changes: Vec::new() };
    for step in steps {
        node.apply_command(&step.command_for(&node.view));
    }
    node
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_salvage_loses_no_material_and_enables_no_key(
        common in steps(30), left in steps(30), right in steps(30),
    ) {
        let common = continued(&fork().0.view, &common).view;
        let (mut ours, theirs) = (continued(&common, &left), continued(&common, &right).view);
        let before = ours.view.clone();
        for loss in before.losses(&theirs) {
            let result = ours.run(Operation::SalvageKey(before.salvage_command(&theirs, &loss.key)));
            prop_assert_eq!(result == done(), loss.obstacle.is_none());
        }
        let left = ours.view.losses(&theirs);
        prop_assert!(left.iter().all(|loss| loss.obstacle.is_some()), "{left:?}");
        prop_assert!(ours.view.losses(&before).is_empty());
        for key in ours.view.all_keys(None).filter(|key| key.state == KeyState::Enabled) {
            match before.key(&key.id) {
                Some(old) => prop_assert_eq!(
                    (old.state, old.current_material()), (key.state, key.current_material())
                ),
                None => prop_assert_eq!(key.manager, keystead_types::KeyManager::Aws),
            }
        }
    }
}
