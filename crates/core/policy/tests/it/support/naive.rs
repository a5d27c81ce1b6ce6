//! A reference evaluator, written from the description of the language. It is slow, compiles
//! nothing and shares no code with the crate. Quotations are from AWS's IAM User Guide, "IAM policy
//! elements: Variables and tags", section "Policy variables with no value".

use serde_json::{Map, Value};

use super::naive_withheld_iam::is_withheld;
use super::{Answer, Case, TestCaller, TestGrant};

/// The operations on keys that AWS KMS's API reference marks "Cross-account use: Yes".
const CROSS_ACCOUNT_OPERATIONS: [&str; 22] = [
    "kms:CreateGrant",
    "kms:Decapsulate",
    "kms:Decrypt",
    "kms:DeriveSharedSecret",
    "kms:DescribeKey",
    "kms:Encapsulate",
    "kms:Encrypt",
    "kms:GenerateDataKey",
    "kms:GenerateDataKeyPair",
    "kms:GenerateDataKeyPairWithoutPlaintext",
    "kms:GenerateDataKeyWithoutPlaintext",
    "kms:GenerateMac",
    "kms:GetKeyRotationStatus",
    "kms:GetPublicKey",
    "kms:ListGrants",
    "kms:ReEncryptFrom",
    "kms:ReEncryptTo",
    "kms:RetireGrant",
    "kms:RevokeGrant",
    "kms:Sign",
    "kms:Verify",
    "kms:VerifyMac",
];

pub fn evaluate(case: &Case) -> Answer {
    let identity: Vec<_> = case.identity_policies.iter().collect();
    let session: Vec<_> = case.session_policies.iter().collect();
    let boundary: Vec<_> = case.boundary.iter().collect();
    let key: Vec<_> = case.key_policy.iter().collect();
    // An explicit deny in any policy wins.
    let all = [&identity, &session, &boundary, &key];
    if all.iter().any(|documents| !matching_statements(case, documents, "Deny").is_empty()) {
        return Answer::ExplicitDeny;
    }
    let home = account(&case.caller) == Some(case.owner);
    if !home && case.action.starts_with("kms:") && !CROSS_ACCOUNT_OPERATIONS.contains(&case.action)
    {
        return Answer::ImplicitDeny;
    }
    // The boundary and the session policies must allow the request.
    let limits = (boundary.is_empty() || !matching_statements(case, &boundary, "Allow").is_empty())
        && (session.is_empty() || !matching_statements(case, &session, "Allow").is_empty());
    let root = matches!(case.caller, TestCaller::Root(_));
    let own = root || !matching_statements(case, &identity, "Allow").is_empty();
    // Callers without an account have no identity policies, so naming them is enough.
    let service = matches!(case.caller, TestCaller::Service(_))
        || (case.is_trust_policy && matches!(case.caller, TestCaller::FederatedProvider(_)));
    let yes = |condition| if condition { Answer::Allow } else { Answer::ImplicitDeny };
    if case.key_policy.is_none() {
        return yes(home && own && limits);
    }
    // Check the allows in the resource policy.
    for statement in matching_statements(case, &key, "Allow") {
        let named =
            |test: &dyn Fn(&str, &str) -> bool| any_principal(&statement["Principal"], test);
        let everybody = named(&|kind, text| kind == "AWS" && text == "*");
        let unlimited = (everybody && has_principal_arn_condition(statement))
            || named(&|kind, text| kind == "AWS" && is_user_or_session(case, text));
        let direct = named(&|kind, text| match kind {
            "AWS" if text == "*" => account(&case.caller).is_some(),
            "AWS" => {
                is_user_or_session(case, text)
                    || is_role(case, text)
                    || (root && is_account(case, text))
            }
            _ => service && is_service_or_provider(case, kind, text),
        });
        let foreign = !home && !service;
        if unlimited && !foreign {
            return Answer::Allow;
        }
        if limits && (own || (direct && !foreign)) {
            return Answer::Allow;
        }
    }
    // Check the grants.
    let granted = !case.is_trust_policy
        && case.grants.iter().filter(|grant| grant_covers(case, grant)).any(|grant| {
            let by_account = is_account(case, &grant.grantee) && !root;
            limits && (!by_account || own)
        });
    yes(granted)
}

