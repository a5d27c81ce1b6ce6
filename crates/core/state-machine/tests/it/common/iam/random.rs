//! Generates random IAM commands and authors over a few entities.

use super::*;

pub fn any_author() -> BoxedStrategy<Author> {
    let key = || proptest::sample::select(&ACCESS_KEY_IDS[..]);
    prop_oneof![
        16 => Just(Author::System),
        1 => (any_account(), key()).prop_map(|(account, key)| Author::AccountRoot(account, key)),
        3 => (any_account(), 0..ENTITY_COUNT, proptest::option::weighted(0.3, key()))
            .prop_map(|(account, number, key)| Author::User(account, number, key)),
        2 => (any_account(), 0..ENTITY_COUNT, 1..80_u64)
            .prop_map(|(account, number, at)| Author::Session(account, number, model::time_at(at))),
    ]
    .boxed()
}

fn any_account() -> impl Strategy<Value = u64> {
    prop_oneof![60 => Just(OWNER), 4 => Just(ACCOUNTS[1]), 1 => Just(3), 1 => Just(1 << 40)]
}

fn any_name_from(of: &'static [&'static str]) -> impl Strategy<Value = String> {
    prop_oneof![
        90 => proptest::sample::select(of).prop_map(String::from),
        1 => Just("a/b".to_owned()),
    ]
}

fn any_path() -> impl Strategy<Value = String> {
    let sound = proptest::sample::select(vec!["/", "/a/", "/a/b/"]).prop_map(String::from);
    prop_oneof![30 => sound, 1 => Just("a".to_owned())]
}

fn any_document() -> BoxedStrategy<String> {
    prop_oneof![
        1 => Just(String::new()),
        30 => proptest::sample::select(vec!["{}", "{ }", "[1]"]).prop_map(String::from),
        15 => proptest::sample::select(vec![1000, 2048, 2049, 5118]).prop_map(document_of_size),
    ]
    .boxed()
}

/// Generates tags whose keys may differ only in case, or whose number is close to the limit.
fn any_tags() -> BoxedStrategy<BTreeMap<String, String>> {
    let many = |count: usize| (0..count).map(|n| (format!("many{n:02}"), "x".into())).collect();
    prop_oneof![
        10 => proptest::collection::btree_map("[tT][0-2]", "[xy]{0,1}", 0..3),
        1 => (48..=51_usize).prop_map(many),
    ]
    .boxed()
}

fn any_entity() -> BoxedStrategy<Option<EntityRef>> {
    let one = |kind, names| {
        (any_account(), any_name_from(names))
            .prop_map(move |(account, name)| entity(kind, account, &name))
    };
    prop_oneof![
        30 => one(EntityKind::User, &USERS),
        20 => one(EntityKind::Group, &GROUPS),
        20 => one(EntityKind::Role, &ROLES),
        12 => one(EntityKind::ManagedPolicy, &POLICIES),
        1 => one(EntityKind::Unspecified, &USERS),
        1 => Just(None),
    ]
    .boxed()
}

/// Returns commands that create a few entities of each kind, to run before the random commands.
pub fn initial_operations() -> Vec<Operation> {
    vec![
        create_user(0, "alice"),
        create_user(1, "bob"),
        create_group(0, "devs"),
        create_group(1, "ops"),
        create_role(0, "app"),
        create_policy(0, "read", "{}"),
        create_policy(1, "write", "[1]"),
        create_policy(2, "all", "{ }"),
        create_access_key("alice", "AKIA0"),
        join_group("alice", "devs"),
        attach(group("devs"), "read"),
        attach(user("alice"), "write"),
        put_boundary("bob", "all"),
        attach(role("app"), "read"),
        put_role_boundary("app", "all"),
    ]
}

