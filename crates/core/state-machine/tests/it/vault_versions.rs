//! Tests for the versions that a key takes from Vault.

use keystead_state_machine::limits::VAULT_VERSIONS_PER_KEY;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Key, required_version};
use keystead_types::Origin;

use crate::common::*;

/// Each version comes with the number of its key material.
fn add(key: u8, versions: impl IntoIterator<Item = (u32, u8)>) -> Operation {
    let record = |(vault_version, number)| proto::MaterialRecord {
        origin: Origin::External.code().into(),
        vault_version,
        is_derived: true,
        ..material(number)
    };
    let materials = versions.into_iter().map(record).collect();
    Operation::AddVaultVersions(proto::AddVaultVersions {
        key: key_ref(key),
        materials,
        traits: None,
    })
}

fn set_retired(numbers: &[u8], is_retired: bool) -> Operation {
    let material_ids = numbers.iter().map(|number| material(*number).id).collect();
    Operation::SetMaterialsRetired(proto::SetMaterialsRetired {
        key: key_ref(1),
        material_ids,
        is_retired,
    })
}

fn retired(node: &TestNode) -> Vec<u32> {
    let found = key(node).vault_versions().filter(|(_, material)| material.is_retired);
    found.map(|(version, _)| version).collect()
}

fn node_with_versions() -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    node.run(create_key(1));
    assert_eq!(node.run(add(1, [(4, 40), (2, 20)])), done());
    node
}

fn key(node: &TestNode) -> &Key {
    node.view.key(&key_id(1)).unwrap()
}

#[test]
fn versions_go_before_the_own_material_which_stays_current() {
    let mut node = node_with_versions();
    assert_eq!(node.run(rotate(1, 9)), done());
    assert_eq!(node.run(add(1, [(4, 40), (5, 50), (3, 30)])), done());
    node.reload();
    let numbers = key(&node).materials.iter().map(|material| material.id.bytes()[0]);
    assert_eq!(Vec::from_iter(numbers), [20, 30, 40, 50, 1, 9]);
    assert_eq!(key(&node).current_material().unwrap().id.bytes()[0], 9);
    assert!(key(&node).vault_material(3).unwrap().is_derived);
    assert_eq!(key(&node).vault_material(1), None);
    assert_eq!(required_version(&add(1, [])), 11);
}

#[test]
fn a_rejected_command_adds_no_version() {
    let mut node = node_with_versions();
    let origin = Origin::External.code().into();
    node.run(Operation::CreateKey(proto::CreateKey { origin, material: None, ..symmetric_key(2) }));
    node.run(create_key(3));
    node.run(schedule_deletion(3, 7));
    let too_many = (5..).map(|version| (version, 7)).take(VAULT_VERSIONS_PER_KEY - 1);
    for (operation, reason) in [
        (add(1, [(1, 10), (2, 21)]), Reason::MaterialMismatch),
        (add(1, [(1, 10), (0, 11)]), Reason::Malformed),
        (add(1, too_many), Reason::RotationLimit),
        (add(2, [(1, 10)]), Reason::Malformed),
        (add(3, [(1, 10)]), Reason::KeyPendingDeletion),
    ] {
        let rows = node.rows();
        assert_eq!(node.run(operation), rejected(reason));
        assert_eq!(node.rows(), rows);
    }
}

#[test]
fn a_version_does_not_encrypt_while_the_own_material_waits_for_the_archive() {
    let mut node = TestNode::initialised();
    node.raise_version();
    node.run(Operation::SetStrictArchive(proto::SetStrictArchive { node_id: 1, strict: true }));
    node.run(create_key(1));
    node.run(add(1, [(1, 10)]));
    let (archive, mut released) = (node.view.strict_archive(), key(&node).clone());
    assert!(archive.withholds(&released, released.vault_material(1).unwrap()));
    // The archive does not wait for key material with another id.
    released.materials[0].id = keystead_types::MaterialId::new([11; 32]);
    assert_eq!(archive.material_for_encryption(&released), None);
}

#[test]
fn a_version_stays_retired_until_it_is_reinstated() {
    let mut node = node_with_versions();
    assert_eq!(node.run(set_retired(&[40], true)), done());
    assert_eq!(node.run(add(1, [(4, 40), (5, 50)])), done());
    node.reload();
    assert_eq!(retired(&node), [4]);
    assert_eq!(node.run(set_retired(&[40], false)), done());
    assert!(retired(&node).is_empty());
}

#[test]
fn only_versions_from_vault_can_be_retired() {
    let mut node = node_with_versions();
    for own_or_unknown in [1, 99] {
        let outcome = node.run(set_retired(&[20, own_or_unknown], true));
        assert_eq!(outcome, rejected(Reason::MaterialNotFound));
        assert!(retired(&node).is_empty());
    }
}

#[test]
fn a_retirement_is_a_revocation() {
    let mut node = node_with_versions();
    let backup = node.view.clone();
    node.run(set_retired(&[40], true));
    let found = backup.revocations_in(&node.view);
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].name, format!("{}, version 4 from Vault", key_id(1)));
    assert_eq!(found[0].there, "retired");
    assert!(node.view.revocations_in(&backup).is_empty());
    assert_eq!(node.view.other_changes_in(&backup).len(), 1);
}

#[test]
fn no_member_that_would_ignore_a_retirement_gets_one() {
    let materials = vec![proto::MaterialRecord { is_retired: true, ..material(40) }];
    let key = Some(proto::KeyRecord { materials, ..Default::default() });
    let salvage = Operation::SalvageKey(proto::SalvageKey { key, ..Default::default() });
    assert_eq!(required_version(&salvage), 12);
    assert_eq!(required_version(&set_retired(&[40], true)), 12);
}
