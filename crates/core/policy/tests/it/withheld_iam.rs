//! A policy that withholds IAM manages no identity of others, for each of the three evaluators.

use fastrand::Rng;
use keystead_policy::symbolic::{
    Domain, Failure, Formula, Space, Unknowns, Values, allowed_requests, find_request,
};
use keystead_policy::{Context, decide};
use serde_json::{Value, json};

use crate::support::json_cases::parse_case;
use crate::support::{Answer, Case, CompiledCase, naive};

const REVOKE: &str = "keystead:RevokeCredentials";
const USERS: &str = "arn:aws:iam::111122223333:user/*";
const ROLES: &str = "arn:aws:iam::*:role/*";

fn statement(effect: &str, element: &str, actions: &[&str]) -> Value {
    json!({ "Effect": effect, element: actions, "Resource": "*" })
}

fn allow(action: &str) -> Value {
    statement("Allow", "Action", &[action])
}

fn allow_except(action: &str) -> Value {
    statement("Allow", "NotAction", &[action])
}

fn deny(action: &str) -> Value {
    statement("Deny", "Action", &[action])
}

fn with(mut statement: Value, element: &str, value: Value) -> Value {
    if element == "NotResource" {
        statement.as_object_mut().unwrap().remove("Resource");
    }
    statement[element] = value;
    statement
}

fn for_agent(statement: Value, agent: &str) -> Value {
    with(statement, "Condition", json!({ "StringEquals": { "aws:UserAgent": agent } }))
}

/// Each identity statement and each session statement is in a policy of its own.
fn case(action: &str, identity: &[Value], boundary: &[Value], session: &[Value]) -> Case {
    let document = |statements: Value| json!({ "Version": "2012-10-17", "Statement": statements });
    let separate = |statements: &[Value]| Vec::from_iter(statements.iter().cloned().map(document));
    let mut file = json!({ "identity": separate(identity), "session": separate(session) });
    if !boundary.is_empty() {
        file["boundary"] = document(json!(boundary));
    }
    let decision = json!({
        "who": "111122223333:role/app/one", "action": action, "resource": "*",
        "context": { "aws:UserAgent": "a" },
    });
    parse_case(&file, &decision)
}

/// Whether the formula in which the user agent is open holds for the agent of the case.
fn formula_holds(case: &Case) -> bool {
    let domain = |key: &str| -> Option<Domain> {
        (key == "aws:useragent").then(|| Values::one_of(["a"]).required())
    };
    let unknowns = Unknowns {
        is_open: &|key| domain(key).is_some(),
        unknown_in: &|_| None,
        identity_allows: Formula::ALWAYS,
        session_allows: Formula::ALWAYS,
    };
    let formula = CompiledCase::new(case)
        .with_query(case, |query, policies| allowed_requests(query, policies, &unknowns).requests);
    let space = Space { usual: &Context::new(), domain: &domain };
    let found = find_request(&formula, space, &|_| Some(()));
    assert_ne!(found, Err(Failure::Undecided));
    found.is_ok()
}

fn is_allowed(case: &Case) -> bool {
    let answer = CompiledCase::new(case).answer(case);
    assert_eq!(answer, naive::evaluate(case), "{case:#?}");
    assert_eq!(answer == Answer::Allow, formula_holds(case), "{case:#?}");
    answer == Answer::Allow
}

#[test]
fn these_policies_withhold_the_actions_in_each_place() {
    let own_user = json!("arn:aws:iam::*:user/${aws:username}");
    for statements in [
        vec![allow_except("iam:*")],
        vec![allow_except("IAM:*"), allow("iam:ListRoles"), allow("keystead:List*")],
        vec![allow("*"), deny("iam:*")],
        vec![allow_except("s3:*"), deny("iam:*")],
        vec![allow("*"), for_agent(deny("iam:*"), "a")],
        vec![allow("*"), with(deny("iam:*"), "Resource", json!("arn:aws:iam::*:*"))],
        vec![allow("*"), with(deny("*"), "Resource", json!([USERS, ROLES]))],
        vec![allow("*"), with(deny("iam:*"), "NotResource", own_user)],
    ] {
        let all = [allow("*")];
        for action in [REVOKE, "keystead:ReadmitPerson"] {
            assert!(!is_allowed(&case(action, &statements, &[], &[])), "{statements:?}");
            assert!(
                !is_allowed(&case(action, &[allow(action)], &statements, &[])),
                "{statements:?}"
            );
            assert!(!is_allowed(&case(action, &all, &all, &statements)), "{statements:?}");
        }
        for action in ["keystead:RemoveKmipCertificate", "keystead:ListPrincipals", "kms:CreateKey"]
        {
            assert!(is_allowed(&case(action, &statements, &[], &[])), "{statements:?}");
        }
    }
}

