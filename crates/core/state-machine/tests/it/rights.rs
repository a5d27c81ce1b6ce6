//! A command is not executed if a permission was removed after its authorisation. This file also
//! tests scheduled deletion and the replicated clock.

use crate::common::*;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Command, View};
use keystead_types::{KeyState, Origin};
use prost::Message;

const OWNER: u64 = ACCOUNTS[0];

/// Returns a state with keys 1 and 2, and "alias/a" pointing to key 1.
fn node_with_keys() -> TestNode {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    replica.run(create_key(2));
    assert_eq!(replica.run(create_alias(OWNER, "alias/a", 1)), done());
    replica
}

/// Every operation that touches key 1.
fn operations_on_key_1() -> Vec<Operation> {
    vec![
        enable(1),
        disable(1),
        set_description(1, "x"),
        schedule_deletion(1, 7),
        cancel_deletion(1),
        create_alias(OWNER, "alias/b", 1),
        update_alias(OWNER, "alias/a", 1),
        update_alias(OWNER, "alias/a", 2),
        delete_alias(OWNER, "alias/a"),
        tag(1, &[("a", "b")]),
        untag(1, &["a"]),
        enable_rotation(1, 90),
        disable_rotation(1),
        rotate(1, 10),
    ]
}

#[test]
fn commands_on_a_key_are_stale_after_a_permission_is_removed() {
    type PermissionRemoval = fn() -> Operation;
    let losses: [(&str, PermissionRemoval); 7] = [
        ("disabled", || disable(1)),
        ("to be deleted", || schedule_deletion(1, 7)),
        ("tagged", || tag(1, &[("a", "c")])),
        ("untagged", || untag(1, &["a"])),
        ("gained an alias", || create_alias(OWNER, "alias/c", 1)),
        ("lost an alias", || delete_alias(OWNER, "alias/z")),
        ("an alias moved away", || update_alias(OWNER, "alias/z", 2)),
    ];
    for (what, loss) in losses {
        for operation in operations_on_key_1() {
            let mut replica = node_with_keys();
            replica.run(create_alias(OWNER, "alias/z", 1));
            let before = replica.view.applied_index();
            assert_ne!(replica.run(loss()), stale());
            let rows = replica.rows();
            let outcome = replica.run_authorised_at(before, operation.clone());
            assert_eq!(outcome, stale(), "{what}: {operation:?}");
            assert_eq!(replica.rows(), rows);
            // The command is not stale if it was authorised after the change.
            let loss_at = before + 1;
            assert_ne!(replica.run_authorised_at(loss_at, operation), stale(), "{what}");
        }
    }
}

#[test]
fn changes_that_remove_no_permission_make_no_command_stale() {
    let harmless: [fn() -> Operation; 6] = [
        || enable(1),
        || set_description(1, "new"),
        || disable(2),
        || tag(2, &[("a", "b")]),
        || update_alias(OWNER, "alias/a", 1),
        tick,
    ];
    for change in harmless {
        let mut replica = node_with_keys();
        let before = replica.view.applied_index();
        assert_eq!(replica.run(change()), done());
        assert_eq!(
            replica.run_authorised_at(before, set_description(1, "late")),
            done(),
            "{:?}",
            change()
        );
    }
}

#[test]
fn disabling_a_disabled_key_makes_no_command_stale() {
    let mut replica = node_with_keys();
    replica.run(disable(1));
    let before = replica.view.applied_index();
    assert_eq!(replica.run(disable(1)), done());
    assert_eq!(replica.run_authorised_at(before, enable(1)), done());
    assert_eq!(replica.key_state(1), Some(KeyState::Enabled));
}

#[test]
fn alias_commands_authorised_on_the_old_target_are_stale() {
    for operation in [delete_alias(OWNER, "alias/a"), update_alias(OWNER, "alias/a", 1)] {
        let mut replica = node_with_keys();
        // The command was authorised on key 1, the alias's target at that time.
        let before = replica.view.applied_index();
        assert_eq!(replica.run(update_alias(OWNER, "alias/a", 2)), done());
        assert_eq!(replica.run_authorised_at(before, operation), stale());
        let alias = replica.view.alias(account(OWNER), &alias_name("alias/a")).unwrap();
        assert_eq!(alias.target, key_id(2));
    }
}