/// Whether a condition names the statement's principals by ARN. See AWS's IAM User Guide, "Policy
/// evaluation for requests within a single account".
fn has_principal_arn_condition(statement: &Value) -> bool {
    let operators = statement["Condition"].as_object().into_iter().flatten();
    let positive = operators.filter(|(operator, _)| {
        !operator.contains("Not") && !operator.ends_with("IfExists") && *operator != "Null"
    });
    let mut keys = positive.flat_map(|(_, keys)| keys.as_object().into_iter().flatten());
    keys.any(|(key, _)| key.eq_ignore_ascii_case("aws:PrincipalArn"))
}

fn account(who: &TestCaller) -> Option<&'static str> {
    match who {
        TestCaller::Root(a)
        | TestCaller::User(a, _)
        | TestCaller::Role(a, _)
        | TestCaller::Session(a, ..) => Some(a),
        _ => None,
    }
}

/// Whether `text` names exactly the calling user or session.
fn is_user_or_session(case: &Case, text: &str) -> bool {
    match &case.caller {
        TestCaller::User(a, name) => {
            text == format!("arn:aws:iam::{a}:user/{name}") || Some(text) == case.unique_id
        }
        TestCaller::Session(a, role, session) => {
            let role = role.split('/').next_back().unwrap();
            text == format!("arn:aws:sts::{a}:assumed-role/{role}/{session}")
        }
        _ => false,
    }
}

fn is_role(case: &Case, text: &str) -> bool {
    match &case.caller {
        TestCaller::Role(a, role) | TestCaller::Session(a, role, _) => {
            text == format!("arn:aws:iam::{a}:role/{role}") || Some(text) == case.unique_id
        }
        _ => false,
    }
}

fn is_account(case: &Case, text: &str) -> bool {
    account(&case.caller).is_some_and(|a| text == a || text == format!("arn:aws:iam::{a}:root"))
}

fn is_service_or_provider(case: &Case, kind: &str, text: &str) -> bool {
    match &case.caller {
        TestCaller::Service(name) => kind == "Service" && text == *name,
        TestCaller::FederatedProvider(name) => kind == "Federated" && text == *name,
        _ => false,
    }
}

pub(super) fn as_list(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) => items.iter().collect(),
        Value::Null => vec![],
        one => vec![one],
    }
}

fn any_principal(element: &Value, test: &dyn Fn(&str, &str) -> bool) -> bool {
    match element {
        Value::String(text) => test("AWS", text),
        Value::Object(kinds) => kinds.iter().any(|(kind, list)| {
            as_list(list).iter().any(|value| test(kind, value.as_str().unwrap()))
        }),
        _ => false,
    }
}

/// Returns the statements with this effect that apply.
fn matching_statements<'a>(case: &Case, documents: &[&'a Value], effect: &str) -> Vec<&'a Value> {
    let mut found = vec![];
    for document in documents {
        let variables = document["Version"] == "2012-10-17";
        for statement in as_list(&document["Statement"]) {
            if statement["Effect"] == effect
                && applies(case, statement, variables)
                && !(effect == "Allow" && is_withheld(case, documents, statement))
            {
                found.push(statement);
            }
        }
    }
    found
}

