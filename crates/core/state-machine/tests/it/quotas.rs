//! Commands carry the quotas that limit them.

use crate::common::*;
use keystead_state_machine::proto::Reason;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::{Command, Quotas};

const OWNER: u64 = ACCOUNTS[0];
const SMALL_QUOTAS: Quotas =
    Quotas { keys_per_account: 2, aliases_per_key: 2, grants_per_key: 2, tags_per_key: 2 };

fn command_with_quotas(quotas: Quotas, operation: Operation) -> Command {
    let mut command = Command { authorised_at: u64::MAX, ..command(START_MS, operation) };
    quotas.add_to_command(&mut command);
    command
}

/// Applies a command and returns its outcome. Checks that a rejection changes nothing.
fn send(replica: &mut TestNode, command: &Command) -> OutcomeResult {
    let before = replica.rows();
    let outcome = replica.apply_command(command);
    if matches!(outcome, OutcomeResult::Rejected(_)) {
        assert!(replica.rows() == before, "a refusal changes nothing");
    }
    outcome
}

fn assert_rejected(replica: &mut TestNode, operation: Operation, reason: Reason) {
    assert_eq!(send(replica, &command_with_quotas(SMALL_QUOTAS, operation)), rejected(reason));
}

fn assert_accepted(replica: &mut TestNode, operation: Operation) {
    let outcome = send(replica, &command_with_quotas(SMALL_QUOTAS, operation));
    assert!(!matches!(outcome, OutcomeResult::Rejected(_)), "{outcome:?}");
}

#[test]
fn key_quota_counts_an_accounts_keys_in_any_state() {
    let mut replica = TestNode::initialised();
    assert_accepted(&mut replica, create_key(1));
    assert_accepted(&mut replica, create_key(2));
    assert_accepted(&mut replica, schedule_deletion(2, 7));
    assert_rejected(&mut replica, create_key(3), Reason::KeyLimit);
    replica.reload();
    assert_rejected(&mut replica, create_key(3), Reason::KeyLimit);
    replica.advance_clock(8 * DAY);
    assert_accepted(&mut replica, delete_due_keys(&[2]));
    assert_accepted(&mut replica, create_key(3));
    assert_rejected(&mut replica, create_key(4), Reason::KeyLimit);
    assert_eq!(replica.view.customer_key_count(account(OWNER)), 2);
}

#[test]
fn alias_and_tag_quotas_apply_per_key() {
    let mut replica = TestNode::initialised();
    assert_accepted(&mut replica, create_key(1));
    assert_accepted(&mut replica, create_key(2));
    assert_accepted(&mut replica, create_alias(OWNER, "alias/a", 1));
    assert_accepted(&mut replica, create_alias(OWNER, "alias/b", 1));
    assert_rejected(&mut replica, create_alias(OWNER, "alias/c", 1), Reason::AliasLimit);
    assert_accepted(&mut replica, create_alias(OWNER, "alias/c", 2));
    assert_rejected(&mut replica, update_alias(OWNER, "alias/c", 1), Reason::AliasLimit);

    assert_accepted(&mut replica, tag(1, &[("a", "1"), ("b", "1")]));
    assert_rejected(&mut replica, tag(1, &[("c", "1")]), Reason::TagLimit);
    assert_accepted(&mut replica, tag(1, &[("b", "2")]));
}

#[test]
fn existing_tags_can_be_updated_after_the_quota_is_lowered() {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    replica.run(tag(1, &[("a", "1"), ("b", "1"), ("c", "1")]));
    assert_accepted(&mut replica, tag(1, &[("c", "2")]));
    assert_rejected(&mut replica, tag(1, &[("d", "1")]), Reason::TagLimit);
}

#[test]
fn a_command_without_quotas_has_no_key_limit() {
    let mut replica = TestNode::initialised();
    for number in 1..5 {
        let outcome = replica.apply_command(&command(START_MS, create_key(number)));
        assert!(matches!(outcome, OutcomeResult::KeyCreated(_)), "{outcome:?}");
    }
    assert!(command_with_quotas(SMALL_QUOTAS, create_key(9)).quotas.is_some());
    assert_eq!(
        command_with_quotas(SMALL_QUOTAS, disable(1)),
        Command { authorised_at: u64::MAX, ..command(START_MS, disable(1)) }
    );
}
