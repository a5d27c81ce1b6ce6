//! Parses test cases from the JSON that files and other programs supply.

use serde_json::Value;

use super::{Answer, Case, TestCaller, TestGrant};

const OWNER_ACCOUNT: &str = "111122223333";
const KEY_ARN: &str = "arn:aws:kms:us-east-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";

/// Leaks a string, because cases hold static strings. The leak is harmless in a test.
fn leak(text: &str) -> &'static str {
    text.to_owned().leak()
}

/// Returns a JSON string as a static string.
pub fn to_static_str(value: &Value) -> &'static str {
    leak(value.as_str().expect("a string"))
}

/// Parses `111122223333:user/alice`, `111122223333:role/app/session`, a service, or `anonymous`.
fn parse_caller(name: &str) -> TestCaller {
    let Some((account, resource)) = name.split_once(':') else {
        return if name == "anonymous" {
            TestCaller::Anonymous
        } else {
            TestCaller::Service(leak(name))
        };
    };
    let account = leak(account);
    match resource.split('/').collect::<Vec<_>>().as_slice() {
        ["root"] => TestCaller::Root(account),
        ["user", name] => TestCaller::User(account, leak(name)),
        ["role", name] => TestCaller::Role(account, leak(name)),
        ["role", name, session] => TestCaller::Session(account, leak(name), leak(session)),
        _ => panic!("{name}"),
    }
}

/// Converts a single value or an array to a list.
pub fn to_list(value: &Value) -> Vec<Value> {
    match value {
        Value::Null => vec![],
        Value::Array(items) => items.clone(),
        one => vec![one.clone()],
    }
}

fn parse_pairs(value: &Value) -> Option<Vec<(&'static str, &'static str)>> {
    let pairs = value.as_array()?;
    Some(pairs.iter().map(|pair| (to_static_str(&pair[0]), to_static_str(&pair[1]))).collect())
}

fn parse_grant(value: &Value) -> TestGrant {
    TestGrant {
        grantee: to_static_str(&value["grantee"]).to_owned(),
        operations: to_list(&value["operations"]).iter().map(to_static_str).collect(),
        context_equals: parse_pairs(&value["equals"]),
        context_subset: parse_pairs(&value["subset"]),
        source_arn: value.get("source_arn").map(to_static_str),
    }
}

/// Builds the case for one decision in a file under `tests/policies`.
pub fn parse_case(file: &Value, decision: &Value) -> Case {
    let context = decision["context"].as_object().cloned().unwrap_or_default();
    let values =
        |value| to_list(value).iter().map(|value| to_static_str(value).to_owned()).collect();
    Case {
        is_trust_policy: false,
        caller: parse_caller(to_static_str(&decision["who"])),
        unique_id: decision.get("unique_id").map(to_static_str),
        action: to_static_str(&decision["action"]),
        resource: decision.get("resource").map_or(KEY_ARN, to_static_str),
        owner: file.get("owner").map_or(OWNER_ACCOUNT, to_static_str),
        context: context.iter().map(|(key, value)| (key.clone(), values(value), false)).collect(),
        encryption_context: parse_pairs(&decision["encryption_context"]).unwrap_or_default(),
        key_policy: file.get("key").cloned(),
        identity_policies: to_list(&file["identity"]),
        boundary: file.get("boundary").cloned(),
        session_policies: to_list(&file["session"]),
        grants: to_list(&file["grants"]).iter().map(parse_grant).collect(),
    }
}

impl Answer {
    /// Returns the answer's name in the files under `tests/policies`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::ExplicitDeny => "explicit-deny",
            Self::ImplicitDeny => "implicit-deny",
        }
    }
}
