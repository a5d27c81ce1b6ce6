//! Tests for key policies and grants: their principals, the lockout check, and removal.

use crate::common::iam::*;
use crate::common::*;
use keystead_policy::NamedPrincipal;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Command, View};
use keystead_types::{GrantId, GrantOperation};

const ROOT: &str = "arn:aws:iam::111122223333:root";
const OTHER_ROOT: &str = "arn:aws:iam::444455556666:root";
const ALICE: &str = "arn:aws:iam::111122223333:user/alice";

/// Returns a state with key 1 and the users alice and BOB.
fn node_with_key_and_users() -> TestNode {
    let mut replica = TestNode::initialised();
    for operation in [create_key(1), create_user(0, "alice"), create_user(1, "BOB")] {
        assert!(!matches!(replica.run(operation), OutcomeResult::Rejected(_)));
    }
    replica
}

/// A policy that allows everything to these principals.
fn policy_allowing(principals: &[&str]) -> String {
    let principals = principals.join("\",\"");
    format!(
        r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Principal":{{"AWS":["{principals}"]}},"Action":"kms:*","Resource":"*"}}}}"#
    )
}

fn put_key_policy(policy: &str, check: bool) -> Operation {
    let context = vec![proto::ConditionKey {
        name: "aws:sourceip".into(),
        values: vec!["192.0.2.1".into()],
        defaulted: false,
    }];
    let lockout_check = check.then_some(proto::LockoutCheck { context, ..Default::default() });
    let key = key_ref(1);
    Operation::PutKeyPolicy(proto::PutKeyPolicy { key, policy: policy.into(), lockout_check })
}

fn grant_principal(name: &str) -> Option<proto::GrantPrincipalRecord> {
    Some(proto::GrantPrincipalRecord { name: name.into(), unique_id: String::new() })
}

fn grant_record(id: u8, name: &str, grantee: &str) -> proto::GrantRecord {
    proto::GrantRecord {
        id: vec![id; 32],
        key_id: key_id(1).bytes().to_vec(),
        key_multi_region: key_id(1).is_multi_region(),
        issuing_account: OWNER,
        name: name.into(),
        grantee: grant_principal(grantee),
        retiring: grant_principal(ROOT),
        operations: vec![GrantOperation::Decrypt.code().into()],
        constraints: None,
        created_ms: 0,
    }
}

fn create_grant(grant: proto::GrantRecord) -> Operation {
    Operation::CreateGrant(proto::CreateGrant { grant: Some(grant) })
}

fn remove_grant(id: u8) -> Operation {
    Operation::RemoveGrant(proto::RemoveGrant { key: key_ref(1), grant_id: vec![id; 32] })
}

fn grant_created(id: u8) -> OutcomeResult {
    OutcomeResult::GrantCreated(proto::GrantCreated { grant_id: vec![id; 32] })
}

/// Applies an operation as the user alice, authorised on the current View.
fn run_as_alice(replica: &mut TestNode, operation: Operation) -> OutcomeResult {
    let authorised_at = replica.view.applied_index();
    let (principal, user_id) = (ALICE.into(), user_id(0));
    replica.apply_command(&Command { authorised_at, principal, user_id, ..command(0, operation) })
}

fn grantees(view: &View) -> Vec<NamedPrincipal> {
    view.grants_on(key_id(1), None).map(|grant| grant.grantee.resolved.clone()).collect()
}

#[test]
fn malformed_key_policies_and_unknown_principals_are_rejected() {
    let mut replica = node_with_key_and_users();
    let before = replica.view.key(&key_id(1)).cloned();
    for (text, reason) in [
        ("{}", Reason::PolicyMalformed),
        (
            r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#,
            Reason::PolicyMalformed,
        ),
        (&policy_allowing(&["arn:aws:iam::111122223333:user/nobody"]), Reason::PolicyPrincipal),
        (&policy_allowing(&["arn:aws:iam::111122223333:user/path/alice"]), Reason::PolicyPrincipal),
        (&policy_allowing(&["arn:aws:iam::999999999999:root"]), Reason::PolicyPrincipal),
        (&policy_allowing(&["arn:aws:iam::111122223333:role/none"]), Reason::PolicyPrincipal),
        (&policy_allowing(&["AIDA00000000000000009"]), Reason::PolicyPrincipal),
    ] {
        assert_eq!(replica.run(put_key_policy(text, false)), rejected(reason), "{text}");
    }
    assert_eq!(replica.view.key(&key_id(1)).cloned(), before);
    for text in [
        &policy_allowing(&[ROOT, OTHER_ROOT, ALICE, "*"]),
        &policy_allowing(&["AIDA00000000000000001"]),
    ] {
        assert_eq!(replica.run(put_key_policy(text, false)), done(), "{text}");
        assert_eq!(replica.view.key(&key_id(1)).unwrap().policy.text, *text);
    }
}

