//! Tests for stored keys: their names, their destruction and erasure, the archive and salvage.

use std::collections::BTreeMap;

use keystead_state_machine::limits::{STORED_KEY_WAITING_DAYS, STORED_KEYS_PER_KEY};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as Outcome;
use keystead_state_machine::proto::{self, ChangeStoredKeys, Reason, StoredKeyRecord};
use keystead_state_machine::salvage::ConflictKind;

use crate::common::*;

const WAITING: u64 = STORED_KEY_WAITING_DAYS * DAY;

fn with_key() -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    node.run(create_key(1));
    node
}

fn change(change: ChangeStoredKeys) -> Operation {
    Operation::ChangeStoredKeys(ChangeStoredKeys { key: key_ref(1), ..change })
}

fn new(id: &str, name: &str) -> proto::NewStoredKey {
    proto::NewStoredKey {
        id: id.into(),
        ciphertext: vec![1; 8],
        names: vec![name.into()],
        ..Default::default()
    }
}

fn add(id: &str, name: &str) -> Operation {
    change(ChangeStoredKeys {
        added: vec![new(id, name)],
        free_names: vec![name.into()],
        ..Default::default()
    })
}

fn record(node: &TestNode, id: &str) -> Option<StoredKeyRecord> {
    node.view.stored_keys().get(key_id(1), id).map(|record| StoredKeyRecord::clone(record))
}

fn destruction(node: &TestNode, id: &str, is_destroyed: bool) -> Operation {
    let StoredKeyRecord { revision, names, details, .. } = record(node, id).unwrap_or_default();
    let update = proto::StoredKeyUpdate { id: id.into(), revision, names, details, is_destroyed };
    change(ChangeStoredKeys { updated: vec![update], ..Default::default() })
}

fn set_destroyed(node: &mut TestNode, id: &str, is_destroyed: bool) -> Outcome {
    node.run(destruction(node, id, is_destroyed))
}

/// Writes a version of the KV path `p`.
fn write(number: u32, ciphertext: &[u8]) -> Operation {
    write_with_details(number, ciphertext, proto::KvDetails::default())
}

fn write_with_details(number: u32, ciphertext: &[u8], details: proto::KvDetails) -> Operation {
    let version = proto::NewStoredKey {
        details: details.to_bytes(),
        protocol: proto::StoredKeyProtocol::Kv.into(),
        ciphertext: ciphertext.to_vec(),
        ..new(&format!("p?version={number}"), "p")
    };
    change(ChangeStoredKeys { added: vec![version], ..Default::default() })
}

fn latest(node: &TestNode) -> u32 {
    node.view.stored_keys().latest_kv_version(key_id(1), "p").map_or(0, |(number, _)| number)
}

fn re_key(old: &str, id: &str) -> Operation {
    let updated =
        vec![proto::StoredKeyUpdate { id: old.into(), revision: 1, ..Default::default() }];
    change(ChangeStoredKeys { added: vec![new(id, "disk")], updated, ..Default::default() })
}

fn salvage(ours: &TestNode, theirs: &TestNode) -> Operation {
    let (ours, theirs) = (&ours.view, &theirs.view);
    let command = ours.salvage_command(theirs, &ours.losses(theirs)[0].key);
    let mut expected = ours.stored_keys().clone();
    let mut commands = ours.with_missing_stored_keys(&mut expected, theirs, key_id(1), &command);
    Operation::SalvageKey(commands.remove(0))
}

fn erase_due(node: &mut TestNode) {
    assert_eq!(node.run(Operation::EraseDueStoredKeys(proto::EraseDueStoredKeys {})), done());
}

