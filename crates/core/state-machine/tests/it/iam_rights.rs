//! If a principal may have lost a permission, its commands that were authorised earlier are stale.
//! The commands of other principals are not affected.

use crate::common::iam::*;
use crate::common::*;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::{Command, View};

/// Creates alice (access key AKIA0, policy "write", boundary "all", group "devs" with "read") and
/// bob (access key AKIA1, policy "touch", boundary "bound", group "ops" with "look").
fn node_with_iam_fixture() -> TestNode {
    let mut replica = TestNode::initialised();
    let operations = [
        create_user(0, "alice"),
        create_user(1, "bob"),
        create_user(2, "carol"),
        create_group(0, "devs"),
        create_group(1, "ops"),
        create_policy(0, "read", "{}"),
        create_policy(1, "write", "{}"),
        create_policy(2, "all", "{}"),
        create_policy(3, "look", "{}"),
        create_policy(4, "touch", "{}"),
        create_policy(5, "bound", "{}"),
        create_policy(6, "spare", "{}"),
        create_access_key("alice", "AKIA0"),
        create_access_key("bob", "AKIA1"),
        create_access_key("", "AKIA2"),
        join_group("alice", "devs"),
        join_group("bob", "ops"),
        attach(group("devs"), "read"),
        attach(group("ops"), "look"),
        attach(user("alice"), "write"),
        attach(user("bob"), "touch"),
        put_boundary("alice", "all"),
        put_boundary("bob", "bound"),
        put_inline(user("alice"), "in", "{}"),
        put_inline(group("devs"), "in", "{}"),
        tag_entity(user("alice"), &[("team", "a")]),
        create_key(1),
    ];
    for operation in operations {
        let outcome = replica.run(operation.clone());
        assert!(!matches!(outcome, OutcomeResult::Rejected(_)), "{outcome:?} to {operation:?}");
    }
    assert_eq!(replica.run(create_version("read", "[2]", false)), version_created(2));
    assert_eq!(replica.run(create_version("write", "[2]", false)), version_created(2));
    assert_eq!(replica.run(create_version("all", "[2]", false)), version_created(2));
    replica
}

const ALICE: Author = Author::User(OWNER, 0, Some("AKIA0"));
const ALICE_BY_CERTIFICATE: Author = Author::User(OWNER, 0, None);
const BOB: Author = Author::User(OWNER, 1, Some("AKIA1"));
const CAROL: Author = Author::User(OWNER, 2, None);
const ROOT: Author = Author::AccountRoot(OWNER, ACCESS_KEYS[0]);
const ROOT_WITH_SECOND_ACCESS_KEY: Author = Author::AccountRoot(OWNER, "AKIA2");
const OTHER_ACCOUNT_ROOT: Author = Author::AccountRoot(ACCOUNTS[1], ACCESS_KEYS[1]);

/// Returns the outcome of an author's command authorised at a log index, without changing `view`.
fn outcome_for(view: &View, author: &Author, authorised_at: u64) -> OutcomeResult {
    let mut replica = TestNode { view: view.clone(), changes: Vec::new() };
    replica.apply_command(&author.command(authorised_at, set_description(1, "x")))
}

/// Applies a change, and checks that exactly these authors have to be authorised again.
fn check_stale_authors(what: &str, change: Operation, losers: &[&Author]) {
    let mut replica = node_with_iam_fixture();
    let before = replica.view.applied_index();
    let system = Author::System.command(before, change);
    assert!(matches!(
        replica.apply_command(&system),
        OutcomeResult::Done(_)
            | OutcomeResult::PolicyVersionCreated(_)
            | OutcomeResult::AccessKeyCreated(_)
    ));
    let everybody = [
        &ALICE,
        &ALICE_BY_CERTIFICATE,
        &BOB,
        &CAROL,
        &ROOT,
        &ROOT_WITH_SECOND_ACCESS_KEY,
        &OTHER_ACCOUNT_ROOT,
    ];
    for author in everybody {
        let loses = losers.iter().any(|loser| format!("{loser:?}") == format!("{author:?}"));
        let expected = if loses { stale() } else { done() };
        assert_eq!(outcome_for(&replica.view, author, before), expected, "{what}: {author:?}");
        replica.reload();
        assert_eq!(
            outcome_for(&replica.view, author, before),
            expected,
            "{what}, restarted: {author:?}"
        );
    }
}