#[test]
fn policies_that_lock_out_the_caller_are_rejected_unless_bypassed() {
    let elsewhere = policy_allowing(&[ROOT]).replace(
        r#""Resource":"*""#,
        r#""Resource":"*","Condition":{"IpAddress":{"aws:SourceIp":"203.0.113.0/24"}}"#,
    );
    let here = elsewhere.replace("203.0.113.0", "192.0.2.0");
    let without = policy_allowing(&[ROOT]).replace("kms:*", "kms:Encrypt");
    for (text, locks_out) in [
        (policy_allowing(&[ROOT]), false),
        (here, false),
        (elsewhere, true),
        (without, true),
        (policy_allowing(&[ALICE]), true),
        (policy_allowing(&[OTHER_ROOT]), true),
    ] {
        let mut replica = node_with_key_and_users();
        let told = if locks_out { rejected(Reason::PolicyLockout) } else { done() };
        assert_eq!(replica.run(put_key_policy(&text, true)), told, "{text}");
        assert_eq!(replica.run(put_key_policy(&text, false)), done(), "{text}");
    }
}

#[test]
fn lockout_check_considers_the_callers_identity_policies() {
    let mut replica = node_with_key_and_users();
    let everything = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"kms:*","Resource":"*"}}"#;
    let lockout = rejected(Reason::PolicyLockout);
    assert_eq!(
        run_as_alice(&mut replica, put_key_policy(&policy_allowing(&[ROOT]), true)),
        lockout
    );
    assert_eq!(
        run_as_alice(&mut replica, put_key_policy(&policy_allowing(&[ALICE]), true)),
        done()
    );
    assert_eq!(replica.run(put_inline(user("alice"), "all", everything)), done());
    assert_eq!(run_as_alice(&mut replica, put_key_policy(&policy_allowing(&[ROOT]), true)), done());
    assert_eq!(
        run_as_alice(&mut replica, put_key_policy(&policy_allowing(&[OTHER_ROOT]), true)),
        lockout
    );
    let denied = everything.replace("Allow", "Deny");
    assert_eq!(replica.run(put_inline(user("alice"), "no", &denied)), done());
    assert_eq!(
        run_as_alice(&mut replica, put_key_policy(&policy_allowing(&[ALICE]), true)),
        lockout
    );
}

#[test]
fn policies_and_grants_bind_principals_to_their_unique_ids() {
    let mut replica = node_with_key_and_users();
    assert_eq!(replica.run(put_key_policy(&policy_allowing(&[ALICE]), false)), done());
    assert_eq!(replica.run(create_grant(grant_record(7, "", ALICE))), grant_created(7));
    let old = replica.view.key(&key_id(1)).unwrap().policy.clone();
    assert_eq!(old.principal_ids[ALICE], user_id(0));
    let names: Vec<_> = old.document.principals().cloned().collect();
    assert_eq!(names, [NamedPrincipal::UniqueId(user_id(0))]);
    assert_eq!(grantees(&replica.view), [NamedPrincipal::UniqueId(user_id(0))]);

    // A new user with the same name is a different principal, and a rename changes nothing.
    assert_eq!(replica.run(update_entity(user("alice"), Some("zoe"), Some("/x/"))), done());
    assert_eq!(replica.view.grants_for_grantee(key_id(1), &user_id(0)).count(), 1);
    assert!(!matches!(replica.run(create_user(2, "alice")), OutcomeResult::Rejected(_)));
    replica.reload();
    assert_eq!(replica.view.key(&key_id(1)).unwrap().policy, old);
    assert_eq!(replica.view.grants_for_grantee(key_id(1), &user_id(0)).count(), 1);
    assert_eq!(replica.view.grants_for_grantee(key_id(1), &user_id(2)).count(), 0);

    // Setting the same text again binds it to the new user, and gives a different policy.
    assert_eq!(replica.run(put_key_policy(&policy_allowing(&[ALICE]), false)), done());
    let new = replica.view.key(&key_id(1)).unwrap().policy.clone();
    assert_eq!((new.text == old.text, new.id == old.id), (true, false));
    assert_eq!(new.principal_ids[ALICE], user_id(2));
}

