//! Tests for lost key material and the nodes' erasure reports.

use crate::common::*;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, ImportIntent, Reason};
use keystead_types::{NodeId, Origin};

const NODE_A: NodeId = NodeId(1);
const NODE_B: NodeId = NodeId(u64::MAX);
const YEAR: u64 = 366 * DAY;

fn erasure_report(node: NodeId, through: u64) -> Operation {
    Operation::RecordErased(proto::RecordErased { node_id: node.0, through })
}

/// Schedules a key's deletion, waits for the window and deletes the key. Returns the log index.
fn delete_key(replica: &mut TestNode, key: u8) -> u64 {
    replica.run(schedule_deletion(key, 7));
    replica.advance_clock(7 * DAY);
    replica.run(delete_due_keys(&[key]));
    assert!(replica.view.key(&key_id(key)).is_none());
    replica.view.applied_index()
}

fn material_deletion_index(replica: &TestNode, key: u8) -> Option<u64> {
    replica.view.erasures().last_deletion(&key_id(key)).map(|lost| lost.index)
}

fn import(number: u8, intent: ImportIntent) -> Operation {
    let origin = Origin::External.code().into();
    Operation::ImportMaterial(proto::ImportMaterial {
        key: key_ref(1),
        material: Some(proto::MaterialRecord { origin, ..material(number) }),
        intent: intent.into(),
        description_given: false,
        token_expires_ms: u64::MAX,
    })
}

fn node_with_imported_key() -> TestNode {
    let mut replica = TestNode::initialised();
    let origin = Origin::External.code().into();
    let key = proto::CreateKey { origin, material: None, ..symmetric_key(1) };
    replica.run(Operation::CreateKey(key));
    replica.run(import(1, ImportIntent::New));
    replica
}

fn delete_material() -> Operation {
    let material_id = Vec::new();
    Operation::DeleteMaterial(proto::DeleteMaterial { key: key_ref(1), material_id })
}

#[test]
fn material_deletion_is_recorded_only_when_the_key_is_deleted() {
    let mut replica = TestNode::initialised();
    for key in [1, 3] {
        replica.run(create_key(key));
        replica.run(rotate(key, 0x50 + key));
        replica.run(set_description(key, "still there"));
        replica.run(disable(key));
    }
    assert_eq!(
        (material_deletion_index(&replica, 1), replica.view.erasures().last_deletion_index()),
        (None, 0)
    );
    let index = delete_key(&mut replica, 1);
    let told = *replica.view.erasures().last_deletion(&key_id(1)).unwrap();
    assert_eq!((told.index, told.at), (index, replica.view.clock()));
    assert_eq!(told.account, account(ACCOUNTS[0]));
    assert_eq!(material_deletion_index(&replica, 3), None);
    assert_eq!(replica.view.erasures().last_deletion_index(), index);
}

#[test]
fn imported_material_needs_erasure_after_deletion_or_expiry_but_not_reimport() {
    let mut replica = node_with_imported_key();
    replica.run(import(1, ImportIntent::Existing));
    assert_eq!(material_deletion_index(&replica, 1), None, "the same material, in another wrap");
    replica.run(delete_material());
    let first = replica.view.applied_index();
    assert_eq!(material_deletion_index(&replica, 1), Some(first));
    replica.run(delete_material());
    assert_eq!(material_deletion_index(&replica, 1), Some(first), "there was nothing to lose");

    let mut again = import(1, ImportIntent::Existing);
    if let Operation::ImportMaterial(import) = &mut again {
        import.material.as_mut().unwrap().expires_ms = Some(replica.view.clock().0 + DAY);
    }
    let imported = replica.run(again);
    assert!(matches!(imported, proto::outcome::Result::MaterialImported(_)), "{imported:?}");
    assert_eq!(material_deletion_index(&replica, 1), Some(first));
    replica.advance_clock(DAY);
    let keys = key_ref(1).into_iter().collect();
    replica.run(Operation::ExpireMaterials(proto::ExpireMaterials { keys }));
    assert_eq!(material_deletion_index(&replica, 1), Some(replica.view.applied_index()));
    let all: Vec<_> = replica.view.erasures().deletions_after(0).map(|lost| lost.index).collect();
    assert_eq!(all, [replica.view.applied_index()], "the last time is the one that counts");
}

