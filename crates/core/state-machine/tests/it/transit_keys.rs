//! Tests for the versions and the minimum versions that the transit API gives keys.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::salvage::Obstacle;
use keystead_state_machine::{Key, TRANSIT_VERSION, required_version};
use keystead_types::{KeySpec, KeyUsage, Origin};

use crate::common::*;

fn rotate_in_transit(number: u8) -> Operation {
    let material = Some(material(number));
    Operation::RotateKey(proto::RotateKey { key: key_ref(1), material, has_transit_limits: true })
}

fn retire_before(number: Option<u8>) -> Operation {
    Operation::SetMinimumVersions(proto::SetMinimumVersions {
        key: key_ref(1),
        oldest_decrypting: number.map(|number| material(number).id).unwrap_or_default(),
        oldest_encrypting: Vec::new(),
    })
}

fn node_with(key: proto::CreateKey) -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    node.run(Operation::CreateKey(key));
    node
}

fn signing_key() -> proto::CreateKey {
    let (spec, usage) = (KeySpec::EccNistP256.code().into(), KeyUsage::SignVerify.code().into());
    proto::CreateKey { spec, usage, ..symmetric_key(1) }
}

fn key(node: &TestNode) -> &Key {
    node.view.key(&key_id(1)).unwrap()
}

/// Returns the number of the key material of each version that is not retired.
fn usable(node: &TestNode) -> Vec<u8> {
    let versions = key(node).versions().filter(|(_, material)| !key(node).has_retired(material));
    versions.map(|(_, material)| material.id.bytes()[0]).collect()
}

#[test]
fn only_transit_rotates_beyond_the_limit_of_aws() {
    let mut node = node_with(symmetric_key(1));
    for number in 2..40 {
        assert_eq!(node.run(rotate_in_transit(number)), done());
    }
    assert_eq!(node.run(rotate(1, 40)), rejected(Reason::RotationLimit));
    assert_eq!(required_version(&rotate_in_transit(1)), TRANSIT_VERSION);
}

#[test]
fn a_minimum_stays_with_its_material_when_the_numbers_change() {
    let mut node = node_with(symmetric_key(1));
    node.run(rotate_in_transit(2));
    let before = node.view.clone();
    assert_eq!(node.run(retire_before(Some(3))), rejected(Reason::MaterialNotFound));
    assert_eq!(node.run(retire_before(Some(2))), done());
    assert_eq!(before.revocations_in(&node.view)[0].there, "retired");
    let origin = Origin::External.code().into();
    let materials = vec![proto::MaterialRecord { origin, vault_version: 5, ..material(50) }];
    let addition = proto::AddVaultVersions { key: key_ref(1), materials, traits: None };
    assert_eq!(node.run(Operation::AddVaultVersions(addition)), done());
    node.reload();
    assert_eq!((usable(&node), key(&node).min_decryption_version()), (vec![2], 7));
    node.run(retire_before(None));
    assert_eq!((usable(&node), &key(&node).transit), (vec![50, 1, 2], &None));
}

#[test]
fn a_lost_version_of_a_signing_key_is_salvaged_only_under_its_number() {
    let mut ours = node_with(signing_key());
    let [mut theirs, mut forked] =
        [(); 2].map(|()| TestNode { view: ours.view.clone(), changes: Vec::new() });
    assert_eq!(theirs.run(rotate(1, 2)), rejected(Reason::Malformed));
    theirs.run(rotate_in_transit(2));
    forked.run(rotate_in_transit(3));
    assert_eq!(forked.view.losses(&theirs.view)[0].obstacle, Some(Obstacle::OtherMaterial));
    let salvage = Operation::SalvageKey(ours.view.salvage_command(&theirs.view, key(&theirs)));
    assert_eq!(required_version(&salvage), TRANSIT_VERSION);
    assert_eq!(ours.run(salvage), done());
    assert_eq!((usable(&ours), key(&ours).current_material), (vec![1, 2], Some(0)));
}
