//! Compares the IAM state with a naive model that is based only on IAM's rules.

use std::collections::BTreeSet;

use crate::common::iam::model::{
    Model, ModelGroup, ModelPermissions, ModelPolicy, ModelRole, ModelUser, time_at,
};
use crate::common::iam::{
    self, ACCESS_KEY_IDS, Author, ENTITY_COUNT, GROUPS, POLICIES, ROLES, USERS,
};
use crate::common::*;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{
    Command, Group, ManagedPolicy, Permissions, PolicyUse, Role, User, View,
};
use keystead_types::UserName;
use proptest::prelude::*;

fn model_permissions(permissions: &Permissions) -> ModelPermissions {
    let inline = permissions.inline.iter().map(|(n, p)| (n.to_string(), p.text.clone())).collect();
    let attached = permissions.attached.iter().map(ToString::to_string).collect();
    ModelPermissions { inline, attached }
}

fn model_user(user: &User) -> ModelUser {
    ModelUser {
        id: user.id.to_string(),
        account: user.account.number(),
        path: user.path.to_string(),
        name: user.name.to_string(),
        created: user.created.0,
        tags: user.tags.clone(),
        permissions: model_permissions(&user.permissions),
        boundary: user.boundary.map(|id| id.to_string()),
        groups: user.groups.iter().map(ToString::to_string).collect(),
    }
}

fn model_group(group: &Group) -> ModelGroup {
    ModelGroup {
        id: group.id.to_string(),
        account: group.account.number(),
        path: group.path.to_string(),
        name: group.name.to_string(),
        created: group.created.0,
        permissions: model_permissions(&group.permissions),
    }
}

fn model_role(role: &Role) -> ModelRole {
    ModelRole {
        id: role.id.to_string(),
        account: role.account.number(),
        path: role.path.to_string(),
        name: role.name.to_string(),
        description: role.description.to_string(),
        max_session_seconds: role.max_session_seconds,
        trust_policy: (
            role.trust_policy.text.clone(),
            role.trust_policy.principal_ids.values().next().cloned(),
        ),
        created: role.created.0,
        tags: role.tags.clone(),
        permissions: model_permissions(&role.permissions),
        boundary: role.boundary.map(|id| id.to_string()),
    }
}

fn model_policy(policy: &ManagedPolicy) -> ModelPolicy {
    let version = |v: &keystead_state_machine::PolicyVersion| {
        (v.number, (v.policy.text.clone(), v.created.0))
    };
    ModelPolicy {
        id: policy.id.to_string(),
        account: policy.account.number(),
        path: policy.path.to_string(),
        name: policy.name.to_string(),
        description: policy.description.to_string(),
        created: policy.created.0,
        updated: policy.updated.0,
        versions: policy.versions.iter().map(version).collect(),
        default_version: policy.default_version,
        latest_version: policy.highest_version_used,
        tags: policy.tags.clone(),
    }
}

/// Checks every lookup and listing against the model.
fn check_against_model(view: &View, model: &Model) {
    check_entities(view, model);
    for account_number in ACCOUNTS {
        check_lists(view, model, account_number);
        check_access_keys(view, model, account_number, None);
        let there = view.account(account(account_number)).unwrap();
        assert_eq!(there.suspended, model.suspended_accounts.contains(&account_number));
        assert_eq!(there.rights_removed_at, model.rights_removed_at(&account_number.to_string()));
        let valid_after = model.sessions_valid_after.get(&account_number.to_string()).copied();
        assert_eq!(there.sessions_valid_after.0, valid_after.unwrap_or_default());
    }
    for user in model.users.values() {
        check_user(view, model, user);
    }
    assert_eq!(view.policy_count(), model.documents().len());
}

fn check_entities(view: &View, model: &Model) {
    for number in 0..ENTITY_COUNT {
        let user = view.user(&iam::user_id(number).parse().unwrap());
        let known = model.users.get(&iam::user_id(number));
        assert_eq!(user.map(|user| model_user(user)).as_ref(), known);
        if let Some(user) = user {
            assert_eq!(user.rights_removed_at, model.rights_removed_at(&user.id.to_string()));
            let valid_after = model.sessions_valid_after.get(&user.id.to_string()).copied();
            assert_eq!(user.sessions_valid_after.0, valid_after.unwrap_or_default());
        }
        let group = view.group(&iam::group_id(number).parse().unwrap());
        let known = model.groups.get(&iam::group_id(number));
        assert_eq!(group.map(|group| model_group(group)).as_ref(), known);
        if let Some(group) = group {
            assert_eq!(group.rights_removed_at, model.rights_removed_at(&group.id.to_string()));
            let members = view.group_members(&group.id).map(|user| user.id.to_string());
            let expected =
                model.users.values().filter(|u| u.groups.contains(&group.id.to_string()));
            assert!(members.eq(expected.map(|user| user.id.clone())));
        }
        check_role(view, model, number);
        check_policy(view, model, number);
    }
}

