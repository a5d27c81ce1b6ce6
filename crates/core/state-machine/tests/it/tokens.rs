//! Tests for the tokens and the mounts of the transit API.

use std::collections::BTreeMap;

use keystead_state_machine::Command;
use keystead_state_machine::limits::{TOKEN_DEPTH, TOKENS_PER_HOLDER};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, Reason};

use crate::common::*;

fn accessor(number: usize) -> String {
    format!("ASIA{number:016}")
}

fn record(number: usize, parent: Option<usize>, expires_ms: u64) -> proto::TokenRecord {
    proto::TokenRecord {
        accessor: accessor(number),
        account: ACCOUNTS[0],
        parent: parent.map(accessor).unwrap_or_default(),
        expires_ms,
        latest_expiry_ms: START_MS + DAY,
        is_renewable: true,
        ..Default::default()
    }
}

fn create(number: usize, parent: Option<usize>, expires_ms: u64) -> Operation {
    Operation::CreateToken(proto::CreateToken { token: Some(record(number, parent, expires_ms)) })
}

fn renew(number: usize, expires_ms: u64) -> Operation {
    Operation::RenewToken(proto::RenewToken { accessor: accessor(number), expires_ms, seconds: 1 })
}

fn revoke(number: usize) -> Operation {
    Operation::RevokeToken(proto::RevokeToken { accessor: accessor(number) })
}

fn upgraded() -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    node
}

fn is_live(node: &TestNode, number: usize) -> bool {
    node.view.tokens().live(&accessor(number), node.view.clock()).is_some()
}

/// The judge keeps each token's parent and expiry for ever, and sets the expiry to 0 to revoke it.
#[test]
fn a_token_is_live_exactly_while_it_and_all_above_it_are() {
    fn judge(all: &BTreeMap<usize, (Option<usize>, u64)>, number: usize, now: u64) -> bool {
        all.get(&number).is_some_and(|(parent, expires)| {
            *expires > now && parent.is_none_or(|parent| judge(all, parent, now))
        })
    }
    for seed in 0..20 {
        let (mut random, mut node) = (fastrand::Rng::with_seed(seed), upgraded());
        let (mut restarted, mut all) = (upgraded(), BTreeMap::new());
        for step in 0..80 {
            let (now, other) = (node.view.clock().0, random.usize(..=step));
            let expires = now + random.u64(1..20) * MINUTE;
            let operation = match random.u8(..8) {
                0..4 => {
                    let parent = random.bool().then_some(other);
                    if parent.is_none_or(|parent| judge(&all, parent, now)) {
                        all.insert(step, (parent, expires));
                    }
                    create(step, parent, expires)
                }
                4 | 5 => {
                    if judge(&all, other, now) {
                        all.entry(other).and_modify(|token| token.1 = expires);
                    }
                    renew(other, expires)
                }
                6 => {
                    all.entry(other).and_modify(|token| token.1 = 0);
                    revoke(other)
                }
                _ => {
                    node.advance_clock(2 * MINUTE);
                    restarted.advance_clock(2 * MINUTE);
                    tick()
                }
            };
            restarted.reload();
            assert_eq!(node.run(operation.clone()), restarted.run(operation), "{seed} {step}");
            assert_eq!(node.view.digest(), restarted.view.digest(), "{seed} {step}");
            for number in 0..=step {
                assert_eq!(is_live(&node, number), judge(&all, number, node.view.clock().0));
            }
        }
        node.run(tick());
        assert_eq!(node.view.tokens().count(), (0..80).filter(|one| is_live(&node, *one)).count());
    }
}

#[test]
fn a_command_by_a_revoked_token_is_stale() {
    let mut node = upgraded();
    node.run(create(0, None, START_MS + DAY));
    node.run(create(1, Some(0), START_MS + DAY));
    let by_child = |node: &TestNode, key| Command {
        token_accessor: accessor(1),
        authorised_at: node.view.applied_index(),
        ..command(0, create_key(key))
    };
    assert_eq!(node.apply_command(&by_child(&node, 1)), key_created(1));
    let late = by_child(&node, 3);
    node.run(revoke(0));
    assert_eq!(node.apply_command(&late), stale());
}

#[test]
fn the_lifetime_the_depth_and_the_number_are_limited() {
    let (mut node, end) = (upgraded(), START_MS + DAY);
    for number in 0..TOKEN_DEPTH {
        assert_eq!(node.run(create(number, number.checked_sub(1), end)), done());
    }
    assert!(is_live(&node, TOKEN_DEPTH - 1));
    assert_eq!(node.run(create(99, Some(TOKEN_DEPTH - 1), end)), rejected(Reason::TokenDepth));
    assert_eq!(node.run(renew(0, end + 1)), rejected(Reason::Malformed));
    for number in TOKEN_DEPTH..TOKENS_PER_HOLDER {
        let index = node.view.applied_index() + 1;
        keystead_state_machine::apply(
            &mut node.view,
            index,
            &command(0, create(number, None, end)),
        )
        .unwrap();
    }
    assert_eq!(node.run(create(TOKENS_PER_HOLDER, None, end)), rejected(Reason::TokenLimit));
    let of_user =
        proto::TokenRecord { holder: "user".into(), ..record(TOKENS_PER_HOLDER, None, end) };
    assert_eq!(
        node.run(Operation::CreateToken(proto::CreateToken { token: Some(of_user) })),
        done()
    );
    let of_root = proto::RevokeSessions { account: ACCOUNTS[0], ..Default::default() };
    assert_eq!(node.run(Operation::RevokeSessions(of_root)), done());
    assert_eq!(node.view.tokens().count(), 1);
}

#[test]
fn a_revocation_in_another_history_is_found() {
    let mut ours = upgraded();
    ours.run(create(0, None, START_MS + DAY));
    let mut theirs = TestNode { view: ours.view.clone(), changes: Vec::new() };
    assert!(ours.view.revocations_in(&theirs.view).is_empty());
    theirs.run(revoke(0));
    assert!(ours.view.revocations_in(&theirs.view)[0].ends_only_sessions());
}

#[test]
fn a_mount_stays_while_it_has_a_key() {
    let mut node = upgraded();
    let mount = proto::MountRecord { account: ACCOUNTS[0], name: "a".into(), ..Default::default() };
    let declare = Operation::PutMount(proto::PutMount { mount: Some(mount), previous: None });
    let remove =
        Operation::RemoveMount(proto::RemoveMount { account: ACCOUNTS[0], name: "a".into() });
    assert_eq!((node.run(declare.clone()), node.run(declare)), (done(), stale()));
    node.run(create_key(1));
    for alias in ["alias/a-b/key", "alias/a/key", "alias/ab/key"] {
        node.run(create_alias(ACCOUNTS[0], alias, 1));
    }
    assert_eq!(node.run(remove.clone()), rejected(Reason::MountHasKeys));
    node.run(delete_alias(ACCOUNTS[0], "alias/a/key"));
    assert_eq!(node.run(remove), done());
    assert_eq!(node.view.mounts_of(account(ACCOUNTS[0])).count(), 0);
}
