//! Checks what `docs/access/console.md#how-to-read-who-may-use-a-key` promises about a change of a key policy.

use keystead_policy::Action;
use keystead_policy::actions::Keys;
use keystead_review_api::AccessChange;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{CLUSTER_VERSION, Command, View, apply};
use keystead_types::{AccountId, KeyId, KeySpec, KeyUsage, Origin};

use crate::analysis::Analysis;
use crate::changes::KeyVersion;
use crate::world::World;

const OWNER: u64 = 111_122_223_333;
const ROOT: &str = "arn:aws:iam::111122223333:root";
const ANN: &str = "arn:aws:iam::111122223333:user/ann";
const BOB: &str = "arn:aws:iam::111122223333:user/bob";
const PARTNER: &str = "arn:aws:iam::444455556666:root";
const IN_A_FETCH: &str = r#"{"StringEquals": {"keystead:StoredKeyUse": "Fetch"}}"#;
const IN_PRODUCTION: &str = r#"{"StringEquals": {"kms:EncryptionContext:env": "prod"}}"#;

fn key_id() -> KeyId {
    KeyId::new([1; 16], false)
}

fn run(view: &mut View, operation: Operation) {
    let command = Command {
        version: CLUSTER_VERSION,
        principal: "system".into(),
        authorised_at: view.applied_index(),
        time_ms: 1_700_000_000_000,
        tenure: 1,
        operation: Some(operation),
        ..Command::default()
    };
    let result = apply(view, command.authorised_at + 1, &command).unwrap().outcome.result;
    assert!(
        !matches!(result, Some(outcome::Result::Rejected(_) | outcome::Result::Stale(_))),
        "{result:?}"
    );
}

/// Returns a state with two accounts, and two users without identity policies. The policy of its key
/// allows everything to the owner's account, and then has these statements.
fn state_with(statements: &[String]) -> View {
    let mut view = View::empty();
    let initialise = proto::Initialise {
        cluster_id: vec![7; 16],
        region: "eu-central-1".into(),
        sealed_roots: Vec::new(),
        domain_key: Some(proto::DomainKeyRecord::default()),
    };
    run(&mut view, Operation::Initialise(initialise));
    for account in [OWNER, 444_455_556_666] {
        let access_key_id = format!("AK{account}");
        let create = proto::CreateAccount { account, access_key_id, ..Default::default() };
        run(&mut view, Operation::CreateAccount(create));
    }
    for (number, name) in [(1, "ann"), (2, "bob")] {
        let create = proto::CreateUser {
            user_id: format!("AIDA{number:017}"),
            account: OWNER,
            path: "/".into(),
            name: name.into(),
            ..Default::default()
        };
        run(&mut view, Operation::CreateUser(create));
    }
    let mut all = vec![statement("Allow", ROOT, "kms:*", None)];
    all.extend_from_slice(statements);
    let create = proto::CreateKey {
        key: Some(key_id().into()),
        account: OWNER,
        spec: KeySpec::SymmetricDefault.code().into(),
        usage: KeyUsage::EncryptDecrypt.code().into(),
        origin: Origin::AwsKms.code().into(),
        material: Some(proto::MaterialRecord {
            id: vec![1; 32],
            wrapped: vec![1; 80],
            origin: Origin::AwsKms.code().into(),
            state: proto::MaterialState::Current.into(),
            ..Default::default()
        }),
        policy: format!(r#"{{"Version": "2012-10-17", "Statement": [{}]}}"#, all.join(",")),
        policy_given: true,
        ..Default::default()
    };
    run(&mut view, Operation::CreateKey(create));
    let (name, target) = ("alias/transit/orders".into(), Some(key_id().into()));
    run(&mut view, Operation::CreateAlias(proto::CreateAlias { account: OWNER, name, target }));
    view
}

fn statement(effect: &str, principal: &str, action: &str, condition: Option<&str>) -> String {
    let condition = condition.map(|text| format!(r#", "Condition": {text}"#)).unwrap_or_default();
    format!(
        r#"{{"Effect": "{effect}", "Principal": {{"AWS": "{principal}"}},
            "Action": "{action}", "Resource": "*"{condition}}}"#
    )
}

fn allow(principal: &str) -> String {
    statement("Allow", principal, "kms:Decrypt", None)
}

fn allow_if(principal: &str, condition: &str) -> String {
    statement("Allow", principal, "kms:Decrypt", Some(condition))
}

fn analysis_of(view: &View) -> Analysis<'_> {
    Analysis::new(World {
        view,
        region: view.region().unwrap(),
        now: view.clock(),
        only_account: AccountId::from_number(OWNER),
        deadline: None,
    })
}

fn version_in(view: &View) -> KeyVersion<'_> {
    KeyVersion { view, key: view.key(&key_id()).unwrap() }
}

