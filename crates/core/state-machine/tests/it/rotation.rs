//! Tests for when keys rotate, and that old key material is always kept.

use crate::common::*;
use keystead_state_machine::limits::MAX_ON_DEMAND_ROTATIONS;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Command, Key, MaterialState, View};
use keystead_types::{KeySpec, KeyState, KeyUsage, Origin};
use prost::Message;

const KEY_ROW_TAG: u8 = 0x15;

/// Returns a state in which key 1 rotates automatically every 90 days.
fn node_with_rotating_key() -> TestNode {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    assert_eq!(replica.run(enable_rotation(1, 90)), done());
    replica
}

fn key(replica: &TestNode, number: u8) -> Key {
    Key::clone(replica.view.key(&key_id(number)).unwrap())
}

/// The numbers of a key's materials, oldest first.
fn material_numbers(replica: &TestNode, number: u8) -> Vec<u8> {
    key(replica, number).materials.iter().map(|material| material.id.bytes()[0]).collect()
}

fn due_keys(replica: &TestNode) -> Vec<keystead_types::KeyId> {
    replica.view.rotations_due(replica.view.clock()).map(|key| key.id).collect()
}

#[test]
fn a_key_rotates_when_its_period_is_over_and_not_before() {
    let mut replica = node_with_rotating_key();
    replica.advance_clock(90 * DAY - 1);
    assert_eq!(due_keys(&replica), []);
    assert_eq!(replica.run(rotate_due_keys(&[(1, 10)])), keys_rotated(&[]));
    assert_eq!(material_numbers(&replica, 1), [1]);

    replica.advance_clock(1);
    assert_eq!(due_keys(&replica), [key_id(1)]);
    assert_eq!(replica.run(rotate_due_keys(&[(1, 10)])), keys_rotated(&[1]));
    assert_eq!(material_numbers(&replica, 1), [1, 10]);
    // Another leader may also have found the key due; its command does nothing.
    assert_eq!(replica.run(rotate_due_keys(&[(1, 11)])), keys_rotated(&[]));
    assert_eq!(due_keys(&replica), []);

    let rotated_key = key(&replica, 1);
    let states: Vec<_> = rotated_key.materials.iter().map(|material| material.state).collect();
    assert_eq!(states, [MaterialState::NonCurrent, MaterialState::Current]);
    assert_eq!(rotated_key.current_material().unwrap().id.bytes()[0], 10);
    assert!(rotated_key.material_by_prefix(&[1; 16]).is_some(), "what it encrypted still opens");
    let rotation = rotated_key.current_material().unwrap().rotation.unwrap();
    assert_eq!((rotation.at, rotation.on_demand), (replica.view.clock(), false));
    assert_eq!(rotated_key.materials[0].rotation, None);
    assert_eq!(rotated_key.rotation.unwrap().next_at, replica.view.clock().plus(90 * DAY));
}

#[test]
fn a_key_listed_twice_in_a_batch_rotates_once() {
    let mut replica = node_with_rotating_key();
    replica.run(create_key(2));
    replica.run(enable_rotation(2, 90));
    replica.advance_clock(90 * DAY);
    let batch = [(3, 9), (1, 10), (2, 20), (1, 11)];
    assert_eq!(replica.run(rotate_due_keys(&batch)), keys_rotated(&[1, 2]));
    assert_eq!(
        (material_numbers(&replica, 1), material_numbers(&replica, 2)),
        (vec![1, 10], vec![2, 20])
    );
}

#[test]
fn a_refused_batch_rotates_nothing() {
    let mut replica = node_with_rotating_key();
    replica.run(create_key(2));
    replica.run(enable_rotation(2, 90));
    replica.advance_clock(90 * DAY);
    // Key 2 already has this key material id, so its ciphertexts would be ambiguous.
    assert_eq!(replica.run(rotate_due_keys(&[(1, 10), (2, 2)])), rejected(Reason::Malformed));
    let without = proto::DueRotation { key: key_ref(1), material: None };
    let operation = Operation::RotateDueKeys(proto::RotateDueKeys { rotations: vec![without] });
    assert_eq!(replica.run(operation), rejected(Reason::Malformed));
    assert_eq!((material_numbers(&replica, 1), material_numbers(&replica, 2)), (vec![1], vec![2]));
}