fn check_role(view: &View, model: &Model, number: u8) {
    let role = view.role(&iam::role_id(number).parse().unwrap());
    let known = model.roles.get(&iam::role_id(number));
    assert_eq!(role.map(|role| model_role(role)).as_ref(), known);
    let (Some(role), Some(known)) = (role, known) else { return };
    assert_eq!(role.rights_removed_at, model.rights_removed_at(&known.id));
    let valid_after = model.sessions_valid_after.get(&known.id).copied().unwrap_or_default();
    assert_eq!(role.sessions_valid_after.0, valid_after);
    let named =
        |policy: keystead_state_machine::NamedPolicy| (policy.name, policy.policy.text.clone());
    let own = view.principal_policies(&known.id).unwrap();
    let inline = known.permissions.inline.iter();
    let mut expected: Vec<_> =
        inline.map(|(name, text)| (format!("role/{}/{name}", known.name), text.clone())).collect();
    expected.extend(
        known.permissions.attached.iter().map(|id| model.policies[id].arn_and_default_document()),
    );
    assert_eq!(own.identity.into_iter().map(named).collect::<Vec<_>>(), expected);
    let boundary = known.boundary.as_ref().map(|id| model.policies[id].arn_and_default_document());
    assert_eq!(own.boundary.map(named), boundary);
    assert_eq!(view.principal_arn(&known.id), Some(role.arn()));
    assert_eq!(view.unique_id(&role.arn()), Some(known.id.clone()));
}

fn check_policy(view: &View, model: &Model, number: u8) {
    let policy = view.managed_policy(&iam::policy_id(number).parse().unwrap());
    let known = model.policies.get(&iam::policy_id(number));
    assert_eq!(policy.map(|policy| model_policy(policy)).as_ref(), known);
    let Some(policy) = policy else { return };
    assert_eq!(policy.rights_removed_at, model.rights_removed_at(&policy.id.to_string()));
    assert_eq!(view.managed_policy_by_arn(&policy.arn()), Some(policy));
    let elsewhere =
        keystead_types::IamArn { path: "/else/where/".parse().unwrap(), ..policy.arn() };
    assert_eq!(view.managed_policy_by_arn(&elsewhere), None);
    let uses = view.policy_uses(&policy.id).map(|entity| match entity {
        PolicyUse::User(id) => format!("1 {id}"),
        PolicyUse::Group(id) => format!("2 {id}"),
        PolicyUse::UserBoundary(id) => format!("3 {id}"),
        PolicyUse::Role(id) => format!("4 {id}"),
        PolicyUse::RoleBoundary(id) => format!("5 {id}"),
    });
    assert_eq!(uses.collect::<Vec<_>>(), model.policy_uses(&policy.id.to_string()));
}

fn check_lists(view: &View, model: &Model, owner: u64) {
    let of = account(owner);
    let names = |mut names: Vec<String>| {
        names.sort_by_key(|name| name.to_ascii_lowercase());
        names
    };
    let users = names(
        model.users.values().filter(|u| u.account == owner).map(|u| u.name.clone()).collect(),
    );
    let listed: Vec<_> = view.users_of(of, None).map(|user| user.name.to_string()).collect();
    assert_eq!(listed, users);
    for name in USERS {
        let parsed: UserName = name.parse().unwrap();
        let named = view.user_named(of, &parsed).map(|user| user.name.to_string());
        assert_eq!(named.as_ref(), users.iter().find(|user| user.eq_ignore_ascii_case(name)));
        let later = users.iter().filter(|u| u.to_ascii_lowercase() > name.to_ascii_lowercase());
        let listed = view.users_of(of, Some(&parsed)).map(|user| user.name.to_string());
        assert!(listed.eq(later.cloned()), "after {name}");
    }
    let groups = model.groups.values().filter(|g| g.account == owner).map(|g| g.name.clone());
    let groups = names(groups.collect());
    assert!(view.groups_of(of, None).map(|group| group.name.to_string()).eq(groups.clone()));
    for name in GROUPS {
        let named = view.group_named(of, &name.parse().unwrap()).map(|g| g.name.to_string());
        assert_eq!(named.as_ref(), groups.iter().find(|group| group.eq_ignore_ascii_case(name)));
    }
    let roles = model.roles.values().filter(|r| r.account == owner).map(|r| r.name.clone());
    let roles = names(roles.collect());
    assert!(view.roles_of(of, None).map(|role| role.name.to_string()).eq(roles.clone()));
    for name in ROLES {
        let named = view.role_named(of, &name.parse().unwrap()).map(|r| r.name.to_string());
        assert_eq!(named.as_ref(), roles.iter().find(|role| role.eq_ignore_ascii_case(name)));
    }
    let policies = model.policies.values().filter(|p| p.account == owner).map(|p| p.name.clone());
    let policies = names(policies.collect());
    let listed = view.managed_policies_of(of, None).map(|policy| policy.name.to_string());
    assert!(listed.eq(policies.clone()));
    for name in POLICIES {
        let named = view.managed_policy_named(of, &name.parse().unwrap());
        let expected = policies.iter().find(|policy| policy.eq_ignore_ascii_case(name));
        assert_eq!(named.map(|p| p.name.to_string()).as_ref(), expected);
    }
}