#[test]
fn replacing_the_key_policy_makes_earlier_commands_stale() {
    let mut replica = node_with_key_and_users();
    let before = replica.view.applied_index();
    assert_eq!(replica.run(put_key_policy(&policy_allowing(&[ROOT]), true)), done());
    assert_eq!(replica.run_authorised_at(before, disable(1)), stale());
    assert_eq!(
        replica.run_authorised_at(before, put_key_policy(&policy_allowing(&[ROOT]), true)),
        stale()
    );
    assert_eq!(replica.run_authorised_at(before, create_grant(grant_record(1, "", ROOT))), stale());
    assert_eq!(replica.run(disable(1)), done());
}

#[test]
fn creating_an_identical_named_grant_is_idempotent() {
    let mut replica = node_with_key_and_users();
    assert_eq!(replica.run(create_grant(grant_record(1, "backup", ALICE))), grant_created(1));
    assert_eq!(replica.run(create_grant(grant_record(2, "backup", ALICE))), grant_created(1));
    let more = proto::GrantRecord {
        operations: vec![GrantOperation::Encrypt.code().into()],
        ..grant_record(3, "backup", ALICE)
    };
    assert_eq!(replica.run(create_grant(more)), grant_created(3));
    assert_eq!(replica.run(create_grant(grant_record(4, "backup", OTHER_ROOT))), grant_created(4));
    assert_eq!(replica.run(create_grant(grant_record(5, "", ALICE))), grant_created(5));
    assert_eq!(replica.run(create_grant(grant_record(6, "", ALICE))), grant_created(6));
    assert_eq!(replica.run(create_grant(grant_record(6, "", ALICE))), rejected(Reason::Malformed));
    let rows = replica.rows();
    replica.reload();
    assert_eq!(replica.rows(), rows);
    let view = &replica.view;
    assert_eq!(view.grants_on(key_id(1), None).count(), 5);
    assert_eq!(view.grants_on(key_id(1), Some(GrantId::new([4; 32]))).count(), 2);
    assert_eq!(view.grants_for_grantee(key_id(1), &user_id(0)).count(), 4);
    assert_eq!(view.grants_for_grantee(key_id(1), OTHER_ROOT).count(), 1);
    assert_eq!(view.grants_retirable_by(ROOT, None).count(), 5);
    assert_eq!(view.grants_retirable_by(OTHER_ROOT, None).count(), 0);
}

#[test]
fn grants_with_unknown_or_malformed_principals_are_rejected() {
    let mut replica = node_with_key_and_users();
    let unknown = "arn:aws:iam::111122223333:user/nobody";
    let retired_by_nobody = proto::GrantRecord {
        retiring: grant_principal("arn:aws:iam::999999999999:root"),
        ..grant_record(1, "", ROOT)
    };
    for grant in [grant_record(1, "", unknown), retired_by_nobody] {
        assert_eq!(replica.run(create_grant(grant)), rejected(Reason::GrantPrincipal));
    }
    for broken in [grant_record(1, "", ""), grant_record(1, "", "not:a-principal")] {
        assert_eq!(replica.run(create_grant(broken)), rejected(Reason::Malformed));
    }
    assert_eq!(replica.view.grants_on(key_id(1), None).count(), 0);
    assert_eq!(
        replica.run(create_grant(grant_record(1, "", "logs.amazonaws.com"))),
        grant_created(1)
    );
}

#[test]
fn removing_a_grant_makes_earlier_commands_stale() {
    let mut replica = node_with_key_and_users();
    assert_eq!(replica.run(create_grant(grant_record(1, "", ALICE))), grant_created(1));
    let before = replica.view.applied_index();
    assert_eq!(replica.run(remove_grant(2)), rejected(Reason::GrantNotFound));
    assert_eq!(replica.run_authorised_at(before, tag(1, &[("a", "b")])), done());
    let before = replica.view.applied_index();
    assert_eq!(replica.run(remove_grant(1)), done());
    assert_eq!(replica.run_authorised_at(before, tag(1, &[("a", "c")])), stale());
    assert_eq!(replica.run(remove_grant(1)), rejected(Reason::GrantNotFound));
    let view = &replica.view;
    assert_eq!(view.grants_on(key_id(1), None).count(), 0);
    assert_eq!(view.grants_for_grantee(key_id(1), &user_id(0)).count(), 0);
    assert_eq!(view.grants_retirable_by(ROOT, None).count(), 0);
}