#[test]
fn no_command_is_stale_if_nothing_changed() {
    check_stale_authors("nothing", tick(), &[]);
}

#[test]
fn permission_changes_make_a_users_commands_stale() {
    let alice = [&ALICE, &ALICE_BY_CERTIFICATE];
    let losses = [
        ("an inline policy went", delete_inline(user("alice"), "in")),
        ("an inline policy was replaced", put_inline(user("alice"), "in", "[3]")),
        ("an inline policy came, which may deny", put_inline(user("ALICE"), "new", "[3]")),
        ("a policy was detached", detach(user("alice"), "write")),
        ("a policy was attached, which may deny", attach(user("alice"), "spare")),
        ("left a group", leave_group("alice", "devs")),
        ("joined a group, which may deny", join_group("alice", "ops")),
        ("the boundary was replaced", put_boundary("alice", "spare")),
        ("the boundary went", delete_boundary("alice")),
        ("was tagged", tag_entity(user("alice"), &[("team", "b")])),
        ("was untagged", untag_entity(user("alice"), &["Team"])),
        ("was renamed", update_entity(user("alice"), Some("alicia"), None)),
        ("was moved", update_entity(user("alice"), None, Some("/left/"))),
        ("its policy has a new version in force", create_version("write", "[3]", true)),
        ("its policy has another version in force", set_default_version("write", 2)),
        ("its policy was tagged", tag_entity(managed_policy("write"), &[("a", "b")])),
        ("its boundary has another version in force", set_default_version("all", 2)),
        ("its boundary has a new version in force", create_version("all", "[3]", true)),
        ("a policy of its group has another version in force", set_default_version("read", 2)),
        ("a policy of its group has a new version", create_version("read", "[3]", true)),
        ("a policy of its group went", delete_inline(group("devs"), "in")),
        ("a policy of its group was replaced", put_inline(group("devs"), "in", "[3]")),
        ("a policy of its group was detached", detach(group("devs"), "read")),
        ("a policy was attached to its group", attach(group("DEVS"), "spare")),
        ("its group was renamed", update_entity(group("devs"), Some("leads"), None)),
    ];
    for (what, change) in losses {
        check_stale_authors(what, change, &alice);
    }
}

#[test]
fn inactive_or_deleted_access_key_makes_only_its_own_commands_stale() {
    check_stale_authors("switched off", update_access_key("alice", "AKIA0", false), &[&ALICE]);
    check_stale_authors("deleted", delete_access_key("alice", "AKIA0"), &[&ALICE]);
    check_stale_authors(
        "root's switched off",
        update_access_key("", "AKIA2", false),
        &[&ROOT_WITH_SECOND_ACCESS_KEY],
    );
    check_stale_authors(
        "root's deleted",
        delete_access_key("", "AKIA2"),
        &[&ROOT_WITH_SECOND_ACCESS_KEY],
    );
}

#[test]
fn commands_of_a_deleted_user_are_stale() {
    check_stale_authors("deleted", delete_entity(user("carol")), &[&CAROL]);
}

#[test]
fn suspension_makes_commands_of_all_principals_in_the_account_stale() {
    let all = [&ALICE, &ALICE_BY_CERTIFICATE, &BOB, &CAROL, &ROOT, &ROOT_WITH_SECOND_ACCESS_KEY];
    check_stale_authors("suspended", set_account_suspended(OWNER, true), &all);
    check_stale_authors(
        "another suspended",
        set_account_suspended(ACCOUNTS[1], true),
        &[&OTHER_ACCOUNT_ROOT],
    );
}