#[test]
fn a_disabled_key_rotates_as_soon_as_it_is_enabled_again() {
    let mut replica = node_with_rotating_key();
    replica.run(disable(1));
    replica.advance_clock(200 * DAY);
    assert_eq!(due_keys(&replica), []);
    assert_eq!(replica.run(rotate_due_keys(&[(1, 10)])), keys_rotated(&[]));
    replica.run(enable(1));
    assert_eq!(due_keys(&replica), [key_id(1)]);
    assert_eq!(replica.run(rotate_due_keys(&[(1, 10)])), keys_rotated(&[1]));
    assert_eq!(due_keys(&replica), [], "one rotation makes up for all that were missed");

    replica.advance_clock(10 * DAY);
    replica.run(disable(1));
    replica.advance_clock(10 * DAY);
    replica.run(enable(1));
    assert_eq!(due_keys(&replica), [], "what was not missed takes place at its time");
    replica.advance_clock(70 * DAY);
    assert_eq!(due_keys(&replica), [key_id(1)]);
}

#[test]
fn a_key_pending_deletion_keeps_its_schedule_and_does_not_rotate() {
    let mut replica = node_with_rotating_key();
    replica.advance_clock(80 * DAY);
    replica.run(schedule_deletion(1, 30));
    replica.advance_clock(20 * DAY);
    assert_eq!(due_keys(&replica), []);
    assert_eq!(replica.run(rotate_due_keys(&[(1, 10)])), keys_rotated(&[]));
    for operation in [enable_rotation(1, 90), disable_rotation(1), rotate(1, 10)] {
        assert_eq!(replica.run(operation), rejected(Reason::KeyPendingDeletion));
    }
    replica.run(cancel_deletion(1));
    assert_eq!(due_keys(&replica), [], "cancelling leaves it disabled");
    replica.run(enable(1));
    assert_eq!(due_keys(&replica), [key_id(1)]);
    replica.run(schedule_deletion(1, 7));
    replica.advance_clock(7 * DAY);
    replica.run(delete_due_keys(&[1]));
    assert_eq!(replica.view.rotations_due(replica.view.clock().plus(9999 * DAY)).count(), 0);
}

#[test]
fn enabling_rotation_restarts_the_schedule_and_disabling_clears_it() {
    let mut replica = node_with_rotating_key();
    replica.advance_clock(60 * DAY);
    assert_eq!(replica.run(enable_rotation(1, 365)), done());
    let rotation = key(&replica, 1).rotation.unwrap();
    let next = replica.view.clock().plus(365 * DAY);
    assert_eq!((rotation.period_days, rotation.next_at), (365, next));
    assert_eq!(replica.run(disable_rotation(1)), done());
    assert_eq!(key(&replica, 1).rotation, None);
    replica.advance_clock(9999 * DAY);
    assert_eq!(due_keys(&replica), []);
    for days in [0, 89, 2561, u32::MAX] {
        assert_eq!(replica.run(enable_rotation(1, days)), rejected(Reason::Malformed));
    }
    for days in [90, 2560] {
        assert_eq!(replica.run(enable_rotation(1, days)), done());
    }
}

#[test]
fn on_demand_rotations_are_limited_and_keep_the_schedule() {
    let mut replica = node_with_rotating_key();
    let before = key(&replica, 1).rotation;
    for number in 0..u8::try_from(MAX_ON_DEMAND_ROTATIONS).unwrap() {
        assert_eq!(replica.run(rotate(1, 100 + number)), done());
    }
    assert_eq!(key(&replica, 1).rotation, before);
    assert_eq!(replica.run(rotate(1, 200)), rejected(Reason::RotationLimit));
    replica.advance_clock(90 * DAY);
    assert_eq!(
        replica.run(rotate_due_keys(&[(1, 201)])),
        keys_rotated(&[1]),
        "the limit is none for these"
    );
    assert_eq!(replica.run(rotate(1, 202)), rejected(Reason::RotationLimit));
    assert_eq!(key(&replica, 1).on_demand_rotation_count(), 25);

    let before = key(&replica, 1);
    assert_eq!(before.materials.len(), 27);
    replica.reload();
    assert_eq!(key(&replica, 1), before);
    replica.advance_clock(90 * DAY);
    assert_eq!(due_keys(&replica), [key_id(1)], "after a restart the dates are found, too");
}

#[test]
fn on_demand_rotation_is_rejected_just_before_an_automatic_one() {
    let mut replica = node_with_rotating_key();
    replica.advance_clock(90 * DAY - 20 * MINUTE - 1);
    assert_eq!(replica.run(rotate(1, 10)), done());
    replica.advance_clock(1);
    assert_eq!(replica.run(rotate(1, 11)), rejected(Reason::RotationNear));
    replica.advance_clock(20 * MINUTE);
    assert_eq!(replica.run(rotate(1, 11)), rejected(Reason::RotationNear));
    replica.run(rotate_due_keys(&[(1, 12)]));
    assert_eq!(replica.run(rotate(1, 11)), done());
}

