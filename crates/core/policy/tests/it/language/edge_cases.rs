//! Tests of edge cases that the documented policies do not cover: limits, characters and names.

use keystead_policy::{
    Caller, Context, DecidedBy, Document, Grant, ImplicitDenyReason, Kind,
    MAX_IDENTITY_POLICY_BYTES, MAX_KEY_POLICY_BYTES, Mismatch, NamedDocument, NamedPrincipal,
    Policies, PolicySource, Query, Reason, RulesVersion, StatementRef, Verdict, condition, decide,
    decide_retirement,
};

use super::common_mistakes::allows_encrypt;
use super::{KEY, alice, parse_key_policy, policy_with_statement};

const ALLOW: &str = r#""Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*""#;

fn query<'a>(caller: &'a Caller, action: &'a str, context: &'a Context) -> Query<'a> {
    Query {
        caller,
        action,
        resource: KEY,
        owner: "111122223333".parse().unwrap(),
        context,
        encryption_context: &[],
        rules: RulesVersion::Current,
    }
}

#[test]
fn caller_and_context_accessors_return_their_inputs() {
    let session = Caller::session("111122223333".parse().unwrap(), "path/app", "s");
    assert_eq!(session.name(), "arn:aws:sts::111122223333:assumed-role/app/s");
    assert_eq!(session.principal_arn(), "arn:aws:iam::111122223333:role/path/app");
    let mut context = Context::new();
    context.add("aws:One", "x");
    context.add_default("kms:two", "y");
    let mut all: Vec<_> =
        context.iter().map(|(name, values, default)| (name, values[0].as_str(), default)).collect();
    all.sort_unstable();
    assert_eq!(all, [("aws:one", "x", false), ("kms:two", "y", true)]);
    context.remove("AWS:ONE");
    assert!(context.values("aws:one").is_empty());
}

#[test]
fn principal_syntax_is_validated_strictly() {
    let user =
        |length: usize| format!("arn:aws:iam::111122223333:user/{}", "a".repeat(length - 31));
    assert!(NamedPrincipal::parse_aws(&user(2048)).is_ok());
    assert!(NamedPrincipal::parse_aws(&user(2049)).is_err());
    assert!(NamedPrincipal::parse_aws("arn:aws:sts::111122223333:federated-user/bob").is_ok());
    for (kind, name, is_one) in [
        ("Service", "logs.amazonaws.com", true),
        ("Service", "logs", false),
        ("Service", "logs amazonaws.com", false),
        ("Federated", "arn:aws:iam::111122223333:saml-provider/a", true),
        ("Federated", "accounts google", false),
        ("CanonicalUser", "79a59df900b949e5", true),
        ("CanonicalUser", "79a5/9df9", false),
    ] {
        let rest = format!(
            r#""Effect": "Allow", "Principal": {{"{kind}": "{name}"}}, "Action": "*", "Resource": "*""#
        );
        match Document::parse(Kind::Key, &policy_with_statement(&rest)) {
            Ok(_) => assert!(is_one, "{name}"),
            Err(error) => {
                assert!(!is_one && error.reason != Reason::UnknownElement, "{name}: {error}")
            }
        }
    }
}

#[test]
fn not_principal_exempts_a_role_by_arn_or_unique_id() {
    let text = format!(
        r#"{{"Statement": [{{{ALLOW}}}, {{"Effect": "Deny", "Action": "*", "Resource": "*",
        "NotPrincipal": {{"AWS": ["111122223333", "arn:aws:iam::111122223333:role/app",
        "arn:aws:sts::111122223333:assumed-role/app/s"]}}}}]}}"#
    );
    let context = Context::new();
    let session = |role: &str, id: &str| {
        Caller::session("111122223333".parse().unwrap(), role, "s").with_unique_id(id)
    };
    let is_allowed = |document: &Document, caller: &Caller| {
        let policies = Policies { resource: Some(document), ..Policies::default() };
        decide(&query(caller, "kms:Encrypt", &context), &policies).is_allow()
    };
    let by_name = parse_key_policy(&text);
    assert!(is_allowed(&by_name, &session("app", "AROAEXAMPLE")));
    assert!(!is_allowed(&by_name, &session("path/app", "AROAEXAMPLE")));
    let by_id = parse_key_policy(&text)
        .bind_to_unique_ids(|arn| arn.contains(":role/").then(|| "AROAEXAMPLE".to_owned()));
    assert!(is_allowed(&by_id, &session("app", "AROAEXAMPLE")));
    assert!(!is_allowed(&by_id, &session("app", "AROAANOTHER")));
}