pub(super) fn applies(case: &Case, statement: &Value, variables: bool) -> bool {
    let has = |name| statement.get(name).is_some();
    // A trust policy applies to its own role.
    let of_role = case.is_trust_policy && (has("Principal") || has("NotPrincipal"));
    let somewhere = has("Resource") || has("NotResource") || of_role;
    if !(has("Action") || has("NotAction")) || !somewhere {
        return false;
    }
    if has("Principal") {
        let named = any_principal(&statement["Principal"], &|kind, text| match kind {
            "AWS" => {
                text == "*"
                    || is_user_or_session(case, text)
                    || is_role(case, text)
                    || is_account(case, text)
            }
            _ => is_service_or_provider(case, kind, text),
        });
        if !named {
            return false;
        }
    }
    if has("NotPrincipal") && is_exempt(case, &statement["NotPrincipal"]) {
        return false;
    }
    let action = |value: &&Value| {
        let pattern = value.as_str().unwrap().to_lowercase();
        glob(&tokenise(case, &pattern, true, false).unwrap(), &case.action.to_lowercase())
    };
    let acts = |name: &str| as_list(&statement[name]).iter().any(action);
    if (has("Action") && !acts("Action")) || (has("NotAction") && acts("NotAction")) {
        return false;
    }
    let resource = |value: &&Value| {
        tokenise(case, &pad_arn(value.as_str().unwrap()), true, variables)
            .map(|pattern| glob(&pattern, case.resource))
    };
    let results = |name: &str| as_list(&statement[name]).iter().map(resource).collect::<Vec<_>>();
    if has("Resource") && !results("Resource").contains(&Some(true)) {
        return false;
    }
    // "The resource that includes a policy variable with no value will not match any resource."
    if has("NotResource") && results("NotResource").contains(&Some(true)) {
        return false;
    }
    match statement.get("Condition") {
        Some(Value::Object(operators)) => operators.iter().all(|(operator, block)| {
            let block: &Map<_, _> = block.as_object().unwrap();
            block.iter().all(|(key, list)| condition_holds(case, operator, key, list, variables))
        }),
        _ => true,
    }
}

/// Whether `NotPrincipal` exempts the caller: its account, role and session must all be listed.
fn is_exempt(case: &Case, element: &Value) -> bool {
    let listed = |test: &dyn Fn(&Case, &str) -> bool| {
        any_principal(element, &|kind, text| kind == "AWS" && test(case, text))
    };
    if listed(&|_, text| text == "*") {
        return true;
    }
    match &case.caller {
        TestCaller::Root(_) => listed(&is_account),
        TestCaller::User(..) => listed(&is_account) && listed(&is_user_or_session),
        TestCaller::Role(..) => listed(&is_account) && listed(&is_role),
        TestCaller::Session(..) => {
            listed(&is_account) && listed(&is_role) && listed(&is_user_or_session)
        }
        _ => any_principal(element, &|kind, text| is_service_or_provider(case, kind, text)),
    }
}

fn pad_arn(arn: &str) -> String {
    if arn == "*" {
        return arn.to_owned();
    }
    // Colons inside variables do not count.
    let mut depth = 0;
    let mut colons = 0;
    for c in arn.chars() {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ':' if depth == 0 => colons += 1,
            _ => {}
        }
    }
    let mut arn = arn.to_owned();
    while colons < 5 {
        arn.push_str(":*");
        colons += 1;
    }
    arn
}

#[derive(Clone, Copy, PartialEq)]
enum Token {
    /// A literal character, and whether it came from a variable's value.
    Literal(char, bool),
    AnyChar,
    AnyString,
}

fn tokenise(case: &Case, text: &str, wildcards: bool, variables: bool) -> Option<Vec<Token>> {
    let mut out = vec![];
    let chars: Vec<char> = text.chars().collect();
    let mut i = 0;
    while i < chars.len() {
        if variables && chars[i] == '$' && chars.get(i + 1) == Some(&'{') {
            let end = i + chars[i..].iter().position(|c| *c == '}').unwrap();
            let inside: String = chars[i + 2..end].iter().collect();
            let value = match inside.as_str() {
                "*" | "?" | "$" => inside,
                _ => resolve_variable(case, &inside)?,
            };
            out.extend(value.chars().map(|c| Token::Literal(c, true)));
            i = end + 1;
            continue;
        }
        out.push(match chars[i] {
            '*' if wildcards => Token::AnyString,
            '?' if wildcards => Token::AnyChar,
            c => Token::Literal(c, false),
        });
        i += 1;
    }
    Some(out)
}

fn resolve_variable(case: &Case, inside: &str) -> Option<String> {
    let mut parts = inside.splitn(2, ',');
    let key = parts.next().unwrap().trim();
    let default = parts.next().map(|text| text.trim().trim_matches('\'').to_owned());
    match lookup_condition_key(case, key) {
        Some((values, _)) if values.len() == 1 => Some(values[0].clone()),
        _ => default,
    }
}

