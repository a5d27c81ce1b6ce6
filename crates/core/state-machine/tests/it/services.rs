//! Tests for service accounts and the requests that services forward.

use crate::common::iam::{revoke_sessions, set_account_suspended};
use crate::common::*;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Command, Quotas, View, apply, limits};
use keystead_types::Principal;

const SERVICE_ACCOUNT: u64 = 777_777_777_777;
const SERVICE_ACCESS_KEY: &str = "AKIAIOSFODNN7SERVICE";

fn create_service_account(account: u64, access_key: &str, service: &str) -> Operation {
    Operation::CreateAccount(proto::CreateAccount {
        account,
        access_key_id: access_key.into(),
        sealed_secret: vec![4; 60],
        service: service.into(),
    })
}

fn node_with_service() -> TestNode {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    assert_eq!(
        replica.run(create_service_account(
            SERVICE_ACCOUNT,
            SERVICE_ACCESS_KEY,
            "s3.amazonaws.com"
        )),
        done()
    );
    replica
}

/// Returns the outcome of a command that the service forwarded for another account's root.
fn send_forwarded(replica: &mut TestNode, authorised_at: u64, issued: u64) -> OutcomeResult {
    let plain = command(0, set_description(1, "x"));
    replica.apply_command(&Command {
        authorised_at,
        session_issued_ms: issued,
        via_access_key_id: SERVICE_ACCESS_KEY.into(),
        ..plain
    })
}

#[test]
fn a_service_has_its_own_account() {
    let mut replica = node_with_service();
    let name = "s3.amazonaws.com".parse().unwrap();
    for _ in 0..2 {
        let account = replica.view.service_account(&name).unwrap();
        assert_eq!(account.id.number(), SERVICE_ACCOUNT);
        let principal = Principal::Service { account: account.id, name: name.clone() };
        assert_eq!(account.principal(), principal);
        replica.reload();
    }
    assert!(replica.view.service_account(&"s3.example.org".parse().unwrap()).is_none());
    let root = replica.view.account(account(ACCOUNTS[0])).unwrap();
    assert_eq!(root.principal(), Principal::Root(root.id));
}

#[test]
fn service_names_account_ids_and_access_keys_must_be_unique() {
    let mut replica = node_with_service();
    for (operation, reason) in [
        (
            create_service_account(SERVICE_ACCOUNT, "OTHER", "sqs.amazonaws.com"),
            Reason::AccountExists,
        ),
        (
            create_service_account(SERVICE_ACCOUNT + 1, "OTHER", "s3.amazonaws.com"),
            Reason::ServiceExists,
        ),
        (
            create_service_account(SERVICE_ACCOUNT + 1, SERVICE_ACCESS_KEY, "sqs.amazonaws.com"),
            Reason::AccessKeyExists,
        ),
        (create_service_account(SERVICE_ACCOUNT + 1, "OTHER", "S3"), Reason::Malformed),
        (create_account(SERVICE_ACCOUNT, "OTHER"), Reason::AccountExists),
    ] {
        let before = replica.rows();
        assert_eq!(replica.run(operation), rejected(reason));
        assert!(replica.rows() == before, "{reason:?}");
    }
}

#[test]
fn service_accounts_have_no_key_quota() {
    let mut replica = node_with_service();
    let one = Quotas { keys_per_account: 1, ..Quotas::default() };
    for number in 2..5 {
        let Operation::CreateKey(key) = create_key(number) else { unreachable!() };
        let key = proto::CreateKey { account: SERVICE_ACCOUNT, ..key };
        let mut command = command(START_MS, Operation::CreateKey(key));
        one.add_to_command(&mut command);
        assert!(matches!(replica.apply_command(&command), OutcomeResult::KeyCreated(_)));
    }
}