/// The judge has the name of each stored key, and the time of its destruction.
#[test]
fn the_indexes_agree_with_a_model_also_after_a_restart() {
    for seed in 0..10 {
        let (mut random, mut node) = (fastrand::Rng::with_seed(seed), with_key());
        let mut model = BTreeMap::<String, (String, Option<u64>)>::new();
        let mut erased = Vec::new();
        for _ in 0..120 {
            let (id, name) = (random.u8(..25).to_string(), format!("name-{}", random.u8(..8)));
            let now = node.view.clock().0;
            match random.u8(..10) {
                0..4 => {
                    let is_taken = model.values().any(|own| *own == (name.clone(), None));
                    let is_free = !is_taken && !model.contains_key(&id) && !erased.contains(&id);
                    assert_eq!(node.run(add(&id, &name)) == done(), is_free);
                    model.extend(is_free.then_some((id, (name, None))));
                }
                4..8 => {
                    let is_destroyed = random.u8(..3) > 0;
                    assert_eq!(
                        set_destroyed(&mut node, &id, is_destroyed) == done(),
                        model.contains_key(&id)
                    );
                    if let Some((_, since)) = model.get_mut(&id) {
                        *since = is_destroyed.then_some(since.unwrap_or(now));
                    }
                }
                8 => node.reload(),
                _ => {
                    node.advance_clock(11 * DAY);
                    erase_due(&mut node);
                    let is_due = |since: &Option<u64>| {
                        since.is_some_and(|at| at + WAITING <= now + 11 * DAY)
                    };
                    erased.extend(
                        model.extract_if(.., |_, (_, since)| is_due(since)).map(|(id, _)| id),
                    );
                }
            }
            let stored = node.view.stored_keys();
            assert_eq!(stored.amount_of(key_id(1)).count, model.len() as u64);
            let mut live = Vec::from_iter(stored.live(key_id(1)).map(|one| &one.id));
            live.sort();
            assert_eq!(
                live,
                Vec::from_iter(model.iter().filter(|it| it.1.1.is_none()).map(|it| it.0))
            );
            for (id, (name, _)) in &model {
                assert_eq!(stored.named(key_id(1), name).filter(|one| one.id == *id).count(), 1);
            }
        }
    }
}

#[test]
fn a_change_is_whole_and_needs_the_latest_revision_and_rights() {
    let mut node = with_key();
    node.run(add("a", "a"));
    let both = ChangeStoredKeys { added: vec![new("b", "b"), new("a", "c")], ..Default::default() };
    assert_eq!(node.run(change(both)), rejected(Reason::StoredKeyExists));
    assert_eq!(record(&node, "b"), None);
    let destroy = destruction(&node, "a", true);
    assert_eq!([node.run(destroy.clone()), node.run(destroy)], [done(), stale()]);
    let before = node.view.applied_index();
    node.run(disable(1));
    assert_eq!(node.run_authorised_at(before, add("b", "b")), stale());
    assert_eq!(node.run(add("b", "b")), rejected(Reason::KeyDisabled));
}

#[test]
fn a_full_key_takes_nothing_more_and_can_still_destroy() {
    let mut node = with_key();
    let large = |number: u64| proto::NewStoredKey {
        details: vec![0; 60_000],
        ..new(&number.to_string(), "")
    };
    let fitting = STORED_KEYS_PER_KEY.bytes / 60_100;
    // A restart after each command would take too long with this state.
    node.view = node.view.with_applied_index(1025);
    for first in (0..fitting).step_by(1000) {
        let added = (first..fitting.min(first + 1000)).map(large).collect();
        assert_eq!(node.run(change(ChangeStoredKeys { added, ..Default::default() })), done());
    }
    let added = (fitting..fitting + 100).map(large).collect();
    assert_eq!(
        node.run(change(ChangeStoredKeys { added, ..Default::default() })),
        rejected(Reason::StoredKeyLimit)
    );
    assert_eq!(set_destroyed(&mut node, "0", true), done());
}

