//! What a comparison with another history lists, command by command.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::{Backend, View, proto};
use keystead_types::{GrantOperation, Origin};

use crate::common::iam::{self, OWNER};
use crate::common::*;

const PUBLISHED: &str = "alias/well-known/jwks/first";
const ISSUER: &str = "login.example.com";
const IMPORTED_KEY: u8 = 4;

fn after(view: &View, operations: impl IntoIterator<Item = Operation>) -> View {
    let mut node = TestNode::with_state(view);
    for operation in operations {
        node.advance_clock(MINUTE);
        let result = node.run(operation.clone());
        let is_refused = matches!(result, OutcomeResult::Rejected(_) | OutcomeResult::Stale(_));
        assert!(!is_refused, "{operation:?}: {result:?}");
    }
    node.view
}

fn import(expires_ms: Option<u64>) -> Operation {
    let origin = Origin::External.code().into();
    Operation::ImportMaterial(proto::ImportMaterial {
        key: key_ref(IMPORTED_KEY),
        material: Some(proto::MaterialRecord { origin, expires_ms, ..material(40) }),
        token_expires_ms: u64::MAX,
        ..Default::default()
    })
}

fn create_grant() -> Operation {
    let name = format!("arn:aws:iam::{OWNER}:root");
    let grant = proto::GrantRecord {
        id: vec![7; 32],
        key_id: key_id(1).bytes().to_vec(),
        issuing_account: OWNER,
        grantee: Some(proto::GrantPrincipalRecord { name, unique_id: String::new() }),
        operations: vec![GrantOperation::Decrypt.code().into()],
        ..Default::default()
    };
    Operation::CreateGrant(proto::CreateGrant { grant: Some(grant) })
}

fn deny_all() -> Operation {
    let policy = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}"#;
    Operation::PutKeyPolicy(proto::PutKeyPolicy {
        key: key_ref(1),
        policy: policy.into(),
        lockout_check: None,
    })
}

fn seal(id: &str) -> Vec<proto::SealedRootRecord> {
    vec![proto::SealedRootRecord { seal_id: id.into(), blob: vec![2; 48], ..Default::default() }]
}

fn remove_seal(id: &str) -> Operation {
    Operation::ChangeSeals(proto::ChangeSeals { add: Vec::new(), remove: vec![id.into()] })
}

fn store_settings(secret: u8) -> Option<proto::KeyStoreSettings> {
    let backend = Some(Backend::Proxy(proto::ProxyBackend::default()));
    Some(proto::KeyStoreSettings { name: "store".into(), sealed_secret: vec![secret], backend })
}

fn set_connection(view: &View, connection: proto::Connection) -> Operation {
    let revision = view.key_stores().get("cks-1").unwrap().revision;
    Operation::SetConnection(proto::SetConnection {
        id: "cks-1".into(),
        revision,
        connection: connection.into(),
        ..Default::default()
    })
}

fn populated() -> View {
    let mut node = TestNode::initialised();
    node.raise_version();
    let origin = Origin::External.code().into();
    let peer = proto::RegionPeerRecord {
        region: "us-east-1".into(),
        cluster_id: vec![8; 16],
        ..Default::default()
    };
    let operations = [
        create_key(1),
        create_key(3),
        Operation::CreateKey(proto::CreateKey {
            origin,
            material: None,
            ..symmetric_key(IMPORTED_KEY)
        }),
        import(None),
        create_alias(OWNER, PUBLISHED, 1),
        create_alias(OWNER, "alias/plain", 1),
        create_account(7, "ACCESS7"),
        iam::create_user(1, "alice"),
        iam::create_access_key("alice", "AKIA0"),
        iam::create_role(1, "app"),
        iam::create_group(1, "devs"),
        iam::create_policy(1, "read", "{}"),
        iam::create_provider(1, ISSUER),
        iam::add_client_id(ISSUER, "second"),
        create_ca(1),
        create_grant(),
        Operation::ChangeSeals(proto::ChangeSeals { add: seal("second"), remove: Vec::new() }),
        Operation::CreateKeyStore(proto::CreateKeyStore {
            id: "cks-1".into(),
            account: OWNER,
            settings: store_settings(1),
        }),
        Operation::AddRegionPeer(proto::AddRegionPeer { peer: Some(peer), stream: vec![1; 16] }),
    ];
    after(&node.view, operations)
}

fn revocations(ours: &View, theirs: &View) -> Vec<String> {
    ours.revocations_in(theirs).iter().map(|one| format!("{}: {}", one.kind, one.there)).collect()
}

fn changed_kinds(ours: &View, theirs: &View) -> Vec<&'static str> {
    let mut kinds = Vec::from_iter(ours.other_changes_in(theirs).iter().map(|one| one.kind));
    kinds.dedup();
    kinds
}