#[test]
fn all_other_allows_stay() {
    let one_role = json!("arn:aws:iam::111122223333:role/admin");
    for statements in [
        vec![allow("*")],
        vec![allow_except("kms:*")],
        vec![allow_except("iam:Delete*")],
        vec![allow_except("iam:?")],
        vec![allow_except("iam:*"), allow(REVOKE)],
        vec![allow_except("iam:*"), allow("*")],
        vec![allow("keystead:*"), deny("iam:*")],
        vec![statement("Allow", "Action", &["*", "keystead:Re*"]), deny("iam:*")],
        vec![allow("*"), deny("iam:CreateUser")],
        vec![allow("*"), for_agent(deny("iam:*"), "b")],
        vec![allow("*"), with(deny("iam:*"), "Resource", one_role)],
        vec![allow("*"), with(deny("iam:*"), "Resource", json!(USERS))],
        vec![allow("*"), statement("Deny", "NotAction", &["kms:*", "keystead:*"])],
    ] {
        let all = [allow("*")];
        assert!(is_allowed(&case(REVOKE, &statements, &all, &all)), "{statements:?}");
        assert!(is_allowed(&case(REVOKE, &all, &statements, &[])), "{statements:?}");
        assert!(is_allowed(&case(REVOKE, &all, &[], &statements)), "{statements:?}");
    }
}

#[test]
fn a_denial_names_the_kind_of_policy_that_withholds_iam() {
    let (all, power) = (&[allow("*")][..], &[allow_except("iam:*")][..]);
    for (case, cause) in [
        (case(REVOKE, power, all, all), "the identity-based policy withholds iam:*"),
        (case(REVOKE, all, power, all), "the permissions boundary withholds iam:*"),
        (case(REVOKE, all, all, power), "the session policy withholds iam:*"),
        (case(REVOKE, &[deny("iam:*")], &[], &[]), "no identity-based policy allows it"),
        (case(REVOKE, &[allow(REVOKE), deny("*")], &[], &[]), "denied by identity-based policy"),
    ] {
        let compiled = CompiledCase::new(&case);
        let verdict = compiled.with_query(&case, |query, all| decide(query, all).to_string());
        assert!(verdict.contains(cause), "{verdict}");
    }
}

#[test]
fn neither_the_case_nor_the_length_of_an_action_matters() {
    let power = [allow_except("iam:*")];
    assert!(!is_allowed(&case(&REVOKE.to_uppercase(), &power, &[], &[])));
    for length in [60, 61, 200] {
        let action = format!("IAM:{}", "A".repeat(length));
        assert!(!is_allowed(&case(&action, &power, &[], &[])));
    }
}

fn random_statement(rng: &mut Rng) -> Value {
    let patterns = ["*", "iam:*", "iam:Get*", "keystead:*", "keystead:List*", REVOKE, "kms:*"];
    let mut one = match rng.u8(..8) {
        0..=2 => allow("*"),
        3 => deny("iam:*"),
        _ => {
            let effect = rng.choice(["Allow", "Allow", "Deny"]).unwrap();
            let element = rng.choice(["Action", "NotAction"]).unwrap();
            let count = rng.usize(1..3);
            statement(effect, element, &rng.choose_multiple(patterns, count))
        }
    };
    if rng.u8(..4) == 0 {
        let element = rng.choice(["Resource", "NotResource"]).unwrap();
        let resources = [USERS, ROLES, "arn:aws:iam::*", "arn:aws:iam::*:user/bob"];
        one = with(one, element, json!(rng.choice(resources)));
    }
    match rng.choice([None, None, Some("a"), Some("b")]).unwrap() {
        Some(agent) => for_agent(one, agent),
        None => one,
    }
}

#[test]
fn the_three_evaluators_agree_on_random_policies() {
    let mut rng = Rng::with_seed(1);
    let (mut allowed, mut withheld) = (0, 0);
    for _ in 0..3000 {
        let [identity, boundary, session] = [1..5, 0..3, 0..3]
            .map(|count| Vec::from_iter((0..rng.usize(count)).map(|_| random_statement(&mut rng))));
        let case = case(REVOKE, &identity, &boundary, &session);
        let compiled = CompiledCase::new(&case);
        let verdict = compiled.with_query(&case, |query, all| decide(query, all).to_string());
        allowed += usize::from(is_allowed(&case));
        withheld += usize::from(verdict.contains("withholds"));
    }
    assert!(allowed > 150 && withheld > 75, "{allowed} allowed, {withheld} withheld");
}