fn changes(before: &[String], after: &[String]) -> Vec<AccessChange> {
    let (before, after) = (state_with(before), state_with(after));
    let (old, new) = (version_in(&before), version_in(&after));
    let analysis = analysis_of(&before);
    let actors = analysis.actors_for(&[old.key.as_ref(), new.key.as_ref()]);
    actors.flat_map(|actor| analysis.changes(&actor, [old, new])).collect()
}

/// Asserts who gains and who loses `kms:Decrypt`, and that no other action is affected.
#[track_caller]
fn assert_effects(found: &[AccessChange], expected: &[(&str, &str)]) {
    let mut effects = Vec::new();
    for change in found {
        assert_eq!(change.actions, ["kms:Decrypt"]);
        for (difference, effect) in [(&change.gain, "gains"), (&change.loss, "loses")] {
            if let Some(difference) = difference {
                assert!(difference.example.is_some(), "{} lacks an example", change.principal);
                effects.push((change.principal.as_str(), effect));
            }
        }
    }
    effects.sort_unstable();
    assert_eq!(effects, expected);
}

#[test]
fn a_right_that_moves_is_a_loss_for_one_user_and_a_gain_for_the_other() {
    assert_effects(&changes(&[allow(ANN)], &[allow(BOB)]), &[(ANN, "loses"), (BOB, "gains")]);
}

#[test]
fn a_redundant_statement_changes_nothing() {
    assert_effects(&changes(&[allow(ANN)], &[allow_if(ANN, IN_PRODUCTION), allow(ANN)]), &[]);
}

#[test]
fn a_new_condition_is_a_loss_and_another_value_is_also_a_gain() {
    let production = [allow_if(ANN, IN_PRODUCTION)];
    let staging = [allow_if(ANN, &IN_PRODUCTION.replace("prod", "staging"))];
    assert_effects(&changes(&[allow(ANN)], &production), &[(ANN, "loses")]);
    assert_effects(&changes(&production, &staging), &[(ANN, "gains"), (ANN, "loses")]);
}

#[test]
fn lifting_a_denial_is_a_gain_only_for_those_who_are_allowed() {
    let deny = |user: &str| statement("Deny", user, "kms:Decrypt", None);
    assert_effects(&changes(&[allow(ANN), deny(ANN), deny(BOB)], &[allow(ANN)]), &[(ANN, "gains")]);
}

#[test]
fn the_example_of_a_gain_meets_the_condition() {
    let gain = changes(&[], &[allow_if(ANN, IN_PRODUCTION)]).remove(0).gain.unwrap();
    assert_eq!(
        gain.example.unwrap().to_string(),
        format!(r#"{ANN} calls kms:Decrypt with kms:EncryptionContext:env="prod""#)
    );
}

#[test]
fn another_account_is_listed_although_its_policies_are_hidden() {
    assert_effects(&changes(&[], &[allow(PARTNER)]), &[(PARTNER, "gains")]);
}

#[test]
fn only_the_strict_check_finds_a_statement_for_a_tag_that_the_key_lacks() {
    let dormant = [allow_if(ANN, r#"{"StringEquals": {"aws:ResourceTag/team": "finance"}}"#)];
    assert_effects(&changes(&[], &dormant), &[]);
    let (before, after) = (state_with(&[]), state_with(&dormant));
    let (old, new) = (version_in(&before).key, version_in(&after).key);
    assert!(analysis_of(&before).may_allow_more_later(old, new));
    assert!(!analysis_of(&after).may_allow_more_later(new, old));
}

#[test]
fn a_wildcard_is_public_unless_it_is_limited_to_accounts_or_networks() {
    for (condition, expected) in [
        (IN_PRODUCTION, 1),
        (IN_A_FETCH, 1),
        (r#"{"StringEquals": {"keystead:StoredKeyUse": "Steal"}}"#, 0),
        (r#"{"StringEquals": {"kms:CallerAccount": "444455556666"}}"#, 0),
        (r#"{"StringNotEquals": {"kms:CallerAccount": "444455556666"}}"#, 1),
        (r#"{"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}"#, 0),
        (r#"{"IpAddress": {"aws:SourceIp": "0.0.0.0/0"}}"#, 1),
    ] {
        let view = state_with(&[allow_if("*", condition)]);
        let public = analysis_of(&view).public_statements(version_in(&view).key);
        assert_eq!(public.len(), expected, "{condition}");
    }
}

#[test]
fn each_declared_action_for_stored_keys_or_macs_is_a_gain() {
    let is_chosen =
        |action: &Action| matches!(action.declaration().keys, Keys::WithStoredKeys | Keys::ForMacs);
    for action in Action::all().filter(is_chosen) {
        let found = changes(&[], &[statement("Allow", ANN, action.name(), None)]);
        assert_eq!(found[0].actions, [action.name()]);
        assert!(found[0].gain.is_some());
    }
}

#[test]
fn dropping_the_denial_of_fetches_is_a_gain() {
    let denial = statement("Deny", ANN, "kms:Decrypt", Some(IN_A_FETCH));
    assert_effects(&changes(&[allow(ANN), denial], &[allow(ANN)]), &[(ANN, "gains")]);
}
