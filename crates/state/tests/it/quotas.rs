//! Commands carry the quotas that limit them.

use crate::common::*;
use keystead_state::proto::Reason;
use keystead_state::proto::command::Operation;
use keystead_state::proto::outcome::Result as OutcomeResult;
use keystead_state::{Command, Quotas};

const MINE: u64 = ACCOUNTS[0];
const SMALL: Quotas =
    Quotas { keys_per_account: 2, aliases_per_key: 2, grants_per_key: 2, tags_per_key: 2 };

fn limited(quotas: Quotas, operation: Operation) -> Command {
    let mut command = Command { authorised_at: u64::MAX, ..command(START, operation) };
    quotas.put_into(&mut command);
    command
}

/// Applies a command and returns its outcome. Checks that a rejection changes nothing.
fn send(replica: &mut Replica, command: &Command) -> OutcomeResult {
    let before = replica.rows();
    let outcome = replica.send(command);
    if matches!(outcome, OutcomeResult::Rejected(_)) {
        assert!(replica.rows() == before, "a refusal changes nothing");
    }
    outcome
}

fn is_refused(replica: &mut Replica, operation: Operation, reason: Reason) {
    assert_eq!(send(replica, &limited(SMALL, operation)), rejected(reason));
}

fn is_done(replica: &mut Replica, operation: Operation) {
    let outcome = send(replica, &limited(SMALL, operation));
    assert!(!matches!(outcome, OutcomeResult::Rejected(_)), "{outcome:?}");
}

#[test]
fn key_quota_counts_an_accounts_keys_in_any_state() {
    let mut replica = Replica::initialised();
    is_done(&mut replica, create_key(1));
    is_done(&mut replica, create_key(2));
    is_done(&mut replica, schedule(2, 7));
    is_refused(&mut replica, create_key(3), Reason::KeyLimit);
    replica.reload();
    is_refused(&mut replica, create_key(3), Reason::KeyLimit);
    replica.wait(8 * DAY);
    is_done(&mut replica, delete_due(&[2]));
    is_done(&mut replica, create_key(3));
    is_refused(&mut replica, create_key(4), Reason::KeyLimit);
    assert_eq!(replica.view.key_count_of(account(MINE)), 2);
}

#[test]
fn alias_and_tag_quotas_apply_per_key() {
    let mut replica = Replica::initialised();
    is_done(&mut replica, create_key(1));
    is_done(&mut replica, create_key(2));
    is_done(&mut replica, create_alias(MINE, "alias/a", 1));
    is_done(&mut replica, create_alias(MINE, "alias/b", 1));
    is_refused(&mut replica, create_alias(MINE, "alias/c", 1), Reason::AliasLimit);
    is_done(&mut replica, create_alias(MINE, "alias/c", 2));
    is_refused(&mut replica, update_alias(MINE, "alias/c", 1), Reason::AliasLimit);

    is_done(&mut replica, tag(1, &[("a", "1"), ("b", "1")]));
    is_refused(&mut replica, tag(1, &[("c", "1")]), Reason::TagLimit);
    is_done(&mut replica, tag(1, &[("b", "2")]));
}

#[test]
fn existing_tags_can_be_updated_after_the_quota_is_lowered() {
    let mut replica = Replica::initialised();
    replica.run(create_key(1));
    replica.run(tag(1, &[("a", "1"), ("b", "1"), ("c", "1")]));
    is_done(&mut replica, tag(1, &[("c", "2")]));
    is_refused(&mut replica, tag(1, &[("d", "1")]), Reason::TagLimit);
}

#[test]
fn a_command_without_quotas_has_no_key_limit() {
    let mut replica = Replica::initialised();
    for number in 1..5 {
        let outcome = replica.send(&command(START, create_key(number)));
        assert!(matches!(outcome, OutcomeResult::KeyCreated(_)), "{outcome:?}");
    }
    assert!(limited(SMALL, create_key(9)).quotas.is_some());
    assert_eq!(
        limited(SMALL, disable(1)),
        Command { authorised_at: u64::MAX, ..command(START, disable(1)) }
    );
}