#[test]
fn a_restored_state_lists_each_revocation_since_its_backup() {
    let backup = populated();
    let token = proto::UsedJoinToken { id: vec![1], expires_ms: u64::MAX, node_id: 9 };
    let cases = [
        (deny_all(), "key policy: different"),
        (
            Operation::RemoveGrant(proto::RemoveGrant { key: key_ref(1), grant_id: vec![7; 32] }),
            "grant: missing",
        ),
        (delete_alias(OWNER, PUBLISHED), "published key: missing"),
        (update_alias(OWNER, PUBLISHED, 3), "published key: different"),
        (delete_alias(OWNER, "alias/plain"), "alias: missing"),
        (import(Some(START_MS + DAY)), "key material: expires earlier"),
        (
            Operation::DeleteMaterial(proto::DeleteMaterial {
                key: key_ref(IMPORTED_KEY),
                material_id: Vec::new(),
            }),
            "key material: deleted",
        ),
        (iam::update_role("app", None, Some(7200)), "role: different"),
        (iam::remove_client_id(ISSUER, "second"), "OIDC provider: different"),
        (iam::tag_entity(iam::provider(ISSUER), &[("a", "b")]), "OIDC provider: different"),
        (iam::delete_entity(iam::provider(ISSUER)), "OIDC provider: missing"),
        (
            Operation::RotateAuthority(proto::RotateAuthority {
                certificate: vec![2],
                sealed_key: vec![2],
            }),
            "authority: rotated",
        ),
        (Operation::UseJoinToken(proto::UseJoinToken { token: Some(token) }), "join token: used"),
        (
            Operation::RemoveRegionPeer(proto::RemoveRegionPeer { region: "us-east-1".into() }),
            "region peer: missing",
        ),
        (
            Operation::UpdateKeyStore(proto::UpdateKeyStore {
                id: "cks-1".into(),
                settings: store_settings(2),
            }),
            "key store: different",
        ),
        (
            Operation::DeleteKeyStore(proto::DeleteKeyStore { id: "cks-1".into() }),
            "key store: missing",
        ),
        (remove_seal("file"), "seal: missing"),
    ];
    let restored = restored_later(&backup, Vec::new());
    for (operation, expected) in cases {
        assert_eq!(revocations(&restored, &after(&backup, [operation])), [expected]);
    }
}

fn restored_later(backup: &View, add_seals: Vec<proto::SealedRootRecord>) -> View {
    let mut node = TestNode::with_state(backup);
    let begin = proto::BeginIncarnation { incarnation: 5, add_seals, backup_time_ms: 1 };
    let mut begin = command(backup.clock().0 + 60 * MINUTE, Operation::BeginIncarnation(begin));
    begin.tenure = 2;
    assert_eq!(node.apply_command(&begin), done());
    node.view
}

#[test]
fn the_seal_that_a_restore_adds_is_no_revocation() {
    let backup = populated();
    let restored = restored_later(&backup, seal("new"));
    assert_eq!(restored.revocations_in(&after(&backup, [create_key(6)])), []);
}

#[test]
fn a_disconnected_key_store_is_listed() {
    let created = populated();
    let ours = after(&created, [set_connection(&created, proto::Connection::Connected)]);
    let theirs = after(&ours, [set_connection(&ours, proto::Connection::Disconnecting)]);
    assert_eq!(revocations(&ours, &theirs), ["key store: disconnected"]);
}

#[test]
fn each_way_to_end_sessions_is_listed() {
    let ours = populated();
    for operations in [
        vec![iam::revoke_sessions("", "")],
        vec![iam::revoke_sessions("alice", "")],
        vec![iam::revoke_sessions("", "app")],
        [true, false].map(|suspended| iam::set_account_suspended(7, suspended)).to_vec(),
        [false, true].map(|active| iam::update_access_key("alice", "AKIA0", active)).to_vec(),
    ] {
        let theirs = after(&ours, operations);
        assert_eq!(revocations(&ours, &theirs), ["sessions: revoked"]);
        assert_eq!(theirs.revocations_in(&ours), []);
    }
}

#[test]
fn a_salvaged_key_arrives_unpublished() {
    let mut ours = TestNode::initialised();
    ours.raise_version();
    let theirs = populated();
    let salvage = ours.view.salvage_command(&theirs, theirs.key(&key_id(1)).unwrap());
    assert_eq!(ours.run(Operation::SalvageKey(salvage)), done());
    assert!(ours.view.aliases_of_key(key_id(1)).eq([&alias_name("alias/plain")]));
}

#[test]
fn what_people_made_is_a_change() {
    let empty = TestNode::initialised().view;
    let ours = populated();
    let kinds = "OIDC provider, access key, account, alias, authority, grant, group, key, key store, \
                 policy, published key, region peer, role, seal, user";
    assert_eq!(changed_kinds(&empty, &ours).join(", "), kinds);
    assert_eq!(ours.other_changes_in(&empty), []);
    assert_eq!(ours.revocations_in(&empty), []);
    for (operation, kind) in [
        (set_description(1, "new"), "key"),
        (enable_rotation(1, 90), "key"),
        (rotate(1, 20), "key"),
        (iam::update_role("app", Some("new"), None), "role"),
        (iam::create_version("read", "{ }", false), "policy"),
    ] {
        let theirs = after(&ours, [operation]);
        assert_eq!(changed_kinds(&ours, &theirs), [kind]);
        assert_eq!(ours.revocations_in(&theirs), []);
    }
}

#[test]
fn use_and_a_new_incarnation_are_no_changes() {
    let ours = after(&populated(), [schedule_deletion(3, 7)]);
    let theirs =
        after(&ours, [record_uses(vec![key_use_record(1, START_MS, 1)]), begin_incarnation(5)]);
    assert_eq!(ours.other_changes_in(&theirs), []);
    assert_eq!(theirs.other_changes_in(&ours), []);
    assert!(ours.revocations_in(&theirs).iter().all(|one| one.ends_only_sessions()));
}