#[test]
fn forwarded_commands_are_stale_after_the_service_loses_access() {
    let mut replica = node_with_service();
    let (at, issued) = (replica.view.applied_index(), replica.view.clock().0);
    assert_eq!(send_forwarded(&mut replica, at, issued), done());

    assert_eq!(replica.run(set_account_suspended(SERVICE_ACCOUNT, true)), done());
    assert_eq!(send_forwarded(&mut replica, at, issued), stale());
    let suspended = replica.view.applied_index();
    assert_eq!(send_forwarded(&mut replica, suspended, issued), stale());
    assert_eq!(replica.run(set_account_suspended(SERVICE_ACCOUNT, false)), done());
    assert_eq!(send_forwarded(&mut replica, at, issued), stale(), "authorised before");
    let at = replica.view.applied_index();
    assert_eq!(send_forwarded(&mut replica, at, issued), done());

    let Operation::RevokeSessions(mut op) = revoke_sessions("", "") else { unreachable!() };
    op.account = SERVICE_ACCOUNT;
    assert_eq!(replica.run(Operation::RevokeSessions(op)), done());
    let (at, later) = (replica.view.applied_index(), replica.view.clock().0 + 1);
    assert_eq!(send_forwarded(&mut replica, at, issued), stale());
    assert_eq!(send_forwarded(&mut replica, at, later), done());

    let delete = proto::DeleteAccessKey {
        account: SERVICE_ACCOUNT,
        user: String::new(),
        access_key_id: SERVICE_ACCESS_KEY.into(),
    };
    assert_eq!(replica.run(Operation::DeleteAccessKey(delete)), done());
    let at = replica.view.applied_index();
    assert_eq!(send_forwarded(&mut replica, at, later), stale());
}

/// Builds the command that records call `number`, which a service signed at `signed_ms`.
fn record_forwarded_call(number: u32, signed_ms: u64) -> Operation {
    let mut digest = vec![7; 32];
    digest[..4].copy_from_slice(&number.to_be_bytes());
    Operation::RecordForwarded(proto::RecordForwarded { digest, signed_ms })
}

#[test]
fn a_replayed_forwarded_call_is_rejected() {
    let mut replica = node_with_service();
    let signed = replica.view.clock().0;
    let before = || rejected(Reason::AlreadyForwarded);
    assert_eq!(replica.run(record_forwarded_call(1, signed)), done());
    for _ in 0..2 {
        assert_eq!(replica.run(record_forwarded_call(1, signed)), before());
        replica.reload();
    }
    assert_eq!(
        replica.run(record_forwarded_call(2, signed)),
        done(),
        "another one, signed at the same time"
    );
    replica
        .advance_clock(limits::FORWARDED_CALL_RETENTION_MS - 1 - (replica.view.clock().0 - signed));
    assert_eq!(replica.run(record_forwarded_call(1, signed)), before());
}

#[test]
fn expired_forwarded_calls_are_rejected_and_pruned() {
    let mut replica = node_with_service();
    let signed = replica.view.clock().0;
    let rows = |replica: &TestNode| replica.view.rows().filter(|(key, _)| key[0] == 0x2D).count();
    for number in 0..20 {
        assert_eq!(replica.run(record_forwarded_call(number, signed)), done());
    }
    assert_eq!(rows(&replica), 20);
    replica.advance_clock(limits::FORWARDED_CALL_RETENTION_MS);
    assert_eq!(replica.run(record_forwarded_call(1, signed)), rejected(Reason::AlreadyForwarded));
    assert_eq!(
        replica.run(record_forwarded_call(99, signed)),
        rejected(Reason::AlreadyForwarded),
        "as old"
    );
    let later = replica.view.clock().0;
    for number in 0..5 {
        assert_eq!(replica.run(record_forwarded_call(number, later)), done());
    }
    assert_eq!(rows(&replica), 5, "each makes room");
}

#[test]
fn the_number_of_stored_forwarded_calls_is_bounded() {
    let mut replica = node_with_service();
    let signed = replica.view.clock().0;
    let apply = |view: &mut View, number: u32| {
        let index = view.applied_index() + 1;
        let outcome =
            apply(view, index, &command(0, record_forwarded_call(number, signed))).unwrap().outcome;
        outcome.result.unwrap()
    };
    let most = u32::try_from(limits::MAX_FORWARDED_CALLS).unwrap();
    for number in 0..most {
        assert_eq!(apply(&mut replica.view, number), done());
    }
    assert_eq!(apply(&mut replica.view, most), rejected(Reason::ForwardedLimit));
    assert_eq!(apply(&mut replica.view, 0), rejected(Reason::AlreadyForwarded));
}

#[test]
fn a_forwarded_call_with_a_malformed_digest_is_rejected() {
    let mut replica = node_with_service();
    for digest in [vec![], vec![1; 31], vec![1; 33]] {
        let odd =
            Operation::RecordForwarded(proto::RecordForwarded { digest, signed_ms: u64::MAX });
        assert_eq!(replica.run(odd), rejected(Reason::Malformed));
    }
    assert_eq!(replica.run(record_forwarded_call(1, u64::MAX)), done());
}