/// Returns a copy of the replica in which the first access key has these field values.
fn copy_with_access_key_state(
    replica: &TestNode,
    active: bool,
    rights_removed_at: u64,
) -> TestNode {
    let record = |value: &[u8]| {
        let old = proto::CredentialRecord::decode(value).unwrap();
        proto::CredentialRecord { active, rights_removed_at, ..old }.encode_to_vec()
    };
    // Find the access key's row key among the rows that creating an account writes.
    let mut fresh = TestNode::default();
    fresh.apply_command(&command(START_MS, initialise()));
    fresh.run(create_account(OWNER, ACCESS_KEYS[0]));
    let row = fresh.changes.last().unwrap().key.clone();
    let rows = replica.view.rows().map(|(key, value)| {
        let value = if key == row { record(&value) } else { value };
        (key, value)
    });
    let view = View::from_rows(rows, replica.view.applied_index()).unwrap();
    TestNode { view, changes: Vec::new() }
}

#[test]
fn commands_of_a_changed_inactive_or_missing_access_key_are_stale() {
    let replica = node_with_keys();
    let now = replica.view.applied_index();
    let ask = |replica: &mut TestNode, access_key: &str, authorised_at: u64| {
        let access_key_id = access_key.into();
        let plain = command(0, set_description(2, "x"));
        replica.apply_command(&Command { access_key_id, authorised_at, ..plain })
    };
    let mut changed = copy_with_access_key_state(&replica, true, now);
    assert_eq!(ask(&mut changed, ACCESS_KEYS[0], now - 1), stale());
    assert_eq!(ask(&mut changed, ACCESS_KEYS[0], now), done());
    assert_eq!(ask(&mut changed, ACCESS_KEYS[1], now - 1), done(), "another's is another's");

    let mut inactive = copy_with_access_key_state(&replica, false, 0);
    assert_eq!(ask(&mut inactive, ACCESS_KEYS[0], now), stale());
    assert_eq!(ask(&mut inactive, "ABSENT", now), stale());
    assert_eq!(ask(&mut inactive, "not an id", now), rejected(Reason::Malformed));
}

#[test]
fn deleting_a_due_key_also_removes_its_aliases_material_and_policy() {
    let mut replica = TestNode::initialised();
    let rows = replica.rows();
    let policy = r#"{"Id":"of key 1 alone"}"#;
    let key = proto::CreateKey { policy: policy.into(), ..symmetric_key(1) };
    replica.run(Operation::CreateKey(key));
    for name in ["alias/a", "alias/b", "alias/c"] {
        replica.run(create_alias(OWNER, name, 1));
    }
    let OutcomeResult::DeletionScheduled(scheduled) = replica.run(schedule_deletion(1, 7)) else {
        panic!("not scheduled")
    };
    assert_eq!(scheduled.deletion_ms, replica.view.clock().0 + 7 * DAY);

    replica.advance_clock(7 * DAY - 1);
    let waiting = replica.rows();
    assert_eq!(replica.run(delete_due_keys(&[1])), done());
    assert_eq!(replica.rows(), waiting, "not due yet");
    replica.advance_clock(1);
    assert_eq!(replica.view.deletions_due(replica.view.clock()).collect::<Vec<_>>(), [key_id(1)]);
    assert_eq!(replica.run(delete_due_keys(&[3, 1, 1])), done());

    assert_eq!(replica.view.key(&key_id(1)), None);
    assert_eq!(replica.view.aliases_of(account(OWNER), None).count(), 0);
    assert_eq!(replica.view.next_deletion_time(), None);
    assert!(replica.view.erasures().last_deletion(&key_id(1)).is_some());
    let left = replica.rows().into_keys().filter(|row| row[0] != LOST_MATERIAL_TAG);
    assert!(left.eq(rows.into_keys()), "no other row of the key is left");
    let wrapped = material(1).wrapped;
    let holds_material = |value: &[u8]| value.windows(wrapped.len()).any(|part| part == wrapped);
    assert!(!replica.rows().values().any(|value| holds_material(value)));
    assert_eq!(replica.run(enable(1)), rejected(Reason::KeyNotFound));
}

