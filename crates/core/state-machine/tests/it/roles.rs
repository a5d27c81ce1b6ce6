//! Tests for roles: trust policies, sessions, revocation and deletion.

use crate::common::iam::*;
use crate::common::*;
use keystead_policy::{Caller, Context, Policies, Query, RulesVersion, decide};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Command, NamedPolicy, View};
use keystead_types::RoleName;

const APP_ROLE_ARN: &str = "arn:aws:iam::111122223333:role/app";
/// The issue time of the test sessions, which is before every revocation.
const ISSUED_MS: u64 = START_MS - 1;
const APP_SESSION: Author = Author::Session(OWNER, 0, ISSUED_MS);
const DEPLOY_SESSION: Author = Author::Session(OWNER, 1, ISSUED_MS);

/// Returns a state with the roles "app" (attached policy "read", inline policy "in", boundary
/// "all") and "deploy" (attached policy "look").
fn node_with_two_roles() -> TestNode {
    let mut replica = TestNode::initialised();
    let operations = [
        create_user(0, "alice"),
        create_access_key("alice", "AKIA0"),
        create_policy(0, "read", "{}"),
        create_policy(1, "all", "{}"),
        create_policy(2, "look", "{}"),
        create_role(0, "app"),
        create_role(1, "deploy"),
        attach(role("app"), "read"),
        attach(role("deploy"), "look"),
        put_inline(role("app"), "in", "{}"),
        put_role_boundary("app", "all"),
        tag_entity(role("app"), &[("team", "a")]),
        create_key(1),
    ];
    for operation in operations {
        let outcome = replica.run(operation.clone());
        assert!(!matches!(outcome, OutcomeResult::Rejected(_)), "{outcome:?} to {operation:?}");
    }
    assert_eq!(replica.run(create_version("read", "[2]", false)), version_created(2));
    replica
}

fn dry_run_write_as(replica: &TestNode, author: &Author, authorised_at: u64) -> OutcomeResult {
    dry_run(&replica.view, &author.command(authorised_at, set_description(1, "x")))
}

/// Returns the outcome of a command, without changing `view`.
fn dry_run(view: &View, command: &Command) -> OutcomeResult {
    TestNode { view: view.clone(), changes: Vec::new() }.apply_command(command)
}

#[test]
fn session_commands_are_stale_after_the_role_changes() {
    for change in [
        detach(role("app"), "read"),
        delete_inline(role("app"), "in"),
        put_inline(role("app"), "in", "[]"),
        attach(role("app"), "look"),
        set_default_version("read", 2),
        put_role_boundary("app", "look"),
        delete_role_boundary("app"),
        create_version("all", "[]", true),
        untag_entity(role("app"), &["team"]),
        update_role("app", Some("x"), None),
        put_trust_policy("app", &trust_policy_for("111122223333")),
    ] {
        let mut replica = node_with_two_roles();
        let before = replica.view.applied_index();
        assert_eq!(dry_run_write_as(&replica, &APP_SESSION, before), done());
        let outcome = replica.run(change.clone());
        assert!(!matches!(outcome, OutcomeResult::Rejected(_)), "{outcome:?} to {change:?}");
        assert_eq!(dry_run_write_as(&replica, &APP_SESSION, before), stale(), "{change:?}");
        // The session works after a new authorisation, and other roles are never affected.
        assert_eq!(
            dry_run_write_as(&replica, &APP_SESSION, replica.view.applied_index()),
            done(),
            "{change:?}"
        );
        assert_eq!(dry_run_write_as(&replica, &DEPLOY_SESSION, before), done(), "{change:?}");
    }
}