#[test]
fn erasure_waits_for_a_leap_and_a_restore_and_then_reaches_the_disks() {
    let mut node = with_key();
    node.run(add("a", "a"));
    set_destroyed(&mut node, "a", true);
    node.leap(WAITING + DAY);
    erase_due(&mut node);
    node.confirm_time(node.view.clock().0);
    node.run(begin_incarnation(7));
    erase_due(&mut node);
    assert!(!record(&node, "a").unwrap().is_erased());
    node.advance_clock(WAITING + 2 * DAY);
    erase_due(&mut node);
    assert!(record(&node, "a").unwrap().is_erased());
    assert_eq!(node.view.erasures().last_deletion_index(), node.view.applied_index());
    node.advance_clock(367 * DAY);
    erase_due(&mut node);
    assert_eq!(node.view.stored_keys().count(), 0);
}

#[test]
fn the_stored_keys_of_a_deleted_key_are_removed() {
    let mut node = with_key();
    node.run(add("a", "a"));
    node.run(schedule_deletion(1, 7));
    node.advance_clock(8 * DAY);
    node.run(delete_due_keys(&[1]));
    erase_due(&mut node);
    assert_eq!(node.view.stored_keys().count(), 0);
}

#[test]
fn a_stored_key_waits_for_the_strict_archive_also_after_a_restart() {
    let mut node = with_key();
    node.run(Operation::SetStrictArchive(proto::SetStrictArchive { node_id: 1, strict: true }));
    node.run(add("a", "a"));
    let through = node.view.applied_index();
    node.run(add("b", "b"));
    node.reload();
    assert!(node.view.strict_archive().waits_for(through));
    node.run(Operation::ConfirmArchived(proto::ConfirmArchived { through }));
    assert_eq!(["a", "b"].map(|id| record(&node, id).unwrap().unarchived_index), [0, through + 1]);
    assert!(!node.view.strict_archive().waits_for(through));
}

#[test]
fn a_salvage_adds_what_was_lost_and_nothing_that_was_erased() {
    let mut ours = with_key();
    ours.run(add("erased", "a"));
    let mut theirs = TestNode::with_state(&ours.view);
    theirs.run(add("lost", "b"));
    theirs.run(rotate(1, 2));
    set_destroyed(&mut ours, "erased", true);
    assert_eq!(theirs.view.revocations_in(&ours.view)[0].there, "destroyed");
    ours.advance_clock(WAITING);
    erase_due(&mut ours);

    // The erasure must not make the lost key material look deleted.
    let [loss] = &ours.view.losses(&theirs.view)[..] else { panic!("one key has a loss") };
    assert!(loss.is_added_by_default());
    assert_eq!((loss.missing_stored_keys, loss.missing_materials), (1, 1));
    assert_eq!(ours.run(salvage(&ours, &theirs)), done());
    assert_eq!(record(&ours, "lost"), record(&theirs, "lost"));
    assert!(record(&ours, "erased").unwrap().is_erased());

    // An operator who names the KMS key gets the erased key back, as a destroyed one.
    let [loss] = &ours.view.losses(&theirs.view)[..] else { panic!("one key has a loss") };
    assert!(!loss.is_added_by_default());
    assert_eq!(ours.run(salvage(&ours, &theirs)), done());
    assert!(ours.view.losses(&theirs.view).is_empty());
    let [conflict] = &ours.view.stored_key_conflicts(&theirs.view)[..] else {
        panic!("one is destroyed")
    };
    assert_eq!((conflict.id.as_str(), conflict.kind), ("erased", ConflictKind::Destroyed));
    assert_eq!(set_destroyed(&mut ours, "erased", false), done());
    assert!(ours.view.stored_key_conflicts(&theirs.view).is_empty());
}

#[test]
fn two_values_of_one_id_are_reported() {
    let mut ours = with_key();
    let mut theirs = TestNode::with_state(&ours.view);
    ours.run(add("1?version=2", "1"));
    let other = proto::NewStoredKey { ciphertext: vec![2; 8], ..new("1?version=2", "1") };
    theirs.run(change(ChangeStoredKeys { added: vec![other], ..Default::default() }));
    assert_eq!(ours.view.stored_key_conflicts(&theirs.view)[0].kind, ConflictKind::OtherValue);
    assert_eq!(ours.view.revocations_in(&theirs.view)[0].there, "different");
}