fn lookup_condition_key(case: &Case, key: &str) -> Option<(Vec<String>, bool)> {
    let found: Vec<_> =
        case.context.iter().filter(|(k, ..)| k.to_lowercase() == key.to_lowercase()).collect();
    let values: Vec<String> = found.iter().flat_map(|(_, values, _)| values.clone()).collect();
    let default = found.iter().any(|(_, _, default)| *default);
    if values.is_empty() { None } else { Some((values, default)) }
}

fn glob(pattern: &[Token], text: &str) -> bool {
    let chars: Vec<char> = text.chars().collect();
    glob_chars(pattern, &chars)
}

fn glob_chars(pattern: &[Token], text: &[char]) -> bool {
    match pattern.split_first() {
        None => text.is_empty(),
        Some((Token::AnyString, rest)) => {
            (0..=text.len()).any(|skip| glob_chars(rest, &text[skip..]))
        }
        Some((Token::AnyChar, rest)) => !text.is_empty() && glob_chars(rest, &text[1..]),
        Some((Token::Literal(c, _), rest)) => {
            text.first() == Some(c) && glob_chars(rest, &text[1..])
        }
    }
}

fn condition_holds(case: &Case, operator: &str, key: &str, list: &Value, variables: bool) -> bool {
    let texts: Vec<String> = as_list(list)
        .iter()
        .map(|value| match value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        })
        .collect();
    let present = lookup_condition_key(case, key);
    if operator == "Null" {
        let hidden = ["kms:bypasspolicylockoutsafetycheck", "kms:expirationmodel"];
        let absent = match &present {
            None => true,
            Some((_, default)) => *default && hidden.contains(&key.to_lowercase().as_str()),
        };
        return texts.iter().any(|text| text.eq_ignore_ascii_case(&absent.to_string()));
    }
    let (for_all, rest) = split_prefix(operator, "ForAllValues:");
    let (for_any, rest) = split_prefix(rest, "ForAnyValue:");
    let if_exists = rest.ends_with("IfExists");
    let base = rest.trim_end_matches("IfExists");
    let negated = base.contains("Not");
    let base = base.replace("Not", "");
    let takes_variables = base.starts_with("String") || base.starts_with("Arn");
    // An unresolved value is "effectively null. There is no equal or like value."
    let known: Vec<&String> = texts
        .iter()
        .filter(|text| !takes_variables || tokenise(case, text, true, variables).is_some())
        .collect();
    let Some((given, _)) = present else { return if_exists || for_all || (negated && !for_any) };
    let one = |given: &String| {
        known.iter().any(|text| compare(case, &base, given, text, variables)) != negated
    };
    if for_all || (negated && !for_any) { given.iter().all(one) } else { given.iter().any(one) }
}

fn split_prefix<'a>(text: &'a str, prefix: &str) -> (bool, &'a str) {
    text.strip_prefix(prefix).map_or((false, text), |rest| (true, rest))
}

fn compare(case: &Case, base: &str, given: &str, wanted: &str, variables: bool) -> bool {
    let pattern = |wildcards| tokenise(case, wanted, wildcards, variables).unwrap();
    let ordered = |a: Option<f64>, b: Option<f64>| {
        let (Some(a), Some(b)) = (a, b) else { return false };
        match base.trim_start_matches("Numeric").trim_start_matches("Date") {
            "Equals" => a == b,
            "LessThan" => a < b,
            "LessThanEquals" => a <= b,
            "GreaterThan" => a > b,
            "GreaterThanEquals" => a >= b,
            other => panic!("{other}"),
        }
    };
    match base {
        "StringEquals" => glob(&pattern(false), given),
        "StringEqualsIgnoreCase" => {
            let lower = |token| match token {
                Token::Literal(c, _) => c.to_lowercase().collect::<String>(),
                _ => unreachable!(),
            };
            pattern(false).into_iter().map(lower).collect::<String>() == given.to_lowercase()
        }
        "StringLike" => glob(&pattern(true), given),
        "Bool" => {
            let given = given.to_lowercase();
            (given == "true" || given == "false") && given == wanted.to_lowercase()
        }
        "BinaryEquals" => given == wanted,
        "IpAddress" => in_network(given, wanted),
        "ArnEquals" | "ArnLike" => arn_like(&pattern(true), given),
        _ if base.starts_with("Numeric") => ordered(parse_number(given), parse_number(wanted)),
        _ if base.starts_with("Date") => ordered(parse_time(given), parse_time(wanted)),
        _ => panic!("{base}"),
    }
}