#[test]
fn a_recreated_role_inherits_no_sessions_or_policy_bindings() {
    let mut replica = node_with_two_roles();
    let policy = KEY_POLICY_TEMPLATE.replace("WHO", APP_ROLE_ARN);
    let put = proto::PutKeyPolicy { key: key_ref(1), policy, lockout_check: None };
    assert_eq!(replica.run(Operation::PutKeyPolicy(put)), done());
    assert_eq!(replica.run(put_trust_policy("deploy", &trust_policy_for(APP_ROLE_ARN))), done());
    let before = replica.view.key(&key_id(1)).unwrap().policy.clone();
    assert_eq!(before.principal_ids[APP_ROLE_ARN], role_id(0));
    for change in [
        detach(role("app"), "read"),
        delete_inline(role("app"), "in"),
        delete_entity(role("APP")),
        create_role(3, "app"),
    ] {
        assert_eq!(replica.run(change.clone()), done(), "{change:?}");
    }
    replica.reload();
    assert_eq!(dry_run_write_as(&replica, &APP_SESSION, replica.view.applied_index()), stale());
    let third = Author::Session(OWNER, 3, ISSUED_MS);
    assert_eq!(dry_run_write_as(&replica, &third, replica.view.applied_index()), done());
    let (old, new) = (session_caller(&role_id(0)), session_caller(&role_id(3)));
    assert!(can_assume_role(&replica.view, "deploy", &old), "by its unique id");
    assert!(!can_assume_role(&replica.view, "deploy", &new));
    let after = &replica.view.key(&key_id(1)).unwrap().policy;
    assert_eq!((after.id, &after.principal_ids[APP_ROLE_ARN]), (before.id, &role_id(0)));
    // The old role's id can no longer be used, and the name refers to the new role.
    assert_eq!(
        replica.run(put_trust_policy("deploy", &trust_policy_for(&role_id(0)))),
        rejected(Reason::PolicyPrincipal)
    );
    assert_eq!(replica.run(put_trust_policy("deploy", &trust_policy_for(APP_ROLE_ARN))), done());
    assert!(can_assume_role(&replica.view, "deploy", &new));
    assert!(!can_assume_role(&replica.view, "deploy", &old));
}

const KEY_POLICY_TEMPLATE: &str = r#"{"Statement":[{"Effect":"Allow","Principal":{"AWS":["111122223333","WHO"]},"Action":"kms:*","Resource":"*"}]}"#;

fn session_caller(id: &str) -> Caller {
    Caller::session(account(OWNER), "app", "s").with_unique_id(id)
}

/// Returns whether a caller without identity policies may assume a role.
fn can_assume_role(view: &View, name: &str, caller: &Caller) -> bool {
    let name: RoleName = name.parse().unwrap();
    let role = view.role_named(account(OWNER), &name).unwrap();
    let query = Query {
        caller,
        action: "sts:AssumeRole",
        resource: &role.arn().to_string(),
        owner: role.account,
        context: &Context::new(),
        encryption_context: &[],
        rules: RulesVersion::Current,
    };
    let trust = Some(&role.trust_policy.document);
    decide(&query, &Policies { resource: trust, ..Policies::default() }).is_allow()
}

#[test]
fn malformed_trust_policies_and_unknown_principals_are_rejected() {
    let mut replica = node_with_two_roles();
    for nobody in ["999999999999", "arn:aws:iam::111122223333:role/absent", "AROA00000000000000009"]
    {
        let outcome = replica.run(put_trust_policy("app", &trust_policy_for(nobody)));
        assert_eq!(outcome, rejected(Reason::PolicyPrincipal), "{nobody}");
    }
    let identity = r#"{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Resource":"*"}}"#;
    let key = KEY_POLICY_TEMPLATE.replace("WHO", "111122223333");
    for text in ["", "{}", identity, &key] {
        let outcome = replica.run(put_trust_policy("app", text));
        assert_eq!(outcome, rejected(Reason::PolicyMalformed), "{text}");
    }
    // The same text is stored as a separate policy when it is used as a key policy.
    let text = trust_policy_for("*");
    let put = proto::PutKeyPolicy { key: key_ref(1), policy: text.clone(), lockout_check: None };
    assert_eq!(replica.run(Operation::PutKeyPolicy(put)), done());
    replica.reload();
    let key = replica.view.key(&key_id(1)).unwrap().policy.clone();
    let role = replica.view.role_named(account(OWNER), &"app".parse().unwrap()).unwrap();
    assert_eq!((&key.text, &role.trust_policy.text), (&text, &text));
    assert_ne!(key.id, role.trust_policy.id);
    assert!(can_assume_role(&replica.view, "app", &Caller::user(account(OWNER), "alice")));
}

