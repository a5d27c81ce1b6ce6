//! Tests for importing, deleting, expiring and reimporting key material.

use crate::common::*;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{self, ImportIntent, Reason};
use keystead_state_machine::{Command, Key, Material, MaterialState};
use keystead_types::{KeySpec, KeyState, KeyUsage, Origin, UnixMillis};

/// Key material numbers.
const FIRST_MATERIAL: u8 = 0x11;
const SECOND_MATERIAL: u8 = 0x22;
const THIRD_MATERIAL: u8 = 0x33;

fn external_key(number: u8) -> proto::CreateKey {
    let origin = Origin::External.code().into();
    proto::CreateKey { origin, material: None, ..symmetric_key(number) }
}

/// Builds an import in which neither the key material nor the import token expires.
fn import(key: u8, number: u8) -> proto::ImportMaterial {
    proto::ImportMaterial {
        key: key_ref(key),
        material: Some(proto::MaterialRecord {
            origin: Origin::External.code().into(),
            // The command cannot choose the state of the key material.
            state: proto::MaterialState::NonCurrent.into(),
            ..material(number)
        }),
        intent: ImportIntent::Unspecified.into(),
        description_given: false,
        token_expires_ms: u64::MAX,
    }
}

fn as_new(import: proto::ImportMaterial) -> proto::ImportMaterial {
    proto::ImportMaterial { intent: ImportIntent::New.into(), ..import }
}

fn as_existing(import: proto::ImportMaterial) -> proto::ImportMaterial {
    proto::ImportMaterial { intent: ImportIntent::Existing.into(), ..import }
}

fn expiring_after(millis: u64, mut import: proto::ImportMaterial) -> proto::ImportMaterial {
    import.material.as_mut().unwrap().expires_ms = Some(START_MS + millis);
    import
}

fn import_operation(import: proto::ImportMaterial) -> Operation {
    Operation::ImportMaterial(import)
}

fn material_imported(number: u8) -> OutcomeResult {
    let material_id = vec![number; 32];
    OutcomeResult::MaterialImported(proto::MaterialImported { material_id })
}

fn delete_material(key: u8, number: Option<u8>) -> Operation {
    let material_id = number.map(|number| vec![number; 32]).unwrap_or_default();
    Operation::DeleteMaterial(proto::DeleteMaterial { key: key_ref(key), material_id })
}

fn material_deleted(number: u8) -> OutcomeResult {
    let material_id = vec![number; 32];
    OutcomeResult::MaterialDeleted(proto::MaterialDeleted { material_id })
}

fn expire_materials(keys: &[u8]) -> Operation {
    let keys = keys.iter().filter_map(|&key| key_ref(key)).collect();
    Operation::ExpireMaterials(proto::ExpireMaterials { keys })
}

/// Returns a state in which key 1 is pending import.
fn node_with_key_pending_import() -> TestNode {
    let mut replica = TestNode::initialised();
    replica.run(Operation::CreateKey(external_key(1)));
    replica
}

/// Returns a state in which key 1 has its first key material.
fn node_with_first_material() -> TestNode {
    let mut replica = node_with_key_pending_import();
    assert_eq!(
        replica.run(import_operation(import(1, FIRST_MATERIAL))),
        material_imported(FIRST_MATERIAL)
    );
    replica
}

/// Returns a state in which key 1 also has a second key material, pending rotation.
fn node_with_second_material() -> TestNode {
    let mut replica = node_with_first_material();
    assert_eq!(
        replica.run(import_operation(as_new(import(1, SECOND_MATERIAL)))),
        material_imported(SECOND_MATERIAL)
    );
    replica
}

fn key(replica: &TestNode) -> &Key {
    replica.view.key(&key_id(1)).unwrap()
}

/// Returns the number and state of each key material, and whether it is present.
fn material_states(replica: &TestNode) -> Vec<(u8, MaterialState, bool)> {
    let shown = |one: &Material| (one.id.bytes()[0], one.state, one.is_present());
    key(replica).materials.iter().map(shown).collect()
}