fn arn_like(pattern: &[Token], given: &str) -> bool {
    let parts: Vec<&str> = given.splitn(6, ':').collect();
    if parts.len() < 6 {
        return false;
    }
    if pattern == [Token::AnyString] {
        return true;
    }
    let sections: Vec<_> =
        pattern.splitn(6, |token| *token == Token::Literal(':', false)).collect();
    sections.len() == 6 && sections.iter().zip(parts).all(|(pattern, part)| glob(pattern, part))
}

fn parse_number(text: &str) -> Option<f64> {
    text.parse().ok()
}

/// Parses a time into seconds. Supports only the forms that the cases use.
fn parse_time(text: &str) -> Option<f64> {
    if let Some(seconds) = parse_number(text) {
        return Some(seconds);
    }
    let field = |from: usize, to: usize| text.get(from..to)?.parse::<i64>().ok();
    let day = if text.len() == 7 { 1 } else { field(8, 10)? };
    let (year, month) = (field(0, 4)?, field(5, 7)?);
    let leap = |year: i64| (year % 4 == 0 && year % 100 != 0) || year % 400 == 0;
    let mut days = day - 1;
    for past in 1970..year {
        days += if leap(past) { 366 } else { 365 };
    }
    for past in 1..month {
        days += match past {
            2 if leap(year) => 29,
            2 => 28,
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
    }
    let mut seconds = days * 86_400;
    if text.len() > 10 {
        seconds += field(11, 13)? * 3600 + field(14, 16)? * 60 + field(17, 19)?;
    }
    if text.len() > 20 {
        let offset = field(20, 22)? * 3600 + field(23, 25)? * 60;
        seconds -= if text.contains('+') { offset } else { -offset };
    }
    Some(seconds as f64)
}

fn in_network(given: &str, network: &str) -> bool {
    let bits = |text: &str| -> Option<Vec<bool>> {
        let address: std::net::IpAddr = text.parse().ok()?;
        let bytes = match address {
            std::net::IpAddr::V4(v4) => v4.octets().to_vec(),
            std::net::IpAddr::V6(v6) => match v6.to_ipv4_mapped() {
                Some(v4) => v4.octets().to_vec(),
                None => v6.octets().to_vec(),
            },
        };
        Some(bytes.iter().flat_map(|byte| (0..8).rev().map(move |i| byte >> i & 1 == 1)).collect())
    };
    let (address, prefix) = match network.split_once('/') {
        Some((address, prefix)) => (address, prefix.parse().unwrap()),
        None => (network, 128),
    };
    let (Some(given), Some(address)) = (bits(given), bits(address)) else { return false };
    given.len() == address.len() && given.iter().zip(&address).take(prefix).all(|(a, b)| a == b)
}

fn grant_covers(case: &Case, grant: &TestGrant) -> bool {
    let Some(operation) = case.action.strip_prefix("kms:") else { return false };
    let grantee = grant.grantee.as_str();
    let named = is_user_or_session(case, grantee)
        || is_role(case, grantee)
        || is_account(case, grantee)
        || is_service_or_provider(case, "Service", grantee);
    if !named || !grant.operations.contains(&operation) {
        return false;
    }
    let lower = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
        pairs.iter().map(|(k, v)| (k.to_lowercase(), (*v).to_owned())).collect()
    };
    let given = lower(&case.encryption_context);
    let sorted = |mut pairs: Vec<(String, String)>| {
        pairs.sort();
        pairs
    };
    if operation != "DescribeKey" && operation != "RetireGrant" {
        if grant
            .context_equals
            .as_ref()
            .is_some_and(|pairs| sorted(lower(pairs)) != sorted(given.clone()))
        {
            return false;
        }
        if grant
            .context_subset
            .as_ref()
            .is_some_and(|p| !lower(p).iter().all(|pair| given.contains(pair)))
        {
            return false;
        }
    }
    let source = lookup_condition_key(case, "aws:SourceArn").map(|(values, _)| values);
    operation == "RetireGrant"
        || grant.source_arn.is_none_or(|arn| source == Some(vec![arn.to_owned()]))
}