#[test]
fn revocation_affects_only_sessions_issued_before_it() {
    let mut replica = node_with_two_roles();
    replica.advance_clock(1000);
    assert_eq!(replica.run(revoke_sessions("", "APP")), done());
    let (now, clock) = (replica.view.applied_index(), replica.view.clock().0);
    for (issued, expected) in [(ISSUED_MS, stale()), (clock, stale()), (clock + 1, done())] {
        assert_eq!(
            dry_run_write_as(&replica, &Author::Session(OWNER, 0, issued), now),
            expected,
            "{issued}"
        );
    }
    assert_eq!(dry_run_write_as(&replica, &DEPLOY_SESSION, now), done());

    let in_session = |author: Author, issued| {
        let command = author.command(now + 2, set_description(1, "x"));
        Command { session_issued_ms: issued, ..command }
    };
    let alice = || Author::User(OWNER, 0, Some("AKIA0"));
    let root = || Author::AccountRoot(OWNER, ACCESS_KEYS[0]);
    assert_eq!(dry_run(&replica.view, &in_session(alice(), ISSUED_MS)), done());
    assert_eq!(replica.run(revoke_sessions("alice", "")), done());
    assert_eq!(dry_run(&replica.view, &in_session(alice(), ISSUED_MS)), stale());
    assert_eq!(dry_run(&replica.view, &in_session(root(), ISSUED_MS)), done());
    assert_eq!(replica.run(revoke_sessions("", "")), done());
    replica.reload();
    assert_eq!(dry_run(&replica.view, &in_session(root(), ISSUED_MS)), stale());
    for author in [alice(), root()] {
        let later = in_session(author.clone(), clock + 1);
        assert_eq!(dry_run(&replica.view, &later), done(), "{author:?}");
        // A request that is signed directly with the access key has no session to revoke.
        assert_eq!(dry_run(&replica.view, &in_session(author.clone(), 0)), done(), "{author:?}");
    }
    assert_eq!(replica.run(revoke_sessions("alice", "app")), rejected(Reason::Malformed));
    assert_eq!(replica.run(revoke_sessions("", "absent")), rejected(Reason::RoleNotFound));
    assert_eq!(replica.run(revoke_sessions("absent", "")), rejected(Reason::UserNotFound));
}

#[test]
fn account_suspension_or_access_key_deactivation_ends_a_session() {
    let mut replica = node_with_two_roles();
    let now = replica.view.applied_index() + 2;
    let with_key = Command {
        access_key_id: "AKIA0".into(),
        ..APP_SESSION.command(now, set_description(1, "x"))
    };
    assert_eq!(dry_run(&replica.view, &with_key), done());
    assert_eq!(replica.run(update_access_key("alice", "AKIA0", false)), done());
    assert_eq!(dry_run(&replica.view, &with_key), stale());
    assert_eq!(dry_run_write_as(&replica, &APP_SESSION, now), done());
    assert_eq!(replica.run(set_account_suspended(OWNER, true)), done());
    assert_eq!(dry_run_write_as(&replica, &APP_SESSION, now), stale());
}