fn assert_rejected(replica: &mut TestNode, operation: Operation, reason: Reason) {
    let rows = replica.rows();
    assert_eq!(replica.run(operation), rejected(reason));
    assert_eq!(replica.rows(), rows);
}

#[test]
fn first_imported_material_becomes_current() {
    for first in [import(1, FIRST_MATERIAL), as_new(import(1, FIRST_MATERIAL))] {
        let mut replica = node_with_key_pending_import();
        assert_eq!(replica.key_state(1), Some(KeyState::PendingImport));
        assert_eq!(replica.run(import_operation(first)), material_imported(FIRST_MATERIAL));
        assert_eq!(replica.key_state(1), Some(KeyState::Enabled));
        assert_eq!(material_states(&replica), [(FIRST_MATERIAL, MaterialState::Current, true)]);
        assert_eq!(key(&replica).current_material().unwrap().created, replica.view.clock());
        let before = replica.view.clone();
        replica.reload();
        assert_eq!(replica.view.key(&key_id(1)), before.key(&key_id(1)));
    }
}

#[test]
fn first_import_as_existing_material_is_rejected() {
    assert_rejected(
        &mut node_with_key_pending_import(),
        import_operation(as_existing(import(1, FIRST_MATERIAL))),
        Reason::MaterialMismatch,
    );
}

#[test]
fn mismatched_material_is_rejected_even_after_the_original_is_deleted() {
    let mut replica = node_with_first_material();
    for _ in 0..2 {
        assert_rejected(
            &mut replica,
            import_operation(import(1, SECOND_MATERIAL)),
            Reason::MaterialMismatch,
        );
        assert_rejected(
            &mut replica,
            import_operation(as_existing(import(1, SECOND_MATERIAL))),
            Reason::MaterialMismatch,
        );
        assert_rejected(
            &mut replica,
            import_operation(as_new(import(1, FIRST_MATERIAL))),
            Reason::MaterialMismatch,
        );
        replica.run(delete_material(1, None));
    }
    assert_eq!(
        replica.run(import_operation(import(1, FIRST_MATERIAL))),
        material_imported(FIRST_MATERIAL)
    );
    assert_eq!(replica.key_state(1), Some(KeyState::Enabled));
}

#[test]
fn only_symmetric_encryption_keys_accept_a_second_material() {
    let mut replica = TestNode::initialised();
    let spec = KeySpec::Hmac256.code().into();
    let usage = KeyUsage::GenerateVerifyMac.code().into();
    replica.run(Operation::CreateKey(proto::CreateKey { spec, usage, ..external_key(1) }));
    replica.run(import_operation(import(1, FIRST_MATERIAL)));
    assert_rejected(
        &mut replica,
        import_operation(as_new(import(1, SECOND_MATERIAL))),
        Reason::MaterialMismatch,
    );
}

#[test]
fn only_one_imported_material_can_be_pending_rotation() {
    let mut replica = node_with_second_material();
    let both = [
        (FIRST_MATERIAL, MaterialState::Current, true),
        (SECOND_MATERIAL, MaterialState::PendingRotation, true),
    ];
    assert_eq!(material_states(&replica), both);
    assert_rejected(
        &mut replica,
        import_operation(as_new(import(1, THIRD_MATERIAL))),
        Reason::MaterialPendingRotation,
    );
    assert_rejected(
        &mut replica,
        import_operation(as_new(import(1, SECOND_MATERIAL))),
        Reason::MaterialMismatch,
    );
    assert_eq!(
        replica.run(import_operation(import(1, SECOND_MATERIAL))),
        material_imported(SECOND_MATERIAL)
    );
    assert_eq!(material_states(&replica), both);
    // Pending key material has encrypted nothing, so it can be dropped and replaced.
    assert_eq!(
        replica.run(delete_material(1, Some(SECOND_MATERIAL))),
        material_deleted(SECOND_MATERIAL)
    );
    assert_eq!(material_states(&replica), both[..1]);
    assert_eq!(replica.key_state(1), Some(KeyState::Enabled));
    assert_eq!(
        replica.run(import_operation(as_new(import(1, THIRD_MATERIAL)))),
        material_imported(THIRD_MATERIAL)
    );
    assert_eq!(key(&replica).current_material().unwrap().id.bytes()[0], FIRST_MATERIAL);
}