#[test]
fn policy_size_limits_are_exact() {
    let padded = |text: String, length: usize| {
        let missing = length - text.len();
        text + &" ".repeat(missing)
    };
    let is_one = |kind, text: &str| Document::parse(kind, text).is_ok();
    let of_key = |length| padded(policy_with_statement(ALLOW), length);
    assert!(is_one(Kind::Key, &of_key(MAX_KEY_POLICY_BYTES)));
    assert!(!is_one(Kind::Key, &of_key(MAX_KEY_POLICY_BYTES + 1)));
    // White space counts only towards the overall limit on the text.
    let own = |sid: usize| {
        let sid = "a".repeat(sid);
        policy_with_statement(&format!(
            r#""Sid": "{sid}", "Effect": "Allow", "Action": "*", "Resource": "*""#
        ))
    };
    let rest = own(0).bytes().filter(|b| !b.is_ascii_whitespace()).count();
    assert!(is_one(Kind::Identity, &own(MAX_IDENTITY_POLICY_BYTES - rest)));
    assert!(!is_one(Kind::Identity, &own(MAX_IDENTITY_POLICY_BYTES - rest + 1)));
    assert!(is_one(Kind::Identity, &padded(own(1), 131_072)));
    for more in [1, 2] {
        assert!(!is_one(Kind::Identity, &padded(own(1), 131_072 + more)));
    }
}