#[test]
fn changes_that_remove_no_permission_make_no_command_stale() {
    for (what, change) in [
        ("a version that is not in force", create_version("write", "[3]", false)),
        ("a version that is not in force goes", delete_version("write", 2)),
        ("the version in force, again", set_default_version("write", 1)),
        ("the same boundary, again", put_boundary("alice", "all")),
        ("no boundary, again", delete_boundary("carol")),
        ("what is attached, again", attach(user("alice"), "write")),
        ("the group, again", join_group("alice", "devs")),
        ("a group that one was not in", leave_group("alice", "ops")),
        ("another access key", create_access_key("alice", "AKIA3")),
        ("an access key that is on, again", update_access_key("alice", "AKIA0", true)),
        ("an account that is not suspended, again", set_account_suspended(OWNER, false)),
        ("a new user", create_user(9, "new")),
        ("another's group", join_group("carol", "devs")),
        ("another's policy", attach(user("carol"), "write")),
    ] {
        // Some of these changes modify Carol, which makes her commands stale.
        let losers: &[&Author] = if what.starts_with("another's") { &[&CAROL] } else { &[] };
        check_stale_authors(what, change, losers);
    }
}

#[test]
fn earlier_commands_stay_stale_after_access_is_restored() {
    let mut replica = node_with_iam_fixture();
    let before = replica.view.applied_index();
    replica.run(update_access_key("alice", "AKIA0", false));
    assert_eq!(outcome_for(&replica.view, &ALICE, replica.view.applied_index()), stale());
    replica.run(update_access_key("alice", "AKIA0", true));
    assert_eq!(outcome_for(&replica.view, &ALICE, before), stale());
    assert_eq!(outcome_for(&replica.view, &ALICE, replica.view.applied_index()), done());

    let before = replica.view.applied_index();
    for suspended in [true, false] {
        replica.apply_command(
            &Author::System.command(before, set_account_suspended(OWNER, suspended)),
        );
        let now = replica.view.applied_index();
        let expected = if suspended { stale() } else { done() };
        assert_eq!(outcome_for(&replica.view, &BOB, now), expected);
        assert_eq!(outcome_for(&replica.view, &ROOT, now), expected);
    }
    assert_eq!(outcome_for(&replica.view, &BOB, before), stale());
    assert_eq!(outcome_for(&replica.view, &ROOT, before), stale());
}

#[test]
fn commands_with_another_principals_access_key_are_stale() {
    let replica = node_with_iam_fixture();
    let now = replica.view.applied_index();
    for (user, key) in [(0, "AKIA1"), (0, ACCESS_KEYS[0]), (0, "AKIA2"), (7, "AKIA0")] {
        assert_eq!(outcome_for(&replica.view, &Author::User(OWNER, user, Some(key)), now), stale());
    }
    for key in ["AKIA0", "AKIA1", "ABSENT"] {
        assert_eq!(outcome_for(&replica.view, &Author::AccountRoot(OWNER, key), now), stale());
    }
    assert_eq!(outcome_for(&replica.view, &Author::User(OWNER, 7, None), now), stale());
}

#[test]
fn recreating_an_access_key_id_leaves_earlier_commands_stale() {
    let mut replica = node_with_iam_fixture();
    let before = replica.view.applied_index();
    replica.run(delete_access_key("alice", "AKIA0"));
    replica.run(create_access_key("alice", "AKIA0"));
    assert_eq!(outcome_for(&replica.view, &ALICE, before), stale());
    assert_eq!(outcome_for(&replica.view, &ALICE, replica.view.applied_index()), done());
}

#[test]
fn an_inactive_access_key_counts_towards_the_limit() {
    let mut replica = node_with_iam_fixture();
    replica.run(update_access_key("alice", "AKIA0", false));
    replica.run(create_access_key("alice", "AKIA3"));
    let limit = rejected(keystead_state_machine::proto::Reason::AccessKeyLimit);
    assert_eq!(replica.run(create_access_key("alice", "AKIA4")), limit);
    let key = replica.view.access_key(&"AKIA0".parse().unwrap()).unwrap();
    assert!(!key.active);
}