#[test]
fn a_name_that_each_history_has_given_to_another_key_is_reported() {
    let mut ours = with_key();
    let mut theirs = TestNode::with_state(&ours.view);
    theirs.run(add("old", "disk"));
    assert!(ours.view.stored_key_conflicts(&theirs.view).is_empty());
    ours.run(add("new", "disk"));
    assert_eq!(ours.view.stored_key_conflicts(&theirs.view)[0].kind, ConflictKind::NameTaken);
}

#[test]
fn a_path_that_both_histories_wrote_keeps_its_latest_version_and_reports_the_loss() {
    let mut ours = with_key();
    let mut theirs = TestNode::with_state(&ours.view);
    theirs.run(write(1, b"theirs"));
    theirs.run(write(2, b"later"));
    let planned_too_early = salvage(&ours, &theirs);
    ours.run(write(1, b"ours"));
    assert!(matches!(ours.run(planned_too_early), Outcome::Stale(_)));
    assert_eq!(ours.view.losses(&theirs.view)[0].missing_stored_keys, 2);
    assert_eq!(ours.run(salvage(&ours, &theirs)), done());
    assert_eq!(latest(&ours), 1);
    assert_eq!(record(&ours, "p?version=2").unwrap().ciphertext, b"later");
    let left = ours.view.losses(&theirs.view);
    assert_eq!(left[0].conflicting_stored_keys, ["p?version=1"]);
    assert!(!left[0].is_added_by_default());
}

#[test]
fn a_second_history_conflicts_with_what_the_first_will_add() {
    let ours = with_key().view.clone();
    let [first, second] = [b"a", b"b"].map(|ciphertext| {
        let mut other = TestNode::with_state(&ours);
        other.run(write(1, ciphertext));
        other.view.clone()
    });
    let mut expected = ours.stored_keys().clone();
    ours.expect_salvage(&mut expected, &first, &ours.losses(&first)[0]);
    assert_eq!(ours.losses_after(&expected, &second)[0].conflicting_stored_keys, ["p?version=1"]);
}

#[test]
fn a_salvage_repeats_a_re_key_unless_this_history_has_its_own() {
    for holder in ["theirs", "ours"] {
        let mut ours = with_key();
        ours.run(add("old", "disk"));
        let mut theirs = TestNode::with_state(&ours.view);
        theirs.run(re_key("old", "theirs"));
        if holder == "ours" {
            let planned_too_early = salvage(&ours, &theirs);
            ours.run(re_key("old", "ours"));
            assert!(matches!(ours.run(planned_too_early), Outcome::Stale(_)));
        }
        assert_eq!(ours.run(salvage(&ours, &theirs)), done());
        let holders = ours.view.stored_keys().named(key_id(1), "disk");
        assert_eq!(Vec::from_iter(holders.map(|record| record.id.as_str())), [holder]);
        assert!(ours.view.losses(&theirs.view).is_empty());
    }
}

#[test]
fn an_erased_latest_version_keeps_its_number_for_good() {
    let mut node = with_key();
    for version in [write(1, b"kept"), write(2, b""), write(3, b"")] {
        assert_eq!(node.run(version), done());
    }
    node.advance_clock(400 * DAY);
    erase_due(&mut node);
    node.reload();
    assert_eq!((latest(&node), node.view.stored_keys().count()), (3, 2));
    assert_ne!(node.run(write(3, b"again")), done());
}