/// Builds a `PutKeyPolicy` with the lockout check, for a session with this session policy.
fn put_with_lockout_check(policy: &str, session_policy: &str) -> Operation {
    let (policy, session_policy) = (policy.to_owned(), session_policy.to_owned());
    let lockout_check = Some(proto::LockoutCheck { session_policy, ..Default::default() });
    Operation::PutKeyPolicy(proto::PutKeyPolicy { key: key_ref(1), policy, lockout_check })
}

/// Adds managed session policies to a command.
fn with_session_policies(command: Command, numbers: &[u8]) -> Command {
    let session_policy_ids = numbers.iter().map(|number| policy_id(*number)).collect();
    Command { session_policy_ids, ..command }
}

#[test]
fn session_commands_are_stale_after_a_session_policy_changes() {
    let mut replica = node_with_two_roles();
    for operation in [delete_role_boundary("app"), create_version("all", "[2]", false)] {
        assert!(!matches!(replica.run(operation), OutcomeResult::Rejected(_)));
    }
    let asks = |replica: &TestNode, at: u64, numbers: &[u8]| {
        dry_run(
            &replica.view,
            &with_session_policies(DEPLOY_SESSION.command(at, set_description(1, "x")), numbers),
        )
    };
    for change in [set_default_version("all", 2), create_version("all", "[3]", true)] {
        let before = replica.view.applied_index();
        assert_eq!(asks(&replica, before, &[2, 1]), done());
        replica.run(change.clone());
        assert_eq!(asks(&replica, before, &[2, 1]), stale(), "{change:?}");
        assert_eq!(asks(&replica, before, &[2]), done(), "{change:?}");
        assert_eq!(asks(&replica, replica.view.applied_index(), &[2, 1]), done(), "{change:?}");
    }
    for change in
        [delete_version("all", 1), delete_version("all", 2), delete_entity(managed_policy("all"))]
    {
        assert_eq!(replica.run(change.clone()), done(), "{change:?}");
    }
    let now = replica.view.applied_index();
    assert_eq!(asks(&replica, now, &[1]), stale());
    let odd = DEPLOY_SESSION.command(now, set_description(1, "x"));
    let odd = Command { session_policy_ids: vec!["ANPA".into()], ..odd };
    assert_eq!(dry_run(&replica.view, &odd), rejected(Reason::Malformed));
}