/// Returns every operation on the user "alice".
fn operations_on_alice() -> Vec<Operation> {
    vec![
        update_entity(user("alice"), Some("alicia"), None),
        delete_entity(user("alice")),
        tag_entity(user("alice"), &[("a", "b")]),
        untag_entity(user("alice"), &["a"]),
        put_inline(user("alice"), "in", "[4]"),
        delete_inline(user("alice"), "in"),
        attach(user("alice"), "spare"),
        detach(user("alice"), "write"),
        put_boundary("alice", "spare"),
        delete_boundary("alice"),
        join_group("alice", "ops"),
        leave_group("alice", "devs"),
        create_access_key("alice", "AKIA3"),
        update_access_key("alice", "AKIA0", false),
        delete_access_key("alice", "AKIA0"),
    ]
}

/// Every operation on the policy "spare".
fn operations_on_spare_policy() -> Vec<Operation> {
    vec![
        delete_entity(managed_policy("spare")),
        tag_entity(managed_policy("spare"), &[("a", "b")]),
        untag_entity(managed_policy("spare"), &["a"]),
        attach(user("alice"), "spare"),
        detach(user("alice"), "spare"),
        put_boundary("alice", "spare"),
        create_version("spare", "[4]", false),
        delete_version("spare", 1),
        set_default_version("spare", 1),
        Operation::CreateUser(keystead_state_machine::proto::CreateUser {
            boundary: "spare".into(),
            ..new_user(9, "new")
        }),
    ]
}

/// Every operation on the group "devs".
fn operations_on_devs_group() -> Vec<Operation> {
    vec![
        update_entity(group("devs"), None, Some("/a/")),
        delete_entity(group("devs")),
        put_inline(group("devs"), "in", "[4]"),
        delete_inline(group("devs"), "in"),
        attach(group("devs"), "spare"),
        detach(group("devs"), "read"),
        join_group("carol", "devs"),
        leave_group("alice", "devs"),
    ]
}

/// After authorisation, a name may refer to another entity, or the entity may have another path.
#[test]
fn commands_on_an_entity_are_stale_after_it_changes() {
    let cases = [
        (update_entity(user("alice"), None, Some("/a/")), operations_on_alice()),
        (tag_entity(managed_policy("spare"), &[("a", "c")]), operations_on_spare_policy()),
        (update_entity(group("devs"), None, Some("/b/")), operations_on_devs_group()),
    ];
    for (change, touching) in cases {
        for operation in touching {
            let mut replica = node_with_iam_fixture();
            let before = replica.view.applied_index();
            assert_eq!(replica.run(change.clone()), done());
            let rows = replica.rows();
            let late = replica.run_authorised_at(before, operation.clone());
            assert_eq!(late, stale(), "{operation:?}");
            assert_eq!(replica.rows(), rows);
            assert_ne!(replica.run(operation.clone()), stale(), "{operation:?}");
        }
    }
}

#[test]
fn commands_are_stale_after_a_user_is_recreated_with_the_same_name() {
    let mut replica = node_with_iam_fixture();
    let before = replica.view.applied_index();
    assert_eq!(replica.run(delete_entity(user("carol"))), done());
    assert_eq!(replica.run(create_user(9, "carol")), done());
    let late = replica.run_authorised_at(before, attach(user("carol"), "all"));
    assert_eq!(late, stale());
    let ask =
        Author::User(OWNER, 2, None).command(replica.view.applied_index(), set_description(1, "x"));
    assert_eq!(replica.apply_command(&ask), stale(), "the old carol is not the new one");
}

#[test]
fn malformed_user_ids_are_rejected_and_unknown_principals_are_ignored() {
    let mut replica = node_with_iam_fixture();
    let malformed = rejected(keystead_state_machine::proto::Reason::Malformed);
    for user_id in ["alice", "AIDA", &group_id(0)] {
        let ask = Command { user_id: user_id.into(), ..command(0, set_description(1, "x")) };
        assert_eq!(replica.apply_command(&ask), malformed);
    }
    for principal in ["", "arn:", "arn:aws:iam::x:root", "operator:jo", "arn:aws:iam::3:root"] {
        let ask = Author::System.command(replica.view.applied_index(), set_description(1, "x"));
        assert_eq!(replica.apply_command(&Command { principal: principal.into(), ..ask }), done());
    }
}