#[test]
fn a_salvage_brings_the_data_of_a_version_of_which_only_the_number_had_moved() {
    let imported = proto::KvDetails { original_ms: 7, ..Default::default() };
    let deleted = proto::KvDetails { awaits_data: true, hidden_ms: 8, ..imported };
    let mut ours = with_key();
    assert_eq!(ours.run(write_with_details(1, b"", deleted)), done());
    let mut theirs = TestNode::with_state(&ours.view);
    assert_eq!(theirs.run(write_with_details(1, b"undeleted", imported)), done());
    assert!(ours.view.losses(&theirs.view)[0].is_added_by_default());
    theirs.run(write(2, b"later"));
    assert_eq!(ours.view.losses(&theirs.view)[0].missing_stored_keys, 2);
    assert_eq!(ours.run(salvage(&ours, &theirs)), done());
    assert!(!record(&ours, "p?version=1").unwrap().is_destroyed());
    assert_eq!(latest(&ours), 2);
    assert!(ours.view.losses(&theirs.view).is_empty());
}

#[test]
fn an_erased_version_does_not_hide_the_loss_of_another_with_its_number() {
    let mut ours = with_key();
    let mut theirs = TestNode::with_state(&ours.view);
    theirs.run(add("lost", "disk"));
    theirs.run(write(1, b"theirs"));
    ours.run(write(1, b"ours"));
    assert_eq!(set_destroyed(&mut ours, "p?version=1", true), done());
    ours.advance_clock(WAITING + DAY);
    erase_due(&mut ours);
    assert!(record(&ours, "p?version=1").unwrap().is_erased());
    assert_eq!(ours.view.losses(&theirs.view)[0].conflicting_stored_keys, ["p?version=1"]);
    // As for any erased key, a second salvage can bring it back.
    for _ in 0..2 {
        assert_eq!(ours.run(salvage(&ours, &theirs)), done());
    }
    assert_eq!(record(&ours, "p?version=1").unwrap().ciphertext, b"theirs");
}

#[test]
fn a_salvage_adds_no_certificate_before_cluster_version_14() {
    let mut ours = TestNode::initialised();
    ours.raise_version_to(13);
    ours.run(create_key(1));
    let mut theirs = TestNode::with_state(&ours.view);
    theirs.raise_version();
    let certificate = proto::NewStoredKey {
        protocol: proto::StoredKeyProtocol::Kmip.into(),
        details: vec![0x42, 0x00, 0x13, 1, 0, 0, 0, 0],
        ..new("certificate", "web")
    };
    let added = vec![certificate, new("key", "disk")];
    assert_eq!(theirs.run(change(ChangeStoredKeys { added, ..Default::default() })), done());
    assert_eq!(ours.run(salvage(&ours, &theirs)), done());
    assert!(record(&ours, "key").is_some() && record(&ours, "certificate").is_none());
    assert_eq!(ours.view.losses(&theirs.view)[0].conflicting_stored_keys, ["certificate"]);
    ours.raise_version();
    assert_eq!(ours.run(salvage(&ours, &theirs)), done());
    assert!(record(&ours, "certificate").is_some());
}

#[test]
fn a_salvaged_version_of_a_deleted_path_stays_deleted() {
    let mut ours = with_key();
    ours.run(write(1, b"key"));
    let theirs = TestNode::with_state(&ours.view);
    let deletion = proto::StoredKeyUpdate {
        id: "p?version=1".into(),
        revision: 1,
        names: vec!["p".into()],
        details: proto::KvDetails { is_of_deleted_path: true, ..Default::default() }.to_bytes(),
        is_destroyed: true,
    };
    let updated = vec![deletion];
    assert_eq!(ours.run(change(ChangeStoredKeys { updated, ..Default::default() })), done());
    ours.advance_clock(WAITING + DAY);
    erase_due(&mut ours);
    assert_eq!(ours.run(salvage(&ours, &theirs)), done());
    let salvaged = record(&ours, "p?version=1").unwrap();
    assert!(!salvaged.is_erased() && salvaged.is_of_deleted_kv_path());
}
