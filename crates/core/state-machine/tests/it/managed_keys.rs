//! AWS managed keys: one per account and service, and they cannot be changed.

use crate::common::*;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, ImportIntent, Reason};
use keystead_state_machine::{Command, Key, Quotas};
use keystead_types::{KeyManager, KeySpec, KeyState, KeyUsage, Origin, UnixMillis};

const OWNER: u64 = ACCOUNTS[0];
const OTHER_ACCOUNT: u64 = ACCOUNTS[1];

/// Returns a state with the AWS managed key 1, and the customer key 3 with "alias/a".
fn node_with_keys() -> TestNode {
    let mut replica = TestNode::initialised();
    assert_eq!(replica.run(create_managed_key(1, "s3")), key_created(1));
    assert_eq!(replica.run(create_key(3)), key_created(3));
    assert_eq!(replica.run(create_alias(OWNER, "alias/a", 3)), done());
    replica
}

fn key(replica: &TestNode, number: u8) -> Key {
    Key::clone(replica.view.key(&key_id(number)).unwrap())
}

/// Returns the target key of an alias.
fn alias_target(replica: &TestNode, owner: u64, name: &str) -> Option<keystead_types::KeyId> {
    replica.view.alias(account(owner), &alias_name(name)).map(|alias| alias.target)
}

#[test]
fn an_account_has_one_managed_key_per_service() {
    let mut replica = TestNode::initialised();
    assert_eq!(replica.run(create_managed_key(1, "s3")), key_created(1));
    let before = replica.rows();
    assert_eq!(replica.run(create_managed_key(3, "s3")), key_created(1), "the first one stays");
    assert!(replica.rows() == before);

    assert_eq!(replica.run(create_managed_key(3, "ebs")), key_created(3));
    let others = proto::CreateManagedKey { account: OTHER_ACCOUNT, ..managed_key(4, "s3") };
    assert_eq!(replica.run(Operation::CreateManagedKey(others)), key_created(4));
    for _ in 0..2 {
        assert_eq!(alias_target(&replica, OWNER, "alias/aws/s3"), Some(key_id(1)));
        assert_eq!(alias_target(&replica, OWNER, "alias/aws/ebs"), Some(key_id(3)));
        assert_eq!(alias_target(&replica, OTHER_ACCOUNT, "alias/aws/s3"), Some(key_id(4)));
        assert_eq!(alias_target(&replica, OTHER_ACCOUNT, "alias/aws/ebs"), None);
        replica.reload();
    }
}

#[test]
fn managed_keys_have_the_same_properties_as_in_aws() {
    let mut replica = TestNode::initialised();
    replica.advance_clock(5 * DAY);
    replica.run(create_managed_key(1, "s3"));
    let now = UnixMillis(START_MS + 5 * DAY);
    let made = key(&replica, 1);
    assert_eq!((made.account, made.manager), (account(OWNER), KeyManager::Aws));
    assert_eq!((made.spec, made.usage), (KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt));
    assert_eq!((made.origin, made.state), (Origin::AwsKms, KeyState::Enabled));
    assert_eq!((&*made.description, &*made.policy.text), ("protects s3", "{}"));
    assert_eq!((made.created, made.current_material().unwrap().created), (now, now));
    let rotation = made.rotation.as_ref().unwrap();
    assert_eq!((rotation.period_days, rotation.next_at), (365, now.plus(365 * DAY)));
    assert!(made.tags.is_empty() && made.multi_region.is_none() && made.deletion_at.is_none());
}

/// Returns every operation with which an account could change key 1.
fn mutating_operations() -> Vec<Operation> {
    let key = || key_ref(1);
    let origin = Origin::External.code().into();
    vec![
        enable(1),
        disable(1),
        set_description(1, "mine"),
        schedule_deletion(1, 7),
        cancel_deletion(1),
        tag(1, &[("a", "b")]),
        untag(1, &["a"]),
        create_alias(OWNER, "alias/b", 1),
        update_alias(OWNER, "alias/a", 1),
        enable_rotation(1, 90),
        disable_rotation(1),
        rotate(1, 10),
        Operation::PutKeyPolicy(proto::PutKeyPolicy {
            key: key(),
            policy: keystead_policy::default_key_policy(account(OWNER)),
            lockout_check: None,
        }),
        Operation::ImportMaterial(proto::ImportMaterial {
            key: key(),
            material: Some(proto::MaterialRecord { origin, ..material(10) }),
            intent: ImportIntent::New.into(),
            description_given: false,
            token_expires_ms: u64::MAX,
        }),
        Operation::DeleteMaterial(proto::DeleteMaterial { key: key(), material_id: Vec::new() }),
    ]
}

#[test]
fn managed_keys_cannot_be_modified() {
    let mut replica = node_with_keys();
    for operation in mutating_operations() {
        let before = replica.rows();
        let outcome = replica.run(operation.clone());
        assert_eq!(outcome, rejected(Reason::KeyAwsManaged), "{operation:?}");
        assert!(replica.rows() == before, "{operation:?}");
    }
    // Scheduled deletion, expiry and rotation also skip the key, even if a command names it.
    let before = replica.rows();
    replica.run(delete_due_keys(&[1]));
    let keys = key_ref(1).into_iter().collect();
    replica.run(Operation::ExpireMaterials(proto::ExpireMaterials { keys }));
    assert_eq!(replica.run(rotate_due_keys(&[(1, 10)])), keys_rotated(&[]));
    assert!(replica.rows() == before);
}