#[test]
fn deleting_material_removes_its_bytes_but_keeps_its_id() {
    let mut replica = node_with_second_material();
    let before = replica.view.applied_index();
    assert_eq!(replica.run(delete_material(1, None)), material_deleted(FIRST_MATERIAL));
    assert_eq!(replica.key_state(1), Some(KeyState::PendingImport));
    assert_eq!(
        material_states(&replica),
        [
            (FIRST_MATERIAL, MaterialState::Current, false),
            (SECOND_MATERIAL, MaterialState::PendingRotation, true)
        ]
    );
    // Requests that were authorised before the deletion are stale.
    assert_eq!(replica.run_authorised_at(before, set_description(1, "late")), stale());
    let rights = key(&replica).rights_removed_at;
    // Deleting the key material again makes no request stale.
    assert_eq!(
        replica.run(delete_material(1, Some(FIRST_MATERIAL))),
        material_deleted(FIRST_MATERIAL)
    );
    assert_eq!(key(&replica).rights_removed_at, rights);
    assert_rejected(
        &mut replica,
        delete_material(1, Some(THIRD_MATERIAL)),
        Reason::MaterialNotFound,
    );
}

#[test]
fn key_is_pending_import_until_all_used_material_is_reimported() {
    let mut replica = node_with_key_pending_import();
    // Give the key two key materials, as after a rotation.
    let mut both: Vec<_> = [FIRST_MATERIAL, SECOND_MATERIAL]
        .into_iter()
        .map(|number| import(1, number).material.unwrap())
        .collect();
    both[1].state = proto::MaterialState::Current.into();
    let rows = replica.view.rows().map(|(row, value)| {
        if row[0] != key_row_tag() {
            return (row, value);
        }
        use prost::Message;
        let mut record = proto::KeyRecord::decode(value.as_slice()).unwrap();
        (record.materials, record.current_material) = (both.clone(), Some(1));
        record.state = KeyState::Enabled.code().into();
        (row, record.encode_to_vec())
    });
    replica.view =
        keystead_state_machine::View::from_rows(rows, replica.view.applied_index()).unwrap();
    assert_eq!(
        replica.run(delete_material(1, Some(FIRST_MATERIAL))),
        material_deleted(FIRST_MATERIAL)
    );
    assert_eq!(replica.key_state(1), Some(KeyState::PendingImport));
    assert_eq!(replica.run(delete_material(1, None)), material_deleted(SECOND_MATERIAL));
    assert_eq!(
        replica.run(import_operation(import(1, SECOND_MATERIAL))),
        material_imported(SECOND_MATERIAL)
    );
    assert_eq!(replica.key_state(1), Some(KeyState::PendingImport));
    assert_eq!(
        replica.run(import_operation(import(1, FIRST_MATERIAL))),
        material_imported(FIRST_MATERIAL)
    );
    assert_eq!(replica.key_state(1), Some(KeyState::Enabled));
}

fn key_row_tag() -> u8 {
    let replica = node_with_key_pending_import();
    let before = TestNode::initialised().rows();
    let rows = replica.rows();
    let tags = rows.keys().filter(|row| !before.contains_key(*row)).map(|row| row[0]);
    // The other new row is the policy's, which has a lower tag.
    tags.max().unwrap()
}

#[test]
fn a_leap_of_the_clock_holds_the_erasure_of_expired_material() {
    let mut replica = node_with_key_pending_import();
    replica.raise_version();
    replica.run(import_operation(expiring_after(DAY, import(1, FIRST_MATERIAL))));
    replica.leap(400 * DAY);
    replica.run(expire_materials(&[1]));
    assert_eq!(material_states(&replica), [(FIRST_MATERIAL, MaterialState::Current, true)]);
    replica.confirm_time(replica.view.clock().0);
    replica.run(expire_materials(&[1]));
    assert_eq!(material_states(&replica), [(FIRST_MATERIAL, MaterialState::Current, false)]);
}

