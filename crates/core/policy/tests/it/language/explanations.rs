//! Tests of `explain`, and of checks built on `decide`, such as the lockout check.

use keystead_policy::{
    Caller, Context, DecidedBy, Document, Effect, ImplicitDenyReason, Kind, Mismatch,
    NamedDocument, Policies, PolicySource, Query, RulesVersion, StatementRef, Verdict,
    can_put_key_policy, decide, explain,
};

use super::{KEY, alice, parse_key_policy, policy_with_statement};

#[test]
fn explanations_name_the_statement_and_the_reasons() {
    let key = parse_key_policy(
        r#"{"Version": "2012-10-17", "Statement": [
        {"Sid": "inert", "Effect": "Allow", "Principal": "*", "Action": "kms:*"},
        {"Sid": "others", "Effect": "Allow", "Principal": {"AWS": "444455556666"},
         "Action": "kms:*", "Resource": "*"},
        {"Sid": "via", "Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*",
         "Condition": {"StringEquals": {"kms:ViaService": "s3.us-east-1.amazonaws.com"}}},
        {"Effect": "Allow", "Principal": {"AWS": "111122223333"}, "Action": "kms:Decrypt",
         "Resource": "*"},
        {"Sid": "all", "Effect": "Allow", "Principal": {"AWS": "111122223333"},
         "Action": "kms:*", "Resource": "*"}]}"#,
    );
    let own = Document::parse(
        Kind::Identity,
        &policy_with_statement(r#""Effect": "Allow", "Action": "kms:*", "Resource": "*""#),
    )
    .unwrap();
    let identity = [NamedDocument { name: "admin", document: &own }];
    let context = Context::new();
    let caller = alice();
    let query = Query {
        caller: &caller,
        action: "kms:Encrypt",
        resource: KEY,
        owner: "111122223333".parse().unwrap(),
        context: &context,
        encryption_context: &[],
        rules: RulesVersion::Current,
    };
    let policies = Policies { resource: Some(&key), identity: &identity, ..Policies::default() };
    let (verdict, steps) = explain(&query, &policies);
    assert_eq!(verdict, decide(&query, &policies));
    let all =
        StatementRef { source: PolicySource::Key, policy_name: "", index: 4, sid: Some("all") };
    let admin =
        StatementRef { source: PolicySource::Identity, policy_name: "admin", index: 0, sid: None };
    let expected = Verdict::Allow {
        by: DecidedBy::Statement(all),
        also_by: Some(DecidedBy::Statement(admin)),
    };
    assert_eq!(verdict, expected);
    let condition = Mismatch::Condition { operator: "StringEquals", key: "kms:ViaService" };
    let misses: Vec<_> = steps.iter().map(|step| step.mismatch).collect();
    let (inert, principal) = (Some(Mismatch::NoActionsOrResources), Some(Mismatch::Principal));
    let expected = [None, inert, principal, Some(condition), Some(Mismatch::Action), None];
    assert_eq!(misses, expected);
    assert!(steps.iter().all(|step| step.effect == Effect::Allow));

    let policies = Policies { identity: &[], ..policies };
    assert_eq!(decide(&query, &policies), Verdict::ImplicitDeny(ImplicitDenyReason::Identity));
    assert!(!can_put_key_policy(&query, &policies));
    assert!(can_put_key_policy(&query, &Policies { identity: &identity, ..policies }));
    let root = Caller::root("111122223333".parse().unwrap());
    assert!(can_put_key_policy(&Query { caller: &root, ..query }, &policies));
}

#[test]
fn lockout_check_uses_the_policy_name_default() {
    let key = parse_key_policy(&policy_with_statement(
        r#""Effect": "Allow", "Principal": "*", "Action": "kms:PutKeyPolicy", "Resource": "*",
        "Condition": {"StringEquals": {"kms:PolicyName": "default"}}"#,
    ));
    let mut context = Context::new();
    context.add("kms:PolicyName", "other");
    let caller = alice();
    let query = Query {
        caller: &caller,
        action: "kms:CreateKey",
        resource: KEY,
        owner: "111122223333".parse().unwrap(),
        context: &context,
        encryption_context: &[],
        rules: RulesVersion::Current,
    };
    assert!(can_put_key_policy(&query, &Policies { resource: Some(&key), ..Policies::default() }));
}

#[test]
fn without_a_key_policy_only_the_owning_account_is_allowed() {
    let own = Document::parse(
        Kind::Identity,
        &policy_with_statement(r#""Effect": "Allow", "Action": "kms:*", "Resource": "*""#),
    )
    .unwrap();
    let identity = [NamedDocument { name: "admin", document: &own }];
    let context = Context::new();
    let ask = |caller: &Caller, identity: &[NamedDocument<'_>], owner: &str| {
        let query = Query {
            caller,
            action: "kms:DescribeKey",
            resource: KEY,
            owner: owner.parse().unwrap(),
            context: &context,
            encryption_context: &[],
            rules: RulesVersion::Current,
        };
        decide(&query, &Policies { identity, ..Policies::default() }).is_allow()
    };
    let root = Caller::root("111122223333".parse().unwrap());
    assert!(ask(&alice(), &identity, "111122223333"));
    assert!(!ask(&alice(), &identity, "444455556666"));
    assert!(!ask(&alice(), &[], "111122223333"));
    assert!(ask(&root, &[], "111122223333"));
    assert!(!ask(&root, &[], "444455556666"));
}

/// A benchmark: `cargo test -p keystead-policy --test it language:: -- --ignored --nocapture`
#[test]
#[ignore = "a measurement"]
fn benchmark_time_per_decision() {
    let statements: Vec<_> = (0..10)
        .map(|i| {
            serde_json::json!({"Sid": format!("s{i}"), "Effect": "Allow",
                "Principal": {"AWS": [format!("arn:aws:iam::111122223333:user/u{i}"),
                    "arn:aws:iam::111122223333:role/app"]},
                "Action": ["kms:Encrypt", "kms:Decrypt", "kms:GenerateDataKey*"],
                "Resource": "*",
                "Condition": {"StringEquals": {"kms:EncryptionContext:App": format!("a{i}")},
                    "StringLike": {"kms:ViaService": "*.us-east-1.amazonaws.com"}}})
        })
        .collect();
    let policy = serde_json::json!({"Version": "2012-10-17", "Statement": statements});
    let document = parse_key_policy(&policy.to_string());
    let caller = Caller::session("111122223333".parse().unwrap(), "app", "s");
    let mut context = Context::new();
    context.add("kms:EncryptionContext:App", "a9");
    context.add("kms:ViaService", "s3.us-east-1.amazonaws.com");
    let query = Query {
        caller: &caller,
        action: "kms:Decrypt",
        resource: KEY,
        owner: "111122223333".parse().unwrap(),
        context: &context,
        encryption_context: &[],
        rules: RulesVersion::Current,
    };
    let policies = Policies { resource: Some(&document), ..Policies::default() };
    const ROUNDS: u32 = 1_000_000;
    let start = std::time::Instant::now();
    let allowed = (0..ROUNDS)
        .filter(|_| {
            decide(std::hint::black_box(&query), std::hint::black_box(&policies)).is_allow()
        })
        .count();
    println!("{:?} per decision", start.elapsed() / ROUNDS);
    assert_eq!(allowed, ROUNDS as usize);
}