#[test]
fn aliases_with_the_aws_prefix_are_reserved() {
    let mut replica = node_with_keys();
    let before = replica.rows();
    for name in ["alias/aws/s3", "alias/aws/sqs", "alias/aws/of/mine"] {
        for operation in [
            create_alias(OWNER, name, 3),
            create_alias(OWNER, name, 1),
            update_alias(OWNER, name, 3),
            delete_alias(OWNER, name),
        ] {
            let outcome = replica.run(operation.clone());
            assert_eq!(outcome, rejected(Reason::AliasReserved), "{operation:?}");
        }
    }
    assert!(replica.rows() == before);
    assert_eq!(replica.run(create_alias(OWNER, "alias/aws", 3)), done());
}

#[test]
fn managed_keys_do_not_count_towards_the_key_quota() {
    let quotas = Quotas { keys_per_account: 2, ..Quotas::default() };
    let mut replica = TestNode::initialised();
    let mut send = |operation| {
        let mut command = Command { authorised_at: u64::MAX, ..command(START_MS, operation) };
        quotas.add_to_command(&mut command);
        replica.apply_command(&command)
    };
    assert_eq!(send(create_key(0)), key_created(0));
    assert_eq!(send(create_managed_key(1, "s3")), key_created(1));
    assert_eq!(send(create_key(2)), key_created(2));
    assert_eq!(send(create_key(3)), rejected(Reason::KeyLimit));
    assert_eq!(send(create_managed_key(4, "ebs")), key_created(4), "nor does one stand in its way");
    for _ in 0..2 {
        assert_eq!(replica.view.customer_key_count(account(OWNER)), 2);
        assert_eq!(replica.view.keys_of(account(OWNER), None).count(), 4);
        replica.reload();
    }
}

#[test]
fn managed_keys_rotate_every_year() {
    let mut replica = node_with_keys();
    let due = |replica: &TestNode| replica.view.rotations_due(replica.view.clock()).count();
    for year in 1..=3 {
        replica.advance_clock(365 * DAY - 1);
        assert_eq!(
            (due(&replica), replica.run(rotate_due_keys(&[(1, 99)]))),
            (0, keys_rotated(&[]))
        );
        replica.advance_clock(1);
        assert_eq!(due(&replica), 1);
        assert_eq!(replica.run(rotate_due_keys(&[(1, 10 + year)])), keys_rotated(&[1]));
        let key = key(&replica, 1);
        assert_eq!(key.materials.len(), 1 + usize::from(year));
        assert_eq!(key.current_material().unwrap().id.bytes()[0], 10 + year);
        assert_eq!(key.rotation.unwrap().next_at, replica.view.clock().plus(365 * DAY));
    }
    assert_eq!(replica.run(create_managed_key(4, "s3")), key_created(1));
}

#[test]
fn grants_on_managed_keys_can_be_created_and_removed() {
    let mut replica = node_with_keys();
    let principal = |name: String| proto::GrantPrincipalRecord { name, unique_id: String::new() };
    let grant = proto::GrantRecord {
        id: vec![9; 32],
        key_id: key_id(1).bytes().to_vec(),
        issuing_account: OWNER,
        grantee: Some(principal(format!("arn:aws:iam::{OWNER}:root"))),
        operations: vec![1],
        ..proto::GrantRecord::default()
    };
    let create = Operation::CreateGrant(proto::CreateGrant { grant: Some(grant) });
    let made = proto::outcome::Result::GrantCreated(proto::GrantCreated { grant_id: vec![9; 32] });
    assert_eq!(replica.run(create), made);
    let remove = proto::RemoveGrant { key: key_ref(1), grant_id: vec![9; 32] };
    assert_eq!(replica.run(Operation::RemoveGrant(remove)), done());
}

#[test]
fn invalid_create_managed_key_commands_are_rejected() {
    let good = || managed_key(4, "s3");
    let named = |service: &str| proto::CreateManagedKey { service: service.into(), ..good() };
    let empty = proto::MaterialRecord { wrapped: Vec::new(), ..material(4) };
    let long = "a".repeat(256);
    let malformed = [
        named(""),
        named("S3"),
        named("a/b"),
        named("a_b"),
        named("s3 "),
        named(&long),
        proto::CreateManagedKey { key: None, ..good() },
        proto::CreateManagedKey { key: key_ref(5), ..good() },
        proto::CreateManagedKey { account: 1_000_000_000_000, ..good() },
        proto::CreateManagedKey { material: None, ..good() },
        proto::CreateManagedKey { material: Some(empty), ..good() },
    ];
    let mut replica = node_with_keys();
    let before = replica.rows();
    for key in malformed {
        let outcome = replica.run(Operation::CreateManagedKey(key.clone()));
        assert_eq!(outcome, rejected(Reason::Malformed), "{key:?}");
    }
    let absent = proto::CreateManagedKey { account: 5, ..good() };
    let outcome = replica.run(Operation::CreateManagedKey(absent));
    assert_eq!(outcome, rejected(Reason::AccountNotFound));
    assert_eq!(replica.run(create_managed_key(3, "ebs")), rejected(Reason::KeyExists));
    assert!(replica.rows() == before);
}