#[test]
fn a_retried_request_rotates_once() {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    let first = Command { request_id: request_id(1), ..command(0, rotate(1, 10)) };
    let first = Command { authorised_at: replica.view.applied_index(), ..first };
    let again = Command { operation: Some(rotate(1, 11)), ..first.clone() };
    assert_eq!((replica.apply_command(&first), replica.apply_command(&again)), (done(), done()));
    assert_eq!(material_numbers(&replica, 1), [1, 10]);
}

#[test]
fn only_enabled_symmetric_keys_rotate() {
    let mut replica = TestNode::initialised();
    let others = [
        (2, KeySpec::Hmac256, KeyUsage::GenerateVerifyMac),
        (3, KeySpec::Rsa2048, KeyUsage::EncryptDecrypt),
    ];
    for (number, spec, usage) in others {
        let (spec, usage) = (spec.code().into(), usage.code().into());
        replica.run(Operation::CreateKey(proto::CreateKey {
            spec,
            usage,
            ..symmetric_key(number)
        }));
        for operation in [enable_rotation(number, 90), disable_rotation(number), rotate(number, 9)]
        {
            assert_eq!(replica.run(operation), rejected(Reason::Malformed));
        }
    }
    replica.run(create_key(1));
    replica.run(disable(1));
    for operation in [enable_rotation(1, 90), disable_rotation(1), rotate(1, 10)] {
        assert_eq!(replica.run(operation), rejected(Reason::KeyDisabled));
    }
}

/// Creates key 1 with imported key material, plus `others` as (number, state, present).
fn node_with_imported_key(others: &[(u8, proto::MaterialState, bool)]) -> TestNode {
    let mut replica = TestNode::initialised();
    let origin = u32::from(Origin::External.code());
    let first = proto::MaterialRecord { origin, ..material(1) };
    replica.run(Operation::CreateKey(proto::CreateKey {
        origin,
        material: Some(first),
        ..symmetric_key(1)
    }));
    let mut rows = replica.rows();
    let row = rows.iter_mut().find(|(key, _)| key[0] == KEY_ROW_TAG).unwrap().1;
    let mut record = proto::KeyRecord::decode(row.as_slice()).unwrap();
    record.materials.extend(others.iter().map(|&(number, state, whole)| proto::MaterialRecord {
        origin,
        state: state.into(),
        wrapped: if whole { vec![number; 80] } else { Vec::new() },
        ..material(number)
    }));
    *row = record.encode_to_vec();
    replica.view = View::from_rows(rows, replica.view.applied_index()).unwrap();
    replica
}

#[test]
fn rotation_makes_pending_imported_material_current() {
    use proto::MaterialState::{NonCurrent, PendingRotation};
    let mut replica = node_with_imported_key(&[(7, NonCurrent, true), (8, PendingRotation, true)]);
    // A key with imported key material ignores the key material in the command.
    assert_eq!(replica.run(rotate(1, 10)), done());
    let rotated = key(&replica, 1);
    assert_eq!(material_numbers(&replica, 1), [1, 7, 8]);
    let states: Vec<_> = rotated.materials.iter().map(|material| material.state).collect();
    use MaterialState as State;
    assert_eq!(states, [State::NonCurrent, State::NonCurrent, State::Current]);
    assert_eq!(rotated.current_material().unwrap().id.bytes()[0], 8);
    assert!(rotated.current_material().unwrap().rotation.unwrap().on_demand);
    assert_eq!(rotated.state, KeyState::Enabled);
    assert_eq!(replica.run(rotate(1, 10)), rejected(Reason::NoPendingMaterial));
    assert_eq!(replica.run(enable_rotation(1, 90)), rejected(Reason::Malformed));
}

#[test]
fn rotation_is_rejected_without_pending_imported_material() {
    use proto::MaterialState::PendingRotation;
    for others in [&[][..], &[(8, PendingRotation, false)]] {
        let mut replica = node_with_imported_key(others);
        assert_eq!(replica.run(rotate(1, 10)), rejected(Reason::NoPendingMaterial));
        assert_eq!(key(&replica, 1).current_material().unwrap().id.bytes()[0], 1);
    }
}
