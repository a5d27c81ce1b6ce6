//! Tests for the nodes' reports of key usage.

use crate::common::*;
use keystead_state_machine::View;
use keystead_state_machine::limits::KEY_USES_PER_COMMAND;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Reason};
use keystead_types::{CryptographicOperation, UnixMillis};

const KEY_USE_ROW_TAG: u8 = 0x24;
const ENCRYPT: u32 = 3;
const DECRYPT: u32 = 1;

fn node_with_key() -> TestNode {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    replica.advance_clock(DAY);
    replica
}

fn last_use(replica: &TestNode) -> Option<(u64, CryptographicOperation)> {
    replica.view.last_use(&key_id(1)).map(|last| (last.at.0, last.operation))
}

#[test]
fn the_latest_use_is_kept_regardless_of_report_order() {
    let mut replica = node_with_key();
    assert_eq!(last_use(&replica), None);
    let expected = Some((START_MS + 2000, CryptographicOperation::Decrypt));
    for at in [2000, 1000, 2000, 0] {
        let operation = if at == 2000 { DECRYPT } else { ENCRYPT };
        replica.run(record_uses(vec![key_use_record(1, START_MS + at, operation)]));
        assert_eq!(last_use(&replica), expected);
    }
    let (seen, replica_rows) = (replica.view.last_use(&key_id(1)).copied(), replica.rows());
    assert_eq!(seen.unwrap().request_id.bytes(), &[1; 16]);
    assert_eq!(seen.unwrap().event_id.bytes(), &[0xE0; 16]);
    replica.reload();
    assert_eq!(replica.view.last_use(&key_id(1)).copied(), seen);
    assert_eq!(replica.rows(), replica_rows);
}

#[test]
fn use_time_is_capped_at_the_replicated_clock() {
    let mut replica = node_with_key();
    let now = replica.view.clock();
    replica.run(record_uses(vec![key_use_record(1, u64::MAX, ENCRYPT)]));
    assert_eq!(last_use(&replica).unwrap().0, now.0);
    replica.advance_clock(1);
    replica.run(record_uses(vec![key_use_record(1, now.0 + 1, DECRYPT)]));
    assert_eq!(last_use(&replica), Some((now.0 + 1, CryptographicOperation::Decrypt)));
}

#[test]
fn use_time_may_exceed_the_clock_by_ahead_ms() {
    let mut replica = node_with_key();
    let now = replica.view.clock().0;
    let report = |at| {
        let uses = vec![key_use_record(1, at, ENCRYPT)];
        Operation::RecordKeyUses(proto::RecordKeyUses {
            uses,
            ahead_ms: 1000,
            identities: Vec::new(),
        })
    };
    replica.run(report(now + 1000));
    assert_eq!(last_use(&replica).unwrap().0, now + 1000);
    replica.run(report(u64::MAX));
    assert_eq!(last_use(&replica).unwrap().0, replica.view.clock().0 + 1000);
}

#[test]
fn a_usage_report_changes_no_key_and_makes_no_command_stale() {
    let mut replica = node_with_key();
    let before = replica.view.applied_index();
    replica.run(record_uses(vec![key_use_record(1, START_MS, ENCRYPT)]));
    let tags: Vec<_> = replica.changes.iter().map(|change| change.key[0]).collect();
    assert!(tags.contains(&KEY_USE_ROW_TAG) && !tags.contains(&0x15), "{tags:x?}");
    // A command that was authorised before the report is not stale.
    assert_eq!(replica.run_authorised_at(before, set_description(1, "x")), done());
    // A report without a newer use writes no row.
    replica.run(record_uses(vec![key_use_record(1, START_MS, ENCRYPT)]));
    assert_eq!(replica.changes, []);
}

#[test]
fn uses_of_a_deleted_key_are_removed_and_ignored() {
    let mut replica = node_with_key();
    replica.run(record_uses(vec![key_use_record(1, START_MS, ENCRYPT)]));
    replica.run(schedule_deletion(1, 7));
    replica.advance_clock(8 * DAY);
    replica.run(delete_due_keys(&[1]));
    assert!(replica.rows().keys().all(|key| key[0] != KEY_USE_ROW_TAG));
    assert_eq!(replica.run(record_uses(vec![key_use_record(1, START_MS + 1, ENCRYPT)])), done());
    assert!(replica.rows().keys().all(|key| key[0] != KEY_USE_ROW_TAG));
    assert_eq!(last_use(&replica), None);
}

#[test]
fn a_use_row_without_its_key_fails_to_load() {
    let mut replica = node_with_key();
    replica.run(record_uses(vec![key_use_record(1, START_MS, ENCRYPT)]));
    let rows = replica.view.rows().filter(|(key, _)| key[0] != 0x15);
    assert!(View::from_rows(rows, replica.view.applied_index()).is_err());
}

#[test]
fn usage_tracking_starts_with_the_first_report() {
    let mut replica = node_with_key();
    assert_eq!(replica.view.usage_tracked_since(), None);
    let since = replica.view.clock();
    replica.run(record_uses(Vec::new()));
    replica.advance_clock(DAY);
    replica.run(record_uses(Vec::new()));
    replica.reload();
    assert_eq!(replica.view.usage_tracked_since(), Some(UnixMillis(since.0)));
}

#[test]
fn the_number_of_uses_per_command_is_limited() {
    let mut replica = node_with_key();
    let uses = |count| record_uses(vec![key_use_record(1, START_MS, ENCRYPT); count]);
    assert_eq!(replica.run(uses(KEY_USES_PER_COMMAND + 1)), rejected(Reason::Malformed));
    assert_eq!(last_use(&replica), None);
    assert_eq!(replica.run(uses(KEY_USES_PER_COMMAND)), done());
    assert!(last_use(&replica).is_some());
}