#[test]
fn material_expires_by_the_replicated_clock() {
    let mut replica = node_with_key_pending_import();
    replica.run(import_operation(expiring_after(MINUTE, import(1, FIRST_MATERIAL))));
    let expires = UnixMillis(START_MS + MINUTE);
    assert_eq!(replica.view.keys_with_expired_material(expires).collect::<Vec<_>>(), [key_id(1)]);
    assert_eq!(replica.view.keys_with_expired_material(UnixMillis(expires.0 - 1)).count(), 0);
    // Too early: `apply` checks the expiry again, against the replicated clock.
    assert_eq!(replica.run(expire_materials(&[1, 2])), done());
    assert_eq!(replica.key_state(1), Some(KeyState::Enabled));
    replica.advance_clock(MINUTE - 1);
    replica.run(expire_materials(&[1]));
    assert_eq!(replica.key_state(1), Some(KeyState::Enabled));
    replica.advance_clock(1);
    let before = replica.view.applied_index();
    assert_eq!(replica.run(expire_materials(&[1])), done());
    assert_eq!(replica.key_state(1), Some(KeyState::PendingImport));
    assert_eq!(material_states(&replica), [(FIRST_MATERIAL, MaterialState::Current, false)]);
    assert_eq!(replica.view.keys_with_expired_material(UnixMillis(u64::MAX)).count(), 0);
    assert_eq!(replica.run_authorised_at(before, set_description(1, "late")), stale());
    // No row contains the wrapped key material.
    let wrapped = vec![FIRST_MATERIAL; 80];
    assert!(!replica.rows().values().any(|row| row.windows(80).any(|part| part == wrapped)));
}

#[test]
fn expired_material_is_unusable_even_before_it_is_removed() {
    let mut replica = node_with_key_pending_import();
    replica.run(import_operation(expiring_after(MINUTE, import(1, FIRST_MATERIAL))));
    let key = replica.view.key(&key_id(1)).unwrap();
    let at = |millis| key.without_expired_material(UnixMillis(START_MS + millis));
    assert_eq!(at(MINUTE - 1), *key);
    assert_eq!(at(MINUTE).state, KeyState::PendingImport);
    assert!(!at(MINUTE).current_material().unwrap().is_present());
    assert_eq!(key.state, KeyState::Enabled);
}

#[test]
fn reimport_updates_the_expiry_time() {
    let mut replica = node_with_key_pending_import();
    replica.run(import_operation(expiring_after(MINUTE, import(1, FIRST_MATERIAL))));
    replica.run(import_operation(expiring_after(5 * MINUTE, import(1, FIRST_MATERIAL))));
    assert_eq!(replica.view.keys_with_expired_material(UnixMillis(START_MS + MINUTE)).count(), 0);
    assert_eq!(
        replica.view.keys_with_expired_material(UnixMillis(START_MS + 5 * MINUTE)).count(),
        1
    );
    replica.reload();
    assert_eq!(
        replica.view.keys_with_expired_material(UnixMillis(START_MS + 5 * MINUTE)).count(),
        1
    );
    replica.run(import_operation(import(1, FIRST_MATERIAL)));
    assert_eq!(replica.view.keys_with_expired_material(UnixMillis(u64::MAX)).count(), 0);
}

#[test]
fn expired_pending_material_is_removed_entirely() {
    let mut replica = node_with_first_material();
    replica.run(import_operation(as_new(expiring_after(MINUTE, import(1, SECOND_MATERIAL)))));
    replica.advance_clock(MINUTE);
    replica.run(expire_materials(&[1]));
    assert_eq!(material_states(&replica), [(FIRST_MATERIAL, MaterialState::Current, true)]);
    assert_eq!(replica.key_state(1), Some(KeyState::Enabled));
}

