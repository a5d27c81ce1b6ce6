//! The state keeps the audit record of each command that takes effect, once.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::key_event::Kind;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{AUDIT_VERSION, Command, limits};

use crate::common::*;

const NODE: u64 = 7;

fn run_recorded(replica: &mut TestNode, request: u32, operation: Operation) {
    let records = vec![request.to_string().into()];
    let audit = Some(proto::CommandAudit { node_id: NODE, event_id: vec![1; 16], records });
    let plain = command(replica.view.clock().0, operation);
    replica.apply_command(&Command {
        audit,
        request_id: request_id(request),
        authorised_at: u64::MAX,
        ..plain
    });
}

fn raised() -> TestNode {
    let mut replica = TestNode::initialised();
    let raise = Operation::RaiseVersion(proto::RaiseVersion { version: AUDIT_VERSION });
    let raise = Command { version: AUDIT_VERSION, ..command(START_MS, raise) };
    assert_eq!(replica.apply_command(&raise), done());
    replica
}

fn waiting(replica: &TestNode) -> Vec<(u64, String)> {
    let changes = replica.view.audit().changes_after(0);
    changes.map(|one| (one.number, String::from_utf8(one.record.clone()).unwrap())).collect()
}

#[test]
fn records_change_no_row_before_their_cluster_version() {
    let (mut with, mut without) = (TestNode::initialised(), TestNode::initialised());
    run_recorded(&mut with, 1, create_key(1));
    let plain = command(START_MS, create_key(1));
    without.apply_command(&Command { request_id: request_id(1), authorised_at: u64::MAX, ..plain });
    assert_eq!(with.rows(), without.rows());
}

#[test]
fn rejected_and_repeated_commands_leave_no_record() {
    let mut replica = raised();
    run_recorded(&mut replica, 1, create_key(1));
    run_recorded(&mut replica, 1, create_key(1));
    run_recorded(&mut replica, 2, disable(9));
    run_recorded(&mut replica, 3, disable(1));
    replica.reload();
    assert_eq!(waiting(&replica), [(1, "1".to_owned()), (2, "3".to_owned())]);
}

#[test]
fn numbers_go_on_after_records_are_released() {
    let mut replica = raised();
    run_recorded(&mut replica, 1, create_key(1));
    let release =
        |through| Operation::ReleaseChanges(proto::ReleaseChanges { through, members: vec![NODE] });
    assert_eq!(replica.run(release(2)), rejected(Reason::Malformed));
    assert_eq!(replica.run(release(1)), done());
    assert_eq!(replica.view.audit().waiting_bytes(), 0);
    replica.reload();
    run_recorded(&mut replica, 2, disable(1));
    assert_eq!(waiting(&replica), [(2, "2".to_owned())]);
}

#[test]
fn only_a_key_that_is_deleted_gets_an_event() {
    let mut replica = raised();
    for operation in
        [create_key(1), create_key(3), schedule_deletion(1, 7), schedule_deletion(3, 30)]
    {
        replica.run(operation);
    }
    replica.advance_clock(8 * DAY);
    run_recorded(&mut replica, 1, delete_due_keys(&[1, 3]));
    let events = replica.view.audit().changes_after(0).filter_map(|one| one.key_event.as_ref());
    assert_eq!(
        Vec::from_iter(events.map(|event| (event.kind(), event.key.clone()))),
        [(Kind::Deleted, key_ref(1))]
    );
}

#[test]
fn an_anchor_never_shrinks() {
    let mut replica = raised();
    for size in [5, 9, 6] {
        let anchors =
            vec![proto::AnchorRecord { origin: "tree".into(), size, ..Default::default() }];
        replica.run(Operation::AnchorAudit(proto::AnchorAudit {
            trail: None,
            node_id: NODE,
            stored_through: 0,
            anchors,
        }));
    }
    replica.reload();
    assert_eq!(
        Vec::from_iter(replica.view.audit().anchors().map(|one| (one.node_id, one.size))),
        [(NODE, 9)]
    );
}

#[test]
fn the_latest_acknowledgements_of_gaps_are_kept() {
    let acknowledge = |reason: &str| {
        Operation::AcknowledgeGap(proto::AcknowledgeGap {
            extents: vec![proto::GapExtent::default()],
            reason: reason.to_owned(),
            ..Default::default()
        })
    };
    let mut replica = raised();
    assert_eq!(replica.run(acknowledge("too early")), rejected(Reason::Malformed));
    replica.raise_version();
    assert_eq!(replica.run(acknowledge("")), rejected(Reason::Malformed));
    for number in 0..=limits::ACKNOWLEDGED_GAPS {
        assert_eq!(replica.run(acknowledge(&number.to_string())), done());
    }
    replica.reload();
    let kept = replica.view.audit().acknowledged_gaps();
    assert_eq!(kept.len(), limits::ACKNOWLEDGED_GAPS);
    assert_eq!(kept[0].reason, "1");
}