#[test]
fn action_and_resource_syntax_is_validated_strictly() {
    let is_one = |element: &str, text: &str| {
        let rest = format!(r#""Effect": "Allow", "Principal": "*", "{element}": "{text}""#);
        Document::parse(Kind::Key, &policy_with_statement(&rest)).is_ok()
    };
    for (text, well_formed) in [
        ("k-ms:Encrypt", true),
        ("k_ms:Encrypt", false),
        (":Encrypt", false),
        ("kms:", false),
        ("kms:En_crypt", false),
    ] {
        assert_eq!(is_one("Action", text), well_formed, "{text}");
    }
    for (text, well_formed) in [
        (KEY, true),
        ("arn:aws:kms", true),
        ("arn:aws:kms:us-east-1:111122223333:", false),
        ("arn:aws", false),
        ("arn::kms:us-east-1:111122223333:key/1", false),
        ("arn:aws::us-east-1:111122223333:key/1", false),
        ("urn:aws:kms:us-east-1:111122223333:key/1", false),
    ] {
        assert_eq!(is_one("Resource", text), well_formed, "{text}");
    }
    let wildcard =
        r#""Effect": "Allow", "Principal": "*", "Action": "kms:*cryp?", "Resource": "*""#;
    assert!(allows_encrypt(&alice(), wildcard, &Context::new(), KEY));
}

#[test]
fn a_context_for_policies_keeps_each_key_that_one_of_them_tests() {
    let document = parse_key_policy(&policy_with_statement(
        r#""Effect": "Deny", "Principal": "*", "Action": "*",
        "Resource": "arn:aws:kms:*:*:key/${AWS:UserName}",
        "Condition": {"StringEquals": {"AWS:USERAGENT": "${aws:userid}"}}"#,
    ));
    let (named, none) = ([NamedDocument { name: "one", document: &document }], Policies::default());
    for policies in [
        Policies { resource: Some(&document), ..none },
        Policies { identity: &named, ..none },
        Policies { boundary: Some(named[0]), ..none },
        Policies { session: &named, ..none },
    ] {
        let mut context = policies.new_context();
        context.add_declared(condition!("aws:username"), "alice");
        context.add_declared(condition!("aws:UserAgent"), "curl");
        context.add_declared(condition!("aws:userid"), "AIDA");
        context.add_declared(condition!("aws:SourceIp"), "192.0.2.1");
        let mut kept = Vec::from_iter(context.iter().map(|(key, ..)| key));
        kept.sort_unstable();
        assert_eq!(kept, ["aws:useragent", "aws:userid", "aws:username"]);
    }
}

#[test]
fn needs_context_detects_conditions_and_variables() {
    for (rest, needs) in [("", false), (r#", "Condition": {"Null": {"aws:userid": true}}"#, true)] {
        assert_eq!(
            parse_key_policy(&policy_with_statement(&format!("{ALLOW}{rest}"))).needs_context(),
            needs,
            "{rest}"
        );
    }
    let own_key = r#""Effect": "Allow", "Principal": "*", "Action": "*",
        "Resource": "arn:aws:kms:*:*:key/${aws:username}""#;
    assert!(parse_key_policy(&policy_with_statement(own_key)).needs_context());
}

#[test]
fn deny_all_fallback_policy_denies_explicitly() {
    let (caller, context, open) =
        (alice(), Context::new(), parse_key_policy(&policy_with_statement(ALLOW)));
    let query = query(&caller, "kms:Encrypt", &context);
    let denies = |policies| matches!(decide(&query, &policies), Verdict::ExplicitDeny(_));
    let of_key = Document::deny_all(Kind::Key);
    assert!(denies(Policies { resource: Some(&of_key), ..Policies::default() }));
    let own = Document::deny_all(Kind::Identity);
    let identity = [NamedDocument { name: "lost", document: &own }];
    assert!(denies(Policies { resource: Some(&open), identity: &identity, ..Policies::default() }));
}

#[test]
fn condition_key_syntax_and_default_values_are_handled() {
    let trusted = |name: &str| {
        let rest = format!(
            r#""Effect": "Allow", "Principal": {{"Federated": "oidc.example.com"}},
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Condition": {{"StringEquals": {{"{name}": "x"}}}}"#
        );
        Document::parse(Kind::Trust, &policy_with_statement(&rest)).is_ok()
    };
    let of_key = |name: &str| {
        let rest = format!(r#"{ALLOW}, "Condition": {{"StringEquals": {{"{name}": "x"}}}}"#);
        Document::parse(Kind::Key, &policy_with_statement(&rest)).is_ok()
    };
    for (name, in_trust, in_key) in [
        ("oidc.example.com/path:sub", true, true),
        ("oidc example:sub", false, false),
        ("sts:ExternalId", true, true),
        ("sts:Nothing", false, true),
    ] {
        assert_eq!((trusted(name), of_key(name)), (in_trust, in_key), "{name}");
    }

    let holds = |condition: &str, context: &Context| {
        allows_encrypt(&alice(), &format!(r#"{ALLOW}, "Condition": {condition}"#), context, KEY)
    };
    let mut context = Context::new();
    context.add("app:done", "false");
    assert!(holds(r#"{"StringEquals": {"app:done": false}}"#, &context));
    // For some keys, `Null` treats a default value as absent.
    context.add_default("kms:RotationPeriodInDays", "365");
    context.add_default("kms:ExpirationModel", "KEY_MATERIAL_EXPIRES");
    assert!(holds(r#"{"Null": {"kms:RotationPeriodInDays": false}}"#, &context));
    assert!(!holds(r#"{"Null": {"kms:ExpirationModel": false}}"#, &context));
}

#[test]
fn binary_conditions_require_canonical_base64() {
    for (text, is_one) in [
        ("AA+/", true),
        ("AA09", true),
        ("AAc=", true),
        ("AA0=", true),
        ("AAa=", false),
        ("AA1=", false),
        ("AA-_", false),
    ] {
        let rest = format!(r#"{ALLOW}, "Condition": {{"BinaryEquals": {{"app:x": "{text}"}}}}"#);
        assert_eq!(
            Document::parse(Kind::Key, &policy_with_statement(&rest)).is_ok(),
            is_one,
            "{text}"
        );
    }
}

#[test]
fn grant_requires_a_matching_encryption_context() {
    let (caller, context) = (alice(), Context::new());
    let grantee = NamedPrincipal::parse_aws(caller.name()).unwrap();
    let grant = Grant {
        id: "g",
        grantee: &grantee,
        operations: &["Encrypt"],
        encryption_context_equals: Some(&[("app", "x")]),
        encryption_context_subset: None,
        source_arn: None,
    };
    for (given, fits) in [("app", true), ("App", true), ("other", false)] {
        let given = [(given, "x")];
        let query = Query { encryption_context: &given, ..query(&caller, "kms:Encrypt", &context) };
        // Grants belong to a key, and a key always has a policy.
        let none = parse_key_policy(&policy_with_statement(
            r#""Effect": "Allow", "Principal": {"AWS": "444455556666"}"#,
        ));
        let policies = Policies { resource: Some(&none), grants: &[grant], ..Policies::default() };
        assert_eq!(decide(&query, &policies).is_allow(), fits, "{given:?}");
    }
    assert!(grant.includes(&grant));
    let other = Grant { encryption_context_equals: Some(&[("app", "y")]), ..grant };
    assert!(!grant.includes(&other));
}

#[test]
fn invalid_calendar_dates_and_times_are_rejected() {
    let is_date = |date: &str| {
        let rest =
            format!(r#"{ALLOW}, "Condition": {{"DateLessThan": {{"aws:CurrentTime": "{date}"}}}}"#);
        Document::parse(Kind::Key, &policy_with_statement(&rest)).is_ok()
    };
    for (date, is_one) in [
        ("2024-02-29", true),
        ("2023-02-29", false),
        ("2000-02-29", true),
        ("2100-02-29", false),
        ("2026-04-30", true),
        ("2026-04-31", false),
        ("2026-12-31T23:59:60.999999999Z", true),
        ("2026-12-31T23:59:61Z", false),
        ("2026-12-31T24:00:00Z", false),
        ("2026-12-31T23:60:00Z", false),
    ] {
        assert_eq!(is_date(date), is_one, "{date}");
    }
}

#[test]
fn trust_policies_reject_the_resource_and_notaction_elements() {
    let is_one = |rest: &str| {
        let rest = format!(r#""Effect": "Allow", "Principal": {{"AWS": "111122223333"}}, {rest}"#);
        Document::parse(Kind::Trust, &policy_with_statement(&rest)).is_ok()
    };
    assert!(is_one(r#""Action": "sts:AssumeRole""#));
    assert!(!is_one(r#""NotAction": "sts:AssumeRole""#));
    assert!(!is_one(r#""Action": "sts:AssumeRole", "Resource": "*""#));
}

#[test]
fn federated_caller_needs_no_identity_policy() {
    let trust = Document::parse(
        Kind::Trust,
        &policy_with_statement(
            r#""Effect": "Allow", "Principal": {"Federated": "oidc.example.com"},
            "Action": "sts:AssumeRoleWithWebIdentity""#,
        ),
    );
    let (trust, context) = (trust.unwrap(), Context::new());
    let caller = Caller::federated_provider("oidc.example.com");
    let query = query(&caller, "sts:AssumeRoleWithWebIdentity", &context);
    assert!(decide(&query, &Policies { resource: Some(&trust), ..Policies::default() }).is_allow());
}

#[test]
fn retiring_a_grant_ignores_the_key_policy_and_other_grants() {
    let (caller, context) = (alice(), Context::new());
    let account: NamedPrincipal = NamedPrincipal::Account("111122223333".parse().unwrap());
    let itself = NamedPrincipal::parse_aws(caller.name()).unwrap();
    let grant = Grant {
        id: "g",
        grantee: &account,
        operations: &["RetireGrant"],
        encryption_context_equals: None,
        encryption_context_subset: None,
        source_arn: None,
    };
    let another = [Grant { id: "other", grantee: &itself, ..grant }];
    let denied = parse_key_policy(&policy_with_statement(
        r#""Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*""#,
    ));
    let own = Document::parse(
        Kind::Identity,
        &policy_with_statement(
            r#""Effect": "Allow", "Action": "kms:RetireGrant", "Resource": "*""#,
        ),
    );
    let own = own.unwrap();
    let identity = [NamedDocument { name: "own", document: &own }];
    // The key belongs to another account, and the grantee is the caller's whole account.
    let query = Query {
        owner: "444455556666".parse().unwrap(),
        ..query(&caller, "kms:RetireGrant", &context)
    };
    let issuer = "444455556666".parse().unwrap();
    let ask = |policies| decide_retirement(&query, &policies, &grant, None, issuer);
    let allowed = Verdict::Allow { by: DecidedBy::Grant("g"), also_by: None };
    let policies = Policies { resource: Some(&denied), identity: &identity, ..Policies::default() };
    assert_eq!(ask(policies), allowed);
    let policies = Policies { grants: &another, ..Policies::default() };
    assert_eq!(ask(policies), Verdict::ImplicitDeny(ImplicitDenyReason::Identity));
}

#[test]
fn verdicts_and_mismatches_display_as_text() {
    let mine = StatementRef {
        source: PolicySource::Identity,
        policy_name: "mine",
        index: 1,
        sid: Some("a"),
    };
    let of_key = StatementRef { source: PolicySource::Key, policy_name: "", index: 0, sid: None };
    let by = DecidedBy::Statement(of_key);
    for (verdict, text) in [
        (Verdict::Allow { by, also_by: None }, "allowed by key policy, statement 1"),
        (
            Verdict::Allow { by, also_by: Some(DecidedBy::Statement(mine)) },
            "allowed by key policy, statement 1 and identity-based policy mine, statement 2 (a)",
        ),
        (Verdict::Allow { by: DecidedBy::Grant("g"), also_by: None }, "allowed by grant g"),
        (Verdict::ExplicitDeny(mine), "denied by identity-based policy mine, statement 2 (a)"),
        (
            Verdict::ImplicitDeny(ImplicitDenyReason::Identity),
            "denied: no identity-based policy allows it",
        ),
    ] {
        assert_eq!(verdict.to_string(), text);
    }
    let miss = Mismatch::Condition { operator: "Bool", key: "aws:SecureTransport" };
    assert_eq!(miss.to_string(), "the condition Bool on aws:SecureTransport does not hold");
}
