//! With a strict archive, no command lets key material serve before it is confirmed.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ConfirmArchived, SetStrictArchive};
use keystead_state_machine::{Key, Material, View};
use proptest::prelude::*;

use crate::common::actions::steps;
use crate::common::*;

fn set_strict(node_id: u64, strict: bool) -> Operation {
    Operation::SetStrictArchive(SetStrictArchive { node_id, strict })
}

fn strict_node() -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    assert_eq!(node.run(set_strict(1, true)), done());
    node
}

fn can_decrypt(view: &View, key: &Key, material: &Material) -> bool {
    let mut materials = view.key(&key.id).into_iter().flat_map(|key| &key.materials);
    materials.any(|one| one.id == material.id && one.is_present() && one.is_permanent())
}

#[test]
fn material_waits_until_the_last_member_ends_the_setting() {
    let mut node = strict_node();
    for operation in [set_strict(2, true), create_key(1), set_strict(1, false)] {
        node.run(operation);
    }
    assert_eq!(node.view.strict_archive().unarchived().count(), 1);
    node.run(set_strict(2, false));
    node.run(create_key(2));
    assert_eq!(node.view.strict_archive().unarchived().count(), 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_confirmed_state_has_all_material_that_encrypts(steps in steps(80), period in 1..9_usize) {
        let mut node = strict_node();
        let (mut confirmed, mut uploading) = (node.view.clone(), node.view.clone());
        for (number, step) in steps.iter().enumerate() {
            node.apply_command(&step.command_for(&node.view));
            if number % period == 0 {
                confirmed = std::mem::replace(&mut uploading, node.view.clone());
                let through = confirmed.applied_index();
                node.run(Operation::ConfirmArchived(ConfirmArchived { through }));
                prop_assert!(!node.view.strict_archive().waits_for(through));
                let digest = node.view.digest();
                node.reload();
                prop_assert_eq!(node.view.digest(), digest);
            }
            for key in node.view.all_keys(None) {
                let chosen = node.view.strict_archive().material_for_encryption(key);
                let chosen = chosen.filter(|one| one.is_present());
                prop_assert!(chosen.is_none_or(|one| can_decrypt(&confirmed, key, one)));
            }
        }
    }
}
