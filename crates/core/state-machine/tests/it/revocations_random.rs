//! Compares states of random histories. The judge reads the stored rows, and takes every field for a
//! matter of access unless it knows better. `KEYSTEAD_SEEDS` sets the number of histories.

use std::collections::{BTreeMap, BTreeSet};

use keystead_state_machine::{Command, View, proto};
use keystead_types::{KeyId, KeyState};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use prost::Message;

use crate::common::actions::{ALIAS_NAMES, kms_and_iam_steps};
use crate::common::*;

/// Something that gives access for as long as its terms stay as they are.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Right {
    kind: &'static str,
    /// A part of the name in the list of revocations.
    name: String,
    terms: Vec<u8>,
    /// The key whose deletion is listed in place of this right.
    key: Option<KeyId>,
}

fn rights_in_row(tag: u8, row: &[u8]) -> Vec<Right> {
    let right = |kind, name: &str, terms| Right { kind, name: name.into(), terms, key: None };
    let mut rights = Vec::new();
    match tag {
        0x12 => {
            let account = proto::AccountRecord::decode(row).unwrap();
            let name = format!("{:012}", account.account);
            rights.extend((!account.suspended).then(|| right("account", &name, Vec::new())));
        }
        0x13 => {
            let key = proto::CredentialRecord::decode(row).unwrap();
            let key =
                proto::CredentialRecord { rights_removed_at: 0, version: 0, created_ms: 0, ..key };
            rights.extend(
                key.active.then(|| right("access key", &key.access_key_id, key.encode_to_vec())),
            );
        }
        0x15 => {
            let key = proto::KeyRecord::decode(row).unwrap();
            let id = KeyId::new(key.id.try_into().unwrap(), key.multi_region);
            let on_key =
                |kind, terms| Right { key: Some(id), ..right(kind, &id.to_string(), terms) };
            let is_enabled = key.state == u32::from(KeyState::Enabled.code());
            rights.extend(is_enabled.then(|| on_key("key", b"serves".to_vec())));
            rights.extend(key.deletion_ms.is_none().then(|| on_key("key", b"stays".to_vec())));
            rights.push(on_key("key policy", key.policy_id));
            rights.push(on_key("key tags", format!("{:?}", key.tags).into()));
        }
        0x16 => {
            let alias = proto::AliasRecord::decode(row).unwrap();
            let key = Some(KeyId::new(alias.key_id.try_into().unwrap(), alias.key_multi_region));
            let name = format!("{} of account {:012}", alias.name, alias.account);
            rights.push(Right { key, ..right("alias", &name, Vec::new()) });
        }
        0x20 => {
            let group = proto::GroupRecord::decode(row).unwrap();
            let group = proto::GroupRecord { rights_removed_at: 0, ..group };
            rights.push(right("group", &group.name, group.encode_to_vec()));
        }
        0x21 => {
            let mut policy = proto::ManagedPolicyRecord::decode(row).unwrap();
            policy.versions.retain(|version| version.number == policy.default_version);
            let terms =
                format!("{:?}", (&policy.versions[0].policy_id, &policy.path, &policy.tags));
            rights.push(right("policy", &policy.name, format!("{}{terms}", policy.id).into()));
        }
        0x22 => {
            let user = proto::UserRecord::decode(row).unwrap();
            let user =
                proto::UserRecord { rights_removed_at: 0, sessions_valid_after_ms: 0, ..user };
            rights.push(right("user", &user.name, user.encode_to_vec()));
        }
        0x27 => {
            let mut role = proto::RoleRecord::decode(row).unwrap();
            role.description.clear();
            let role =
                proto::RoleRecord { rights_removed_at: 0, sessions_valid_after_ms: 0, ..role };
            rights.push(right("role", &role.name, role.encode_to_vec()));
        }
        _ => {}
    }
    rights
}

fn rights(view: &View) -> BTreeSet<Right> {
    view.rows().flat_map(|(key, row)| rights_in_row(key[0], &row)).collect()
}

fn node_with_aliases() -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    for (key, name) in (0..3).zip(ALIAS_NAMES) {
        node.run(create_key(key));
        node.run(create_alias(ACCOUNTS[0], name, key));
    }
    node
}

#[test]
fn a_command_is_listed_exactly_if_it_ends_a_right() {
    let seeds = std::env::var("KEYSTEAD_SEEDS").map_or(40, |count| count.parse::<u64>().unwrap());
    let mut counts = BTreeMap::<&str, usize>::new();
    for seed in 0..seeds {
        let random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_be_bytes().repeat(4));
        let mut runner = TestRunner::new_with_rng(Config::default(), random);
        let mut node = node_with_aliases();
        for step in kms_and_iam_steps(150).new_tree(&mut runner).unwrap().current() {
            let before = node.view.clone();
            // The suspension of an account must not stop the rest of the history.
            let command = Command { principal: "system".into(), ..step.command_for(&before) };
            node.apply_command(&command);
            let mut listed = before.revocations_in(&node.view);
            listed.retain(|one| !one.ends_only_sessions());
            let mut ended = rights(&before);
            let left = rights(&node.view);
            ended.retain(|right| !left.contains(right));
            assert_eq!(listed.is_empty(), ended.is_empty(), "seed {seed}: {step:?}, {listed:?}");
            for mut right in ended {
                if let Some(deleted) = right.key.filter(|key| node.view.key(key).is_none()) {
                    right = Right { kind: "key", name: deleted.to_string(), ..right };
                }
                let is_listed = listed
                    .iter()
                    .any(|one| one.kind == right.kind && one.name.contains(&right.name));
                assert!(is_listed, "seed {seed}: {right:?} is not in {listed:?}");
                *counts.entry(right.kind).or_default() += 1;
            }
        }
    }
    assert_eq!(counts.len(), 9, "some kind was never revoked: {counts:?}");
}