#[test]
fn lockout_check_considers_session_policies() {
    let mut replica = node_with_two_roles();
    let puts = r#"{"Statement":{"Effect":"Allow","Action":"kms:PutKeyPolicy","Resource":"*"}}"#;
    let lists = r#"{"Statement":{"Effect":"Allow","Action":"kms:List*","Resource":"*"}}"#;
    for operation in
        [create_role(2, "bare"), create_policy(3, "puts", puts), create_policy(4, "lists", lists)]
    {
        assert_eq!(replica.run(operation), done());
    }
    let to =
        |who: &str| KEY_POLICY_TEMPLATE.replace(r#""111122223333","WHO""#, &format!("{who:?}"));
    let bare = "arn:aws:iam::111122223333:role/bare";
    let mut by = |policy: &str, inline: &str, managed: &[u8]| {
        let author = Author::Session(OWNER, 2, ISSUED_MS);
        let command =
            author.command(replica.view.applied_index(), put_with_lockout_check(policy, inline));
        replica.apply_command(&with_session_policies(command, managed))
    };
    for (inline, managed) in [("", &[][..]), (puts, &[]), ("", &[3]), (lists, &[3, 4])] {
        assert_eq!(by(&to(bare), inline, managed), done(), "{inline} {managed:?}");
    }
    let lockout = rejected(Reason::PolicyLockout);
    for (inline, managed) in [(lists, &[][..]), ("", &[4]), (lists, &[4]), ("no policy", &[3])] {
        assert_eq!(by(&to(bare), inline, managed), lockout, "{inline} {managed:?}");
    }
    // Session policies do not restrict a session that the key policy names directly.
    let session = "arn:aws:sts::111122223333:assumed-role/bare/session";
    assert_eq!(by(&to(session), lists, &[4]), done());
}

#[test]
fn lockout_check_evaluates_a_session_as_its_role() {
    let mut replica = node_with_two_roles();
    let lists = r#"{"Statement":{"Effect":"Allow","Action":"kms:List*","Resource":"*"}}"#;
    for operation in [
        create_role(2, "bare"),
        create_role(3, "bound"),
        create_policy(3, "lists", lists),
        put_role_boundary("bound", "lists"),
    ] {
        assert_eq!(replica.run(operation), done());
    }
    let arn = |name: &str| format!("arn:aws:iam::111122223333:role/{name}");
    let names =
        |name| KEY_POLICY_TEMPLATE.replace(r#""111122223333","WHO""#, &format!("{:?}", arn(name)));
    let mut by = |number, policy: &str| {
        let author = Author::Session(OWNER, number, ISSUED_MS);
        replica.apply_command(
            &author.command(replica.view.applied_index(), put_with_lockout_check(policy, "")),
        )
    };
    assert_eq!(by(2, &names("bound")), rejected(Reason::PolicyLockout), "it names another");
    assert_eq!(by(2, &names("bare")), done());
    // The role's permissions boundary limits what a key policy gives the role.
    assert_eq!(by(3, &names("bound")), rejected(Reason::PolicyLockout));
}

#[test]
fn a_role_can_be_deleted_only_without_policies() {
    let mut replica = node_with_two_roles();
    assert_eq!(replica.run(delete_entity(role("app"))), rejected(Reason::HasInlinePolicies));
    assert_eq!(replica.run(delete_inline(role("app"), "in")), done());
    assert_eq!(replica.run(delete_entity(role("app"))), rejected(Reason::HasAttachedPolicies));
    assert_eq!(replica.run(detach(role("app"), "read")), done());
    assert_eq!(
        replica.run(delete_entity(managed_policy("all"))),
        rejected(Reason::ManagedPolicyInUse)
    );
    assert_eq!(replica.run(delete_entity(role("app"))), done());
    assert_eq!(replica.run(delete_entity(managed_policy("all"))), done());
    assert_eq!(replica.run(create_role(0, "app")), done());
    assert_eq!(replica.run(create_role(0, "other")), rejected(Reason::UniqueIdExists));
    assert_eq!(replica.run(create_role(5, "APP")), rejected(Reason::RoleExists));
    let renamed = replica.run(update_entity(role("app"), Some("other"), None));
    assert_eq!(renamed, rejected(Reason::Malformed), "a role keeps its name");
}

#[test]
fn role_inline_policy_size_and_session_duration_are_limited() {
    let mut replica = node_with_two_roles();
    let fits = put_inline(role("deploy"), "in", &document_of_size(10_240));
    assert_eq!(replica.run(fits), done());
    let one_more = put_inline(role("deploy"), "more", "[]");
    assert_eq!(replica.run(one_more), rejected(Reason::InlinePoliciesTooLong));
    for seconds in [0, 3599, 43_201, u32::MAX] {
        let update = update_role("app", None, Some(seconds));
        assert_eq!(replica.run(update), rejected(Reason::Malformed), "{seconds}");
        let create = proto::CreateRole { max_session_seconds: seconds, ..new_role(7, "new") };
        assert_eq!(replica.run(Operation::CreateRole(create)), rejected(Reason::Malformed));
    }
    assert_eq!(replica.run(update_role("app", Some("d"), Some(43_200))), done());
    replica.reload();
    let app = replica.view.role_named(account(OWNER), &"app".parse().unwrap()).unwrap();
    assert_eq!((&*app.description, app.max_session_seconds), ("d", 43_200));
    let named: Vec<NamedPolicy> = replica.view.role_policies(app);
    let arn = "arn:aws:iam::111122223333:policy/read";
    assert!(named.iter().map(|policy| &*policy.name).eq(["role/app/in", arn]));
}
