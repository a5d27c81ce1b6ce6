//! Tests of mistakes that policy evaluators commonly make.

use keystead_policy::{Caller, Context, Policies, Query, RulesVersion, Verdict, decide};

use super::{KEY, alice, parse_key_policy, policy_with_statement};

/// Whether the statement with body `rest` allows `kms:Encrypt`. A deny is added to an allow-all.
pub(super) fn allows_encrypt(
    caller: &Caller,
    rest: &str,
    context: &Context,
    resource: &str,
) -> bool {
    let text = if rest.contains("Deny") {
        format!(
            r#"{{"Version": "2012-10-17", "Statement": [{{"Effect": "Allow", "Principal": "*",
            "Action": "kms:*", "Resource": "*"}}, {{{rest}}}]}}"#
        )
    } else {
        policy_with_statement(rest)
    };
    let query = Query {
        caller,
        action: "kms:Encrypt",
        resource,
        owner: "111122223333".parse().unwrap(),
        context,
        encryption_context: &[],
        rules: RulesVersion::Current,
    };
    decide(&query, &Policies { resource: Some(&parse_key_policy(&text)), ..Policies::default() })
        .is_allow()
}

#[test]
fn federated_principals_do_not_match_by_prefix() {
    // A key policy never allows a provider, so test the principal match with a deny.
    let caller = Caller::federated_provider("accounts.google.com.evil.com");
    let deny = r#""Effect": "Deny", "Principal": {"Federated": "accounts.google.com"},
        "Action": "kms:*", "Resource": "*""#;
    let verdict = |caller: &Caller| {
        let context = Context::new();
        let query = Query {
            caller,
            action: "kms:Encrypt",
            resource: KEY,
            owner: "111122223333".parse().unwrap(),
            context: &context,
            encryption_context: &[],
            rules: RulesVersion::Current,
        };
        let key = parse_key_policy(&policy_with_statement(deny));
        matches!(
            decide(&query, &Policies { resource: Some(&key), ..Policies::default() }),
            Verdict::ExplicitDeny(_)
        )
    };
    assert!(!verdict(&caller));
    assert!(verdict(&Caller::federated_provider("accounts.google.com")));
}

#[test]
fn wildcards_in_variable_values_are_literal() {
    let rest = r#""Effect": "Allow", "Principal": "*", "Action": "kms:*",
        "Resource": "arn:aws:kms:us-east-1:111122223333:key/${aws:username}""#;
    let mut context = Context::new();
    context.add("aws:username", "*");
    assert!(!allows_encrypt(&alice(), rest, &context, KEY));
    assert!(allows_encrypt(&alice(), rest, &context, "arn:aws:kms:us-east-1:111122223333:key/*"));
}

#[test]
fn arn_equals_supports_wildcards() {
    let rest = r#""Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*",
        "Condition": {"ArnEquals": {"aws:PrincipalArn": "arn:aws:iam::111122223333:user/*"}}"#;
    let mut context = Context::new();
    context.add("aws:PrincipalArn", alice().principal_arn());
    assert!(!allows_encrypt(&alice(), rest, &context, KEY));
    assert!(allows_encrypt(&alice(), rest, &Context::new(), KEY));
}

#[test]
fn bool_conditions_match_strings_ignoring_case() {
    let rest = r#""Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*",
        "Condition": {"Bool": {"aws:SecureTransport": false}}"#;
    for (given, allowed) in [("false", false), ("False", false), ("true", true)] {
        let mut context = Context::new();
        context.add("aws:securetransport", given);
        assert_eq!(allows_encrypt(&alice(), rest, &context, KEY), allowed, "{given}");
    }
}

#[test]
fn binary_equals_is_case_sensitive() {
    let rest = r#""Effect": "Allow", "Principal": "*", "Action": "*", "Resource": "*",
        "Condition": {"BinaryEquals": {"app:digest": "QUJD"}}"#;
    for (given, allowed) in [("QUJD", true), ("qujd", false)] {
        let mut context = Context::new();
        context.add("app:digest", given);
        assert_eq!(allows_encrypt(&alice(), rest, &context, KEY), allowed, "{given}");
    }
}

#[test]
fn roles_match_their_sessions_and_principal_types_can_be_combined() {
    let account = "111122223333".parse().unwrap();
    let rest = r#""Effect": "Allow", "Action": "kms:*", "Resource": "*", "Principal": {
        "AWS": "arn:aws:iam::111122223333:role/path/app", "Service": "logs.amazonaws.com"}"#;
    let none = Context::new();
    assert!(allows_encrypt(&Caller::session(account, "path/app", "s"), rest, &none, KEY));
    assert!(!allows_encrypt(&Caller::session(account, "app", "s"), rest, &none, KEY));
    assert!(allows_encrypt(&Caller::service("logs.amazonaws.com"), rest, &none, KEY));
    assert!(!allows_encrypt(&Caller::service("s3.amazonaws.com"), rest, &none, KEY));
}

#[test]
fn version_defaults_to_2008_which_has_no_variables() {
    for version in ["", r#""Version": "2008-10-17","#] {
        let text = format!(
            r#"{{{version} "Statement": {{"Effect": "Allow", "Principal": "*", "Action": "kms:*",
            "Resource": "arn:aws:kms:us-east-1:111122223333:key/${{aws:username}}"}}}}"#
        );
        let document = parse_key_policy(&text);
        let mut context = Context::new();
        context.add("aws:username", "alice");
        let caller = alice();
        let ask = |resource| {
            let query = Query {
                caller: &caller,
                action: "kms:Encrypt",
                resource,
                owner: "111122223333".parse().unwrap(),
                context: &context,
                encryption_context: &[],
                rules: RulesVersion::Current,
            };
            decide(&query, &Policies { resource: Some(&document), ..Policies::default() })
                .is_allow()
        };
        assert!(!ask("arn:aws:kms:us-east-1:111122223333:key/alice"));
        assert!(ask("arn:aws:kms:us-east-1:111122223333:key/${aws:username}"));
    }
}