fn check_user(view: &View, model: &Model, user: &ModelUser) {
    check_access_keys(view, model, user.account, Some(&user.id));
    let there = view.user(&user.id.parse().unwrap()).unwrap();
    let named =
        |policy: keystead_state_machine::NamedPolicy| (policy.name, policy.policy.text.clone());
    let policies: Vec<_> = view.user_policies(there).into_iter().map(named).collect();
    assert_eq!(policies, model.identity_policies(user));
    let boundary = user.boundary.as_ref().map(|id| model.policies[id].arn_and_default_document());
    assert_eq!(view.user_boundary(there).map(named), boundary);
}

fn check_access_keys(view: &View, model: &Model, owner: u64, user: Option<&str>) {
    let id = user.map(|id| id.parse().unwrap());
    let listed: Vec<_> = view
        .access_keys_of(account(owner), id.as_ref())
        .map(|key| (key.id.to_string(), key.active, key.rights_removed_at))
        .collect();
    let expected = model
        .access_keys
        .iter()
        .filter(|(_, key)| key.account == owner && key.user.as_deref() == user);
    let expected: Vec<_> =
        expected.map(|(id, key)| (id.clone(), key.active, key.deactivated_at_index)).collect();
    assert_eq!(listed, expected);
    for (id, active, _) in listed {
        assert_eq!(view.access_key(&id.parse().unwrap()).unwrap().active, active);
    }
}

/// An operation, its author, and how many log entries ago it was authorised.
type Step = (Operation, Author, u64);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let lag = prop_oneof![8 => Just(0_u64), 1 => 1..6_u64];
    proptest::collection::vec((iam::any_operation(), iam::any_author(), lag), 0..100).prop_map(
        |steps| {
            let beginning =
                iam::initial_operations().into_iter().map(|first| (first, Author::System, 0));
            beginning.chain(steps).collect()
        },
    )
}

proptest! {
    // `scripts/long properties` runs more cases.
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn iam_state_matches_the_reference_model(steps in steps()) {
        let mut replica = TestNode::initialised();
        let mut model = Model::initialised();
        check_against_model(&replica.view, &model);
        for (operation, author, lag) in steps {
            let authorised_at = replica.view.applied_index().saturating_sub(lag);
            let command = author.command(authorised_at, operation.clone());
            let time_ms = time_at(replica.view.applied_index() + 1);
            let outcome = replica.apply_command(&Command { time_ms, ..command });
            let expected = model.apply(authorised_at, &author, &operation);
            assert_eq!(outcome, expected, "{author:?} {operation:?}");
            check_against_model(&replica.view, &model);
        }
        replica.reload();
        check_against_model(&replica.view, &model);
    }
}

#[test]
fn random_commands_reach_every_outcome() {
    use keystead_state_machine::proto::Reason;
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;
    // These limits need more entities than the random commands create. Each has its own test.
    let unreachable = [
        Reason::UserLimit,
        Reason::GroupLimit,
        Reason::ManagedPolicyLimit,
        Reason::AttachmentLimit,
        Reason::GroupsPerUserLimit,
        Reason::RoleLimit,
    ];
    let reasons = (60..63).chain(64..).map_while(|number| Reason::try_from(number).ok());
    let mut missing: BTreeSet<_> = reasons
        .filter(|reason| !unreachable.contains(reason))
        .map(|reason| format!("{:?}", rejected(reason)))
        .chain(["Stale(Stale)".to_owned()])
        .collect();
    assert!(ACCESS_KEY_IDS.len() > 4 && missing.len() > 10);

    let mut runner = TestRunner::deterministic();
    for round in 0..400 {
        let mut replica = TestNode::initialised();
        for (operation, author, lag) in steps().new_tree(&mut runner).unwrap().current() {
            let authorised_at = replica.view.applied_index().saturating_sub(lag);
            let outcome = replica.apply_command(&author.command(authorised_at, operation));
            missing.remove(&format!("{outcome:?}"));
        }
        if missing.is_empty() {
            return println!("{round} rounds");
        }
    }
    panic!("never reached: {missing:?}");
}