#[test]
fn a_key_that_is_not_due_is_never_deleted() {
    let mut replica = node_with_keys();
    replica.run(schedule_deletion(1, 7));
    replica.run(cancel_deletion(1));
    replica.advance_clock(30 * DAY);
    assert_eq!(replica.run(delete_due_keys(&[1, 2])), done());
    assert_eq!(replica.key_state(1), Some(KeyState::Disabled));
    assert_eq!(replica.key_state(2), Some(KeyState::Enabled));
}

#[test]
fn a_refused_batch_of_deletions_deletes_nothing() {
    let mut replica = node_with_keys();
    replica.run(schedule_deletion(1, 0));
    let keys = vec![key_ref(1).unwrap(), proto::KeyRef { id: vec![1; 15], multi_region: false }];
    let operation = Operation::DeleteDueKeys(proto::DeleteDueKeys { keys });
    assert_eq!(replica.run(operation), rejected(Reason::Malformed));
    assert_eq!(replica.key_state(1), Some(KeyState::PendingDeletion));
}

#[test]
fn a_deletion_cannot_be_cancelled_after_its_window_ends() {
    let mut replica = node_with_keys();
    assert_eq!(replica.run(cancel_deletion(1)), rejected(Reason::KeyNotPendingDeletion));
    replica.run(schedule_deletion(1, 7));
    replica.run(schedule_deletion(2, 7));
    replica.advance_clock(7 * DAY - 1);
    assert_eq!(replica.run(cancel_deletion(1)), done());
    assert_eq!(replica.key_state(1), Some(KeyState::Disabled));
    // The cancelling command's own time advances the clock to the end of the window.
    let time = replica.view.clock().plus(1).0;
    let authorised_at = replica.view.applied_index();
    let late = Command { authorised_at, ..command(time, cancel_deletion(2)) };
    assert_eq!(replica.apply_command(&late), rejected(Reason::KeyNotFound));
    assert_eq!(replica.key_state(2), Some(KeyState::PendingDeletion));
}

#[test]
fn a_key_without_material_is_never_enabled() {
    let mut replica = TestNode::initialised();
    let origin = Origin::External.code().into();
    let key = proto::CreateKey { material: None, origin, ..symmetric_key(1) };
    replica.run(Operation::CreateKey(key));
    assert_eq!(replica.run(enable(1)), rejected(Reason::KeyPendingImport));
    assert_eq!(replica.run(disable(1)), rejected(Reason::KeyPendingImport));
    replica.run(schedule_deletion(1, 7));
    replica.run(cancel_deletion(1));
    assert_eq!(replica.key_state(1), Some(KeyState::Disabled));
    assert_eq!(replica.run(enable(1)), done());
    assert_eq!(replica.key_state(1), Some(KeyState::PendingImport));
}

#[test]
fn the_replicated_clock_never_goes_backwards() {
    let mut replica = node_with_keys();
    replica.advance_clock(DAY);
    let clock = replica.view.clock();
    for time in [0, START_MS, clock.0 - 1] {
        replica.apply_command(&command(time, tick()));
        assert_eq!(replica.view.clock(), clock);
        assert_eq!(replica.changes, []);
    }
    replica.reload();
    assert_eq!(replica.view.clock(), clock);
    replica.apply_command(&command(START_MS, create_account(5, "ACCESS5")));
    assert_eq!(replica.view.account(account(5)).unwrap().created, clock);
}

#[test]
fn a_second_initialisation_is_refused() {
    let mut replica = TestNode::default();
    assert_eq!(replica.run(create_key(1)), rejected(Reason::NotInitialised));
    assert_eq!(replica.run(initialise()), done());
    assert_eq!(replica.run(initialise()), rejected(Reason::AlreadyInitialised));
}
