//! A retried request is not executed twice.

use crate::common::*;
use keystead_state_machine::limits::{MAX_REQUEST_RESULTS, REQUEST_RESULT_RETENTION_MS};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Command, View};
use prost::Message;

/// Applies an operation with a request id, authorised on the newest View.
fn send_request(replica: &mut TestNode, id: u32, operation: Operation) -> OutcomeResult {
    let authorised_at = replica.view.applied_index();
    replica.apply_command(&Command {
        request_id: request_id(id),
        authorised_at,
        ..command(0, operation)
    })
}

fn node_with_key() -> TestNode {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    replica
}

#[test]
fn a_retry_returns_the_first_outcome_and_changes_nothing() {
    let mut replica = TestNode::initialised();
    let created = send_request(&mut replica, 1, create_key(1));
    assert!(matches!(created, OutcomeResult::KeyCreated(_)), "{created:?}");
    let scheduled = send_request(&mut replica, 2, schedule_deletion(1, 7));
    let refused = send_request(&mut replica, 3, set_description(1, "new"));
    assert_eq!(refused, rejected(Reason::KeyPendingDeletion));
    replica.run(cancel_deletion(1));

    let rows = replica.rows();
    assert_eq!(send_request(&mut replica, 1, create_key(1)), created);
    assert_eq!(send_request(&mut replica, 2, schedule_deletion(1, 7)), scheduled);
    // The request would succeed now, but its first result is returned.
    assert_eq!(send_request(&mut replica, 3, set_description(1, "new")), refused);
    assert_eq!(replica.changes, []);
    assert_eq!(replica.rows(), rows);
}

#[test]
fn a_retry_is_deduplicated_after_a_restart() {
    let mut replica = node_with_key();
    let first = send_request(&mut replica, 1, schedule_deletion(1, 7));
    replica.run(cancel_deletion(1));
    replica.reload();
    assert_eq!(send_request(&mut replica, 1, schedule_deletion(1, 7)), first);
    assert_eq!(replica.key_state(1), Some(keystead_types::KeyState::Disabled));
}

#[test]
fn a_retry_still_advances_the_clock() {
    let mut replica = node_with_key();
    send_request(&mut replica, 1, disable(1));
    let time = replica.view.clock().plus(5).0;
    let repeat = Command { request_id: request_id(1), ..command(time, disable(1)) };
    assert_eq!(replica.apply_command(&repeat), done());
    assert_eq!(replica.view.clock().0, time);
}

#[test]
fn a_stale_outcome_is_not_stored() {
    let mut replica = node_with_key();
    let before = replica.view.applied_index();
    replica.run(disable(1));
    let late = Command {
        request_id: request_id(1),
        authorised_at: before,
        ..command(0, set_description(1, "late"))
    };
    assert_eq!(replica.apply_command(&late), stale());
    assert_eq!(replica.changes, []);
    // After a new authorisation, the same request is executed.
    assert_eq!(send_request(&mut replica, 1, set_description(1, "late")), done());
    assert_eq!(&*replica.view.key(&key_id(1)).unwrap().description, "late");
}

#[test]
fn requests_with_different_or_invalid_ids_are_not_deduplicated() {
    let mut replica = node_with_key();
    for (id, refusal) in [(1, false), (2, true)] {
        let outcome = send_request(&mut replica, id, create_alias(ACCOUNTS[0], "alias/a", 1));
        assert_eq!(outcome == rejected(Reason::AliasExists), refusal);
    }
    let rows = replica.rows().len();
    for nameless in [vec![], vec![1; 31], vec![1; 33]] {
        let authorised_at = replica.view.applied_index();
        let operation = delete_alias(ACCOUNTS[0], "alias/absent");
        let command = Command { request_id: nameless, authorised_at, ..command(0, operation) };
        assert_eq!(replica.apply_command(&command), rejected(Reason::AliasNotFound));
        assert_eq!(replica.rows().len(), rows, "nothing is kept");
    }
}

#[test]
fn a_request_result_expires_after_ten_minutes_of_the_replicated_clock() {
    assert_eq!(REQUEST_RESULT_RETENTION_MS, 10 * MINUTE);
    let mut replica = TestNode::initialised();
    let rows = replica.rows().len();
    let refused = send_request(&mut replica, 1, set_description(1, ""));
    assert_eq!(refused, rejected(Reason::KeyNotFound));
    assert_eq!(replica.rows().len(), rows + 1);
    replica.advance_clock(10 * MINUTE);
    assert_eq!(send_request(&mut replica, 1, create_key(1)), refused);
    replica.advance_clock(1);
    assert_eq!(replica.rows().len(), rows, "its row is gone");
    assert!(matches!(send_request(&mut replica, 1, create_key(1)), OutcomeResult::KeyCreated(_)));
}

