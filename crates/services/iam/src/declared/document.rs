//! The canonical form of policy documents, which makes equivalent documents compare equal.

use serde_json::Value;

/// Returns a document's canonical form: members are sorted, string lists are sorted and
/// deduplicated, and a list of one item becomes that item. Invalid JSON is returned unchanged.
pub(super) fn canonicalise(text: &str) -> String {
    match serde_json::from_str(text) {
        Ok(value) => normalise(value).to_string(),
        Err(_) => text.to_owned(),
    }
}

fn normalise(value: Value) -> Value {
    match value {
        // serde_json keeps members sorted by their names.
        Value::Object(members) => {
            members.into_iter().map(|(name, value)| (name, normalise(value))).collect()
        }
        Value::Array(items) => normalise_list(items.into_iter().map(normalise).collect()),
        other => other,
    }
}

/// Sorts a list of strings, but not of statements: explanations identify statements by position.
fn normalise_list(mut items: Vec<Value>) -> Value {
    if items.iter().all(Value::is_string) {
        items.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
        items.dedup();
    }
    match <[Value; 1]>::try_from(items) {
        Ok([only]) => only,
        Err(items) => Value::Array(items),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_policies_have_the_same_canonical_form() {
        let a = r#"{"Version": "2012-10-17", "Statement": [
            {"Effect": "Allow", "Action": ["kms:Encrypt", "kms:Decrypt"], "Resource": "*"}]}"#;
        let b = r#"{"Statement":{"Action":["kms:Decrypt","kms:Encrypt"],"Resource":["*"],
            "Effect":"Allow"},"Version":"2012-10-17"}"#;
        assert_eq!(canonicalise(a), canonicalise(b));
    }

    #[test]
    fn different_policies_have_different_canonical_forms() {
        let of = |action, resource| {
            canonicalise(&format!(r#"{{"Statement":{{"Action":{action},"Resource":{resource}}}}}"#))
        };
        let first = of(r#""kms:Encrypt""#, r#"["a","b"]"#);
        assert_ne!(first, of(r#""kms:Encrypt""#, r#"["a"]"#));
        assert_ne!(first, of(r#""kms:Decrypt""#, r#"["a","b"]"#));
        // The order of statements matters, because statements are identified by position.
        let statements =
            |first, second| canonicalise(&format!(r#"[{{"Sid":{first}}},{{"Sid":{second}}}]"#));
        assert_ne!(statements(1, 2), statements(2, 1));
        assert_eq!(canonicalise("{"), "{");
    }
}