/// A grant to alice for the encryption context of one volume.
fn grant_for_volume(id: u8, name: &str, volume: u8) -> Operation {
    let pairs = [("app".into(), "disks".into()), ("volume".into(), volume.to_string())].into();
    let subset = Some(proto::EncryptionContextRecord { pairs });
    let constraints = Some(proto::GrantConstraintsRecord { subset, ..Default::default() });
    create_grant(proto::GrantRecord { constraints, ..grant_record(id, name, ALICE) })
}

#[test]
fn a_request_finds_its_grant_among_many() {
    let mut replica = node_with_key_and_users();
    for id in 1..=40 {
        assert_eq!(replica.run(grant_for_volume(id, "", id / 2)), grant_created(id));
    }
    assert_eq!(replica.run(grant_for_volume(41, "named", 7)), grant_created(41));
    assert_eq!(replica.run(grant_for_volume(42, "named", 7)), grant_created(41));
    assert_eq!(replica.run(remove_grant(6)), done());
    let found = |operation, context: &[(&str, &str)]| {
        let grants = replica.view.grants_for_request(key_id(1), &user_id(0), operation, context);
        Vec::from_iter(grants.iter().map(|grant| grant.id.bytes()[0]))
    };
    assert_eq!(found("Decrypt", &[("app", "disks"), ("more", "x"), ("volume", "7")]), [14]);
    assert_eq!(found("Decrypt", &[("app", "disks"), ("volume", "3")]), [7]);
    assert_eq!(found("Decrypt", &[("APP", "disks"), ("volume", "7")]), [14, 15, 41]);
    assert!(found("Decrypt", &[("app", "disks")]).is_empty());
    assert!(found("Encrypt", &[("app", "disks"), ("volume", "7")]).is_empty());
}

#[test]
fn only_changes_that_ignore_tags_stay_valid_after_one_of_them() {
    let ignoring = |name: &str| {
        let tags = [(name.into(), "set".into())].into();
        Operation::TagKey(proto::TagKey { key: key_ref(1), tags, ignores_tags: true })
    };
    let mut replica = node_with_key_and_users();
    let before = replica.view.applied_index();
    assert_eq!(replica.run(ignoring("a")), done());
    replica.reload();
    assert_eq!(replica.run_authorised_at(before, ignoring("b")), done());
    assert_eq!(replica.run_authorised_at(before, tag(1, &[("c", "set")])), stale());
    assert_eq!(replica.run_authorised_at(before, disable(1)), stale());
    assert_eq!(replica.run(put_key_policy(&policy_allowing(&[ROOT]), true)), done());
    assert_eq!(replica.run_authorised_at(before, ignoring("d")), stale());
    assert!(replica.view.key(&key_id(1)).unwrap().tags.to_map().keys().eq(["a", "b"]));
    assert_eq!(keystead_state_machine::required_version(&ignoring("e")), 10);
}

#[test]
fn deleting_a_key_deletes_its_grants() {
    let mut replica = node_with_key_and_users();
    let without = replica.rows().len();
    for id in 1..=3 {
        assert_eq!(replica.run(create_grant(grant_record(id, "", ROOT))), grant_created(id));
    }
    assert_eq!(replica.rows().len(), without + 3);
    replica.run(schedule_deletion(1, 7));
    replica.advance_clock(8 * DAY);
    assert_eq!(replica.run(delete_due_keys(&[1])), done());
    assert_eq!(replica.view.grants_retirable_by(ROOT, None).count(), 0);
    // The key's row and its policy's row are also deleted; one for lost material is added.
    assert_eq!(replica.rows().len(), without - 2 + 1);
}

#[test]
fn lockout_check_ignores_unknown_claims_at_released_versions() {
    let policy = format!(
        r#"{{"Statement": {{"Effect": "Allow", "Principal": {{"AWS": "{ALICE}"}}, "Action": "*",
        "Resource": "*", "Condition": {{"Null": {{"idp:groups": "true"}}}}}}}}"#
    );
    let known_claims = Some(proto::KnownClaims { issuer: "idp".into(), names: Vec::new() });
    let lockout_check = Some(proto::LockoutCheck { known_claims, ..Default::default() });
    let put = proto::PutKeyPolicy { key: key_ref(1), policy, lockout_check };
    let mut replica = node_with_key_and_users();
    for (version, expected) in [(11, done()), (12, rejected(Reason::PolicyLockout))] {
        let raise = Operation::RaiseVersion(proto::RaiseVersion { version });
        assert_eq!(replica.apply_command(&Command { version, ..command(0, raise) }), done());
        assert_eq!(run_as_alice(&mut replica, Operation::PutKeyPolicy(put.clone())), expected);
    }
}
