//! A test of a key whose values are unknown holds in a Deny, and fails in an Allow.

use keystead_policy::{Context, Policies, Query, RulesVersion, UnknownKeys, Verdict, decide};

use super::{KEY, alice, parse_key_policy, policy_with_statement};

/// Returns the effects with which a statement that has these elements applies.
fn applying_effects(elements: &str) -> Vec<&'static str> {
    let mut context = Context::new();
    context.add("idp:sub", "alice");
    context.add_unknown(UnknownKeys::One("idp:groups".into()));
    let query = Query {
        caller: &alice(),
        action: "kms:Encrypt",
        resource: KEY,
        owner: "111122223333".parse().unwrap(),
        context: &context,
        encryption_context: &[],
        rules: RulesVersion::Current,
    };
    let applies = |effect: &&str| {
        let statement =
            format!(r#""Effect": "{effect}", "Principal": "*", "Action": "*", {elements}"#);
        let policy = parse_key_policy(&policy_with_statement(&statement));
        let policies = Policies { resource: Some(&policy), ..Policies::default() };
        !matches!(decide(&query, &policies), Verdict::ImplicitDeny(_))
    };
    ["Allow", "Deny"].into_iter().filter(applies).collect()
}

fn condition(operator: &str, key: &str, value: &str) -> String {
    format!(r#""Resource": "*", "Condition": {{"{operator}": {{"{key}": "{value}"}}}}"#)
}

#[test]
fn every_operator_counts_against_the_caller() {
    let order = "Equals NotEquals LessThan LessThanEquals GreaterThan GreaterThanEquals";
    for (family, names, value) in [
        ("String", "Equals NotEquals EqualsIgnoreCase NotEqualsIgnoreCase Like NotLike", "x"),
        ("Numeric", order, "1"),
        ("Date", order, "2020-01-01T00:00:00Z"),
        ("Arn", "Equals NotEquals Like NotLike", KEY),
        ("", "IpAddress NotIpAddress", "10.0.0.0/8"),
        ("", "Bool BinaryEquals", "true"),
    ] {
        for name in names.split(' ') {
            for quantifier in ["", "ForAllValues:", "ForAnyValue:"] {
                for suffix in ["", "IfExists"] {
                    let operator = format!("{quantifier}{family}{name}{suffix}");
                    let elements = condition(&operator, "idp:Groups", value);
                    assert_eq!(applying_effects(&elements), ["Deny"], "{operator}");
                }
            }
        }
    }
    for value in ["true", "false"] {
        assert_eq!(applying_effects(&condition("Null", "idp:groups", value)), ["Deny"]);
    }
}

#[test]
fn a_variable_counts_against_the_caller_despite_its_default() {
    for elements in [
        &condition("StringEquals", "idp:sub", "${idp:groups, 'alice'}"),
        &condition("StringNotEquals", "idp:sub", "${idp:groups}"),
        &condition("ArnLike", "idp:sub", "arn:aws:iam::*:${idp:groups}"),
        r#""Resource": "arn:aws:kms:*:*:${idp:groups, 'key'}/*""#,
        r#""Resource": "arn:aws:kms:*:*:key/${idp:groups}""#,
        r#""NotResource": "arn:aws:kms:*:*:key/${idp:groups}""#,
    ] {
        assert_eq!(applying_effects(elements), ["Deny"], "{elements}");
    }
}

#[test]
fn what_is_known_still_decides() {
    let for_bob = r#""Resource": "*",
        "Condition": {"StringEquals": {"idp:groups": "x", "idp:sub": "bob"}}"#;
    assert!(applying_effects(for_bob).is_empty());
    assert_eq!(applying_effects(&condition("Null", "idp:email", "true")), ["Allow", "Deny"]);
    let resources = format!(r#"["{KEY}", "arn:aws:kms:*:*:key/${{idp:groups}}"]"#);
    assert_eq!(applying_effects(&format!(r#""Resource": {resources}"#)), ["Allow", "Deny"]);
    assert!(applying_effects(&format!(r#""NotResource": {resources}"#)).is_empty());
}

#[test]
fn unknown_claims_belong_to_one_issuer() {
    let mut context = Context::new();
    let issuer = "Sts".parse().unwrap();
    context.add_unknown(UnknownKeys::ClaimsExcept { issuer, known: vec!["sub".into()] });
    for key in ["sts:groups", "sts:cognito:groups", "sts:custom:sub"] {
        assert!(context.is_unknown(key), "{key}");
    }
    for key in ["sts:sub", "sts:8443:sub", "sts:8443/a:sub", "sts/a:groups", "sts:externalid"] {
        assert!(!context.is_unknown(key), "{key}");
    }
}