#[test]
fn a_retry_after_expiry_is_executed_and_stored_again() {
    let mut replica = node_with_key();
    send_request(&mut replica, 1, set_description(1, "first"));
    replica.advance_clock(9 * MINUTE);
    // This request shares a row with the first, and keeps the row for another nine minutes.
    send_request(&mut replica, 2, set_description(1, "second"));
    replica.advance_clock(MINUTE + 1);
    for _ in 0..64 {
        replica.run(tick());
    }
    send_request(&mut replica, 1, set_description(1, "first again"));
    let count = |replica: &TestNode, id| {
        let id = request_id(id);
        replica.stored_requests().iter().filter(|request| request.request_id == id).count()
    };
    assert_eq!((count(&replica, 1), count(&replica, 2)), (2, 1));
    replica.reload();

    replica.advance_clock(9 * MINUTE);
    assert_eq!((count(&replica, 1), count(&replica, 2)), (1, 0), "the first row is gone");
    send_request(&mut replica, 1, set_description(1, "not carried out"));
    assert_eq!(&*replica.view.key(&key_id(1)).unwrap().description, "first again");
}

#[test]
fn requests_of_64_log_entries_share_a_row() {
    let mut replica = node_with_key();
    let mut written = Vec::new();
    for id in 0..200 {
        send_request(&mut replica, id, set_description(1, "x"));
        let changed = replica.changes.iter().map(|change| &change.key);
        let rows: Vec<_> = changed.filter(|key| key[0] == REQUEST_CHUNK_TAG).cloned().collect();
        assert_eq!(rows.len(), 1);
        written.extend(rows);
    }
    assert!(written.is_sorted(), "later rows have greater keys");
    written.dedup();
    let rows = replica.rows();
    let numbers = written.iter().map(|key| requests_in(&rows[key]).len()).collect::<Vec<_>>();
    // Initialisation, the two accounts and the key used log entries 1 to 4.
    assert_eq!(numbers, [64 - 5, 64, 64, 13]);
    let ids: Vec<_> =
        replica.stored_requests().into_iter().map(|request| request.request_id).collect();
    assert!(ids.into_iter().eq((0..200).map(request_id)));
}

#[test]
fn expired_results_are_pruned_one_chunk_per_command() {
    let mut replica = TestNode::initialised();
    let rows = replica.rows().len();
    for id in 0..200 {
        send_request(&mut replica, id, tick());
    }
    assert_eq!(replica.stored_requests().len(), 200);
    replica.advance_clock(11 * MINUTE);
    let mut commands = 1;
    while replica.rows().len() > rows {
        assert!(replica.changes.len() <= 2, "{}", replica.changes.len());
        replica.advance_clock(1);
        commands += 1;
        assert!(commands <= 4);
    }
}

#[test]
fn the_number_of_stored_request_results_is_bounded() {
    let mut replica = node_with_key();
    let first = send_request(&mut replica, 0, set_description(1, "0"));
    let template = replica.changes.pop().expect("the row of the requests comes last");
    let outcome = proto::Outcome { result: Some(first), ..Default::default() }.encode_to_vec();

    // Fill the stored results up to the limit, as a snapshot would, starting at the next chunk.
    let full = u32::try_from(MAX_REQUEST_RESULTS).unwrap();
    let others: Vec<_> = (1..full)
        .map(|n| proto::RequestRecord {
            request_id: request_id(n),
            at_ms: replica.view.clock().0,
            index: u64::from(n) + 63,
            outcome: outcome.clone(),
        })
        .collect();
    let others = others.chunks(64).zip(1_u64..).map(|(chunk, number)| {
        let key = [&template.key[..1], &number.to_be_bytes()].concat();
        (key, proto::RequestChunkRecord { requests: chunk.to_vec() }.encode_to_vec())
    });
    let rows = replica.view.rows().chain(others);
    let applied = u64::from(full) + 63;
    replica.view = View::from_rows(rows, applied).unwrap();
    assert_eq!(replica.stored_requests().len(), MAX_REQUEST_RESULTS);

    // One more request evicts the oldest result; the second oldest is still stored.
    send_request(&mut replica, full, set_description(1, "one more"));
    assert_eq!(replica.stored_requests().len(), MAX_REQUEST_RESULTS);
    assert_eq!(&*replica.view.key(&key_id(1)).unwrap().description, "one more");
    // The results of one chunk are evicted together.
    send_request(&mut replica, 0, set_description(1, "carried out again"));
    assert_eq!(&*replica.view.key(&key_id(1)).unwrap().description, "carried out again");
    assert_eq!(replica.stored_requests().len(), MAX_REQUEST_RESULTS - 64 + 1);
    send_request(&mut replica, 65, set_description(1, "still known"));
    assert_eq!(&*replica.view.key(&key_id(1)).unwrap().description, "carried out again");
    send_request(&mut replica, 64, set_description(1, "forgotten"));
    assert_eq!(&*replica.view.key(&key_id(1)).unwrap().description, "forgotten");
}
