//! The list of the people who have signed in.

use keystead_state_machine::limits::{KEY_USES_PER_COMMAND, PEOPLE_PER_PROVIDER, ROLES_PER_PERSON};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::revoke_credentials::Target;
use keystead_state_machine::proto::{self, CredentialLink, PersonRecord};
use keystead_state_machine::{Command, IdentityUse, PEOPLE_VERSION, apply, required_version};
use keystead_types::UnixMillis;

use crate::common::iam::OWNER;
use crate::common::*;

const ISSUER: &str = "sso.example";

fn sign_in(issuer: &str, subject: &str, name: &str, role: u8, time_ms: u64) -> IdentityUse {
    let issuer = issuer.parse().unwrap();
    let record =
        PersonRecord::of_sign_in(account(OWNER), &issuer, subject, name, &iam::role_id(role));
    IdentityUse::of_sign_in(record, UnixMillis(time_ms))
}

fn report(sign_ins: &[IdentityUse]) -> Operation {
    let identities = sign_ins.iter().map(IdentityUse::to_record).collect();
    Operation::RecordKeyUses(proto::RecordKeyUses { identities, ..Default::default() })
}

fn region() -> TestNode {
    let mut node = TestNode::initialised();
    node.raise_version();
    node
}

fn subjects_named(node: &TestNode, name: &str) -> Vec<String> {
    let named = node.view.people().named(Some(account(OWNER)), name);
    named.map(|record| record.to_person().subject).collect()
}

#[test]
fn the_latest_sign_in_gives_the_name_in_whatever_order_nodes_report() {
    let mut node = region();
    let reports = [sign_in(ISSUER, "1", "Ada", 1, 20), sign_in(ISSUER, "1", "former", 2, 10)];
    assert_eq!(required_version(&report(&reports)), PEOPLE_VERSION);
    assert_eq!(node.run(report(&reports)), done());
    node.reload();
    assert_eq!(subjects_named(&node, "aDA"), ["1"]);
    assert!(subjects_named(&node, "former").is_empty());
    let record = node.view.people().get(&CredentialLink::person(OWNER, ISSUER, "1")).unwrap();
    assert_eq!((record.signed_in_ms, &record.role_ids[..]), (20, &[1, 2].map(iam::role_id)[..]));
    assert!(node.view.people().named(Some(account(ACCOUNTS[1])), "ada").next().is_none());
}

#[test]
fn sign_ins_and_uses_count_again_after_a_reset_of_the_clock() {
    let mut node = region();
    let now_ms = node.view.clock().0;
    let use_at = |node: &mut TestNode, name: &str, time_ms: u64| {
        let of_key = IdentityUse::new(ACCESS_KEYS[0].into(), UnixMillis(time_ms), "kms".into());
        let uses = report(&[sign_in(ISSUER, "1", name, 1, time_ms), of_key]);
        let set_back_ms = node.view.clock_set_back_ms();
        assert_eq!(node.apply_command(&Command { set_back_ms, ..command(time_ms, uses) }), done());
    };
    use_at(&mut node, "former", now_ms + 3650 * DAY);
    assert_eq!(node.run(Operation::ResetTime(proto::ResetTime { to_ms: now_ms })), done());
    node.reload();
    use_at(&mut node, "ada", now_ms + MINUTE);
    assert_eq!(subjects_named(&node, "ada"), ["1"]);
    let last_use = node.view.last_identity_use(ACCESS_KEYS[0]).unwrap();
    assert_eq!(last_use.used_at, UnixMillis(now_ms + MINUTE));
}

#[test]
fn a_person_keeps_the_latest_roles() {
    let mut node = region();
    let reports = Vec::from_iter((0..20).map(|role| sign_in(ISSUER, "1", "", role, role.into())));
    node.run(report(&reports));
    let people_with = |role| node.view.people().with_role(iam::role_id(role)).count();
    assert_eq!((0..20).map(people_with).sum::<usize>(), ROLES_PER_PERSON);
    assert_eq!([3, 4].map(people_with), [0, 1]);
}

#[test]
fn a_full_provider_forgets_the_longest_unused_but_no_revocation() {
    let mut node = region();
    let earliest =
        [sign_in(ISSUER, "gone", "gone", 0, 2), sign_in("other.example", "1", "ada", 0, 1)];
    node.run(report(&earliest));
    let person = proto::Person { issuer: ISSUER.into(), subject: "gone".into() };
    let revocation = proto::RevokeCredentials {
        account: Some(OWNER),
        target: Some(Target::Person(person)),
        ..Default::default()
    };
    assert_eq!(node.run(Operation::RevokeCredentials(revocation)), done());
    let crowd =
        (0..PEOPLE_PER_PROVIDER).map(|number| sign_in(ISSUER, &number.to_string(), "", 0, 3));
    for part in Vec::from_iter(crowd).chunks(KEY_USES_PER_COMMAND) {
        let index = node.view.applied_index() + 1;
        let reported = Command { version: PEOPLE_VERSION, ..command(0, report(part)) };
        apply(&mut node.view, index, &reported).unwrap();
    }
    assert_eq!(node.view.people().count(), PEOPLE_PER_PROVIDER + 1);
    assert!(subjects_named(&node, "gone").is_empty());
    assert_eq!(subjects_named(&node, "ada"), ["1"]);
    assert!(node.view.is_person_revoked(account(OWNER), &ISSUER.parse().unwrap(), "gone"));
}