#[test]
fn import_with_expired_material_or_token_is_rejected() {
    let mut replica = node_with_key_pending_import();
    replica.advance_clock(MINUTE);
    let late = expiring_after(MINUTE, import(1, FIRST_MATERIAL));
    assert_rejected(&mut replica, import_operation(late), Reason::MaterialExpired);
    let token_expires_ms = START_MS + MINUTE;
    let late = proto::ImportMaterial { token_expires_ms, ..import(1, FIRST_MATERIAL) };
    assert_rejected(&mut replica, import_operation(late), Reason::ImportTokenExpired);
}

#[test]
fn reimport_keeps_the_description_unless_a_new_one_is_given() {
    let described = |text: &str, description_given| {
        let mut import = proto::ImportMaterial { description_given, ..import(1, FIRST_MATERIAL) };
        import.material.as_mut().unwrap().description = text.into();
        import_operation(import)
    };
    let mut replica = node_with_key_pending_import();
    let mut then = |operation| {
        assert_eq!(replica.run(operation), material_imported(FIRST_MATERIAL));
        key(&replica).materials[0].description.to_string()
    };
    assert_eq!(then(described("one", true)), "one");
    assert_eq!(then(described("", false)), "one");
    assert_eq!(then(described("two", true)), "two");
    assert_eq!(then(described("", true)), "");
}

#[test]
fn key_pending_deletion_rejects_imports_and_its_material_still_expires() {
    let mut replica = node_with_key_pending_import();
    replica.run(import_operation(expiring_after(DAY, import(1, FIRST_MATERIAL))));
    replica.run(schedule_deletion(1, 7));
    assert_rejected(
        &mut replica,
        import_operation(import(1, FIRST_MATERIAL)),
        Reason::KeyPendingDeletion,
    );
    replica.advance_clock(2 * DAY);
    replica.run(expire_materials(&[1]));
    assert_eq!(replica.key_state(1), Some(KeyState::PendingDeletion));
    assert_eq!(material_states(&replica), [(FIRST_MATERIAL, MaterialState::Current, false)]);
    assert_eq!(replica.run(cancel_deletion(1)), done());
    assert_eq!(replica.run(enable(1)), done());
    assert_eq!(replica.key_state(1), Some(KeyState::PendingImport));
}

#[test]
fn a_disabled_key_stays_disabled_after_reimport() {
    let mut replica = node_with_first_material();
    replica.run(disable(1));
    assert_eq!(
        replica.run(import_operation(import(1, FIRST_MATERIAL))),
        material_imported(FIRST_MATERIAL)
    );
    assert_eq!(replica.key_state(1), Some(KeyState::Disabled));
    replica.run(delete_material(1, None));
    assert_eq!(replica.key_state(1), Some(KeyState::PendingImport));
}

#[test]
fn importing_or_deleting_material_requires_external_origin() {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    assert_rejected(
        &mut replica,
        import_operation(import(1, FIRST_MATERIAL)),
        Reason::KeyNotImported,
    );
    assert_rejected(&mut replica, import_operation(import(1, 1)), Reason::KeyNotImported);
    assert_rejected(&mut replica, delete_material(1, None), Reason::KeyNotImported);
}

#[test]
fn retried_imports_and_deletions_return_the_first_result() {
    let mut replica = node_with_second_material();
    let send = |replica: &mut TestNode, number, operation| {
        let authorised_at = replica.view.applied_index();
        let request_id = request_id(number);
        replica.apply_command(&Command { authorised_at, request_id, ..command(0, operation) })
    };
    assert_eq!(
        send(&mut replica, 1, delete_material(1, Some(SECOND_MATERIAL))),
        material_deleted(SECOND_MATERIAL)
    );
    assert_eq!(
        send(&mut replica, 2, import_operation(as_new(import(1, THIRD_MATERIAL)))),
        material_imported(THIRD_MATERIAL)
    );
    let rows = replica.rows();
    assert_eq!(
        send(&mut replica, 1, delete_material(1, Some(SECOND_MATERIAL))),
        material_deleted(SECOND_MATERIAL)
    );
    assert_eq!(
        send(&mut replica, 2, import_operation(as_new(import(1, THIRD_MATERIAL)))),
        material_imported(THIRD_MATERIAL)
    );
    assert_eq!(replica.rows(), rows);
}