pub fn any_operation() -> BoxedStrategy<Operation> {
    prop_oneof![
        3 => any_create_operation(),
        6 => entity_operation(),
        3 => user_operation(),
        3 => role_operation(),
        3 => policy_version_operation(),
        3 => access_key_operation(),
        1 => (any_account(), proptest::bool::weighted(0.3)).prop_map(|(a, s)| set_account_suspended(a, s)),
    ]
    .boxed()
}

fn any_create_operation() -> BoxedStrategy<Operation> {
    let boundary = prop_oneof![3 => Just(String::new()), 1 => any_name_from(&POLICIES)];
    prop_oneof![
        (0..=ENTITY_COUNT, any_account(), any_path(), any_name_from(&USERS), any_tags(), boundary)
            .prop_map(|(number, account, path, name, tags, boundary)| {
                // The out-of-range number selects a malformed id.
                let user_id = if number == ENTITY_COUNT { "AIDA".into() } else { user_id(number) };
                let user = proto::CreateUser { user_id, account, path, name, tags, boundary };
                Operation::CreateUser(user)
            }),
        (
            0..ENTITY_COUNT,
            any_account(),
            any_path(),
            any_name_from(&ROLES),
            any_tags(),
            any_trust_policy()
        )
            .prop_map(|(number, account, path, name, tags, trust_policy)| {
                let role = new_role(number, &name);
                Operation::CreateRole(proto::CreateRole {
                    account,
                    path,
                    tags,
                    trust_policy,
                    boundary: if number == 1 { "all".into() } else { String::new() },
                    max_session_seconds: 3600 * u32::from(number),
                    ..role
                })
            }),
        (0..ENTITY_COUNT, any_account(), any_path(), any_name_from(&GROUPS)).prop_map(
            |(number, account, path, name)| {
                let group_id = group_id(number);
                Operation::CreateGroup(proto::CreateGroup { group_id, account, path, name })
            }
        ),
        (
            0..ENTITY_COUNT,
            any_account(),
            any_path(),
            any_name_from(&POLICIES),
            any_document(),
            any_tags()
        )
            .prop_map(|(number, account, path, name, document, tags)| {
                Operation::CreateManagedPolicy(proto::CreateManagedPolicy {
                    account,
                    path,
                    tags,
                    description: "d".repeat(number.into()),
                    ..new_policy(number, &name, &document)
                })
            }),
    ]
    .boxed()
}

fn entity_operation() -> BoxedStrategy<Operation> {
    let new_name = proptest::option::of(prop_oneof![any_name_from(&USERS), any_name_from(&GROUPS)]);
    let inline = || any_name_from(&["in", "In", "out"]);
    prop_oneof![
        1 => (any_entity(), new_name, proptest::option::of(any_path()))
            .prop_map(|(e, name, path)| update_entity(e, name.as_deref(), path.as_deref())),
        1 => any_entity().prop_map(delete_entity),
        2 => (any_entity(), any_tags())
            .prop_map(|(entity, tags)| Operation::TagEntity(proto::TagEntity { entity, tags })),
        1 => (any_entity(), proptest::collection::vec("[tT][0-2]", 0..3)).prop_map(
            |(entity, tag_keys)| Operation::UntagEntity(proto::UntagEntity { entity, tag_keys })
        ),
        3 => (any_entity(), inline(), any_document()).prop_map(|(e, n, d)| put_inline(e, &n, &d)),
        2 => (any_entity(), inline()).prop_map(|(e, n)| delete_inline(e, &n)),
        4 => (any_entity(), any_name_from(&POLICIES)).prop_map(|(e, p)| attach(e, &p)),
        3 => (any_entity(), any_name_from(&POLICIES)).prop_map(|(e, p)| detach(e, &p)),
    ]
    .boxed()
}