#[test]
fn erasure_reports_record_log_index_and_time_per_node() {
    let mut replica = TestNode::initialised();
    for key in [1, 2, 3] {
        replica.run(create_key(key));
    }
    let (first, second) = (delete_key(&mut replica, 1), delete_key(&mut replica, 2));
    let at = |replica: &TestNode, node, index| {
        replica.view.erasures().erased_at(node, index).map(|at| at.0)
    };
    assert_eq!(at(&replica, NODE_A, first), None);
    replica.advance_clock(MINUTE);
    let when = replica.view.clock().0;
    assert_eq!(replica.run(erasure_report(NODE_A, first)), done());
    replica.advance_clock(MINUTE);
    assert_eq!(replica.run(erasure_report(NODE_A, second)), done());
    assert_eq!(replica.run(erasure_report(NODE_A, first)), done());
    assert_eq!(at(&replica, NODE_A, first), Some(when), "when it told first");
    assert_eq!(at(&replica, NODE_A, second), Some(when + MINUTE));
    assert_eq!(at(&replica, NODE_A, second + 1), None);
    assert_eq!((at(&replica, NODE_B, first), at(&replica, NodeId(0), first)), (None, None));
    assert_eq!(replica.view.erasures().erased_through(NODE_A), second);
    assert_eq!(replica.view.erasures().erased_through(NODE_B), 0);
    assert_eq!(replica.run(erasure_report(NODE_B, second)), done());

    let (rows, indexes) = (replica.rows(), |replica: &TestNode| -> Vec<u64> {
        replica.view.erasures().deletions_after(first).map(|lost| lost.index).collect()
    });
    assert_eq!(indexes(&replica), [second]);
    replica.reload();
    assert_eq!(replica.rows(), rows);
    assert_eq!((indexes(&replica), at(&replica, NODE_A, first)), (vec![second], Some(when)));
}

#[test]
fn erasure_report_for_a_future_log_index_is_rejected() {
    let mut replica = TestNode::initialised();
    let beyond = replica.view.applied_index() + 2;
    let before = replica.rows();
    assert_eq!(replica.run(erasure_report(NODE_A, beyond)), rejected(Reason::Malformed));
    assert_eq!(replica.rows(), before);
    assert_eq!(replica.view.erasures().erased_through(NODE_A), 0);
}

#[test]
fn deletion_records_and_erasure_reports_are_pruned_after_a_year() {
    let mut replica = TestNode::initialised();
    for key in [1, 2, 3] {
        replica.run(create_key(key));
    }
    let first = delete_key(&mut replica, 1);
    replica.run(erasure_report(NODE_A, first));
    replica.run(erasure_report(NODE_B, first));
    let second = delete_key(&mut replica, 2);
    replica.advance_clock(YEAR - 7 * DAY);
    let third = delete_key(&mut replica, 3);
    assert_eq!(material_deletion_index(&replica, 1), Some(first), "until a node tells something");
    replica.run(erasure_report(NODE_A, third));
    assert_eq!(
        (material_deletion_index(&replica, 1), material_deletion_index(&replica, 2)),
        (None, None)
    );
    assert_eq!(material_deletion_index(&replica, 3), Some(third));
    assert_eq!(replica.view.erasures().erased_through(NODE_B), 0, "of no use any more");
    assert_eq!(replica.view.erasures().erased_through(NODE_A), third);
    assert!(second < third);
    let rows = replica.rows();
    assert_eq!(rows.keys().filter(|key| [0x25, 0x26].contains(&key[0])).count(), 2);
    replica.reload();
    assert_eq!(replica.rows(), rows);
}