fn user_operation() -> BoxedStrategy<Operation> {
    (
        any_account(),
        any_name_from(&USERS),
        any_name_from(&GROUPS),
        any_name_from(&POLICIES),
        0..7_u8,
    )
        .prop_map(|(account, user, group, policy, which)| match which {
            0 | 1 => Operation::PutPermissionsBoundary(proto::PutPermissionsBoundary {
                account,
                user,
                policy,
            }),
            2 => Operation::DeletePermissionsBoundary(proto::DeletePermissionsBoundary {
                account,
                user,
            }),
            3 | 4 => Operation::AddUserToGroup(proto::AddUserToGroup { account, user, group }),
            _ => {
                Operation::RemoveUserFromGroup(proto::RemoveUserFromGroup { account, user, group })
            }
        })
        .boxed()
}

/// Generates a trust policy whose principal exists, may exist or never exists, or an invalid one.
fn any_trust_policy() -> impl Strategy<Value = String> {
    let named = ["*", "arn:aws:iam::111122223333:user/alice", "111122223333", "999999999999"];
    let trust = proptest::sample::select(named.map(trust_policy_for).to_vec());
    prop_oneof![9 => trust, 1 => Just("{}".to_owned())]
}

fn role_operation() -> BoxedStrategy<Operation> {
    let description = proptest::option::of("[ab]{0,2}");
    let seconds = proptest::option::of(proptest::sample::select(vec![3599, 3600, 43200, 43201]));
    let sessions_of = (prop_oneof![Just(String::new()), any_name_from(&USERS)], any::<bool>());
    (
        any_account(),
        any_name_from(&ROLES),
        any_name_from(&POLICIES),
        any_trust_policy(),
        (description, seconds),
        sessions_of,
        0..7,
    )
        .prop_map(
            |(account, role, policy, trust_policy, update, (user, both), which)| match which {
                0 | 1 => {
                    Operation::PutRoleBoundary(proto::PutRoleBoundary { account, role, policy })
                }
                2 => Operation::DeleteRoleBoundary(proto::DeleteRoleBoundary { account, role }),
                3 => Operation::UpdateAssumeRolePolicy(proto::UpdateAssumeRolePolicy {
                    account,
                    role,
                    trust_policy,
                }),
                4 | 5 => Operation::RevokeSessions(proto::RevokeSessions {
                    chained: false,
                    account,
                    role: if both || user.is_empty() { role } else { String::new() },
                    user,
                }),
                _ => Operation::UpdateRole(proto::UpdateRole {
                    account,
                    role,
                    description: update.0,
                    max_session_seconds: update.1,
                }),
            },
        )
        .boxed()
}

fn policy_version_operation() -> BoxedStrategy<Operation> {
    (any_account(), any_name_from(&POLICIES), any_document(), any::<bool>(), 0..9_u32, 0..5_u8)
        .prop_map(|(account, policy, document, set_as_default, version, which)| match which {
            0..3 => Operation::CreatePolicyVersion(proto::CreatePolicyVersion {
                account,
                policy,
                document,
                set_as_default,
            }),
            3 => Operation::DeletePolicyVersion(proto::DeletePolicyVersion {
                account,
                policy,
                version,
            }),
            _ => Operation::SetDefaultPolicyVersion(proto::SetDefaultPolicyVersion {
                account,
                policy,
                version,
            }),
        })
        .boxed()
}

fn access_key_operation() -> BoxedStrategy<Operation> {
    let user = prop_oneof![1 => Just(String::new()), 3 => any_name_from(&USERS)];
    (any_account(), user, any_name_from(&ACCESS_KEY_IDS), any::<bool>(), 0..6_u8)
        .prop_map(|(account, user, access_key_id, active, which)| match which {
            0..3 => Operation::CreateAccessKey(proto::CreateAccessKey {
                account,
                user,
                access_key_id,
                sealed_secret: vec![6; 60],
            }),
            3 | 4 => Operation::UpdateAccessKey(proto::UpdateAccessKey {
                account,
                user,
                access_key_id,
                active,
            }),
            _ => {
                Operation::DeleteAccessKey(proto::DeleteAccessKey { account, user, access_key_id })
            }
        })
        .boxed()
}
