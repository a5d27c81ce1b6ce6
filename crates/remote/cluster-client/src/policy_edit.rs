//! Lays out the text of a key policy, and proposes changes to it.

use serde_json::{Value, json};

const ORDER: [&str; 9] =
    ["Version", "Id", "Statement", "Sid", "Effect", "Principal", "Action", "Resource", "Condition"];
const MAX_LINE: usize = 56;

/// Adds a statement that allows an action to a principal, if these condition keys have
/// these values. The rest keeps its layout if it can.
pub fn with_allowance(
    policy: &str,
    principal: &str,
    action: &str,
    required: &[(String, String)],
) -> Option<String> {
    let mut statement = json!({ "Effect": "Allow", "Principal": { "AWS": principal }, "Action": action, "Resource": "*" });
    for (key, value) in required {
        // In a policy, `${` would begin a variable.
        statement["Condition"]["StringEquals"][key] = value.replace("${", "${$}{").into();
    }
    let text = indented(&statement, 2);
    let mut wanted: Value = serde_json::from_str(policy).ok()?;
    let statements = wanted.get_mut("Statement")?;
    if !statements.is_array() {
        *statements = json!([statements.take()]);
    }
    statements.as_array_mut()?.push(statement);
    let in_place = policy
        .rsplit_once(']')
        .map(|(head, tail)| format!("{},\n    {text}\n  ]{tail}", head.trim_end()));
    let is_right =
        |text: &String| serde_json::from_str::<Value>(text).is_ok_and(|got| got == wanted);
    in_place.filter(is_right).or_else(|| Some(to_text(&wanted)))
}

/// Spreads a policy over several lines if it has only one.
pub fn readable(policy: &str) -> String {
    let parsed =
        serde_json::from_str::<Value>(policy).ok().filter(|_| policy.trim().lines().count() == 1);
    parsed.map_or_else(|| policy.to_owned(), |value| to_text(&value))
}

/// Writes a policy with its elements in the usual order, and short values on one line.
pub fn to_text(policy: &Value) -> String {
    indented(policy, 0)
}

fn indented(value: &Value, depth: usize) -> String {
    let (open, close, items): (_, _, Vec<_>) = match value {
        Value::Array(items) => {
            ('[', ']', items.iter().map(|item| indented(item, depth + 1)).collect())
        }
        Value::Object(members) => {
            let mut members = Vec::from_iter(members);
            members.sort_by_key(|(name, _)| {
                ORDER.iter().position(|known| name.trim_start_matches("Not") == *known)
            });
            (
                '{',
                '}',
                members
                    .iter()
                    .map(|(name, value)| format!("{}: {}", json!(name), indented(value, depth + 1)))
                    .collect(),
            )
        }
        _ => return value.to_string(),
    };
    let (line, indent) = (items.join(", "), "  ".repeat(depth));
    match depth > 2 && line.len() <= MAX_LINE && !line.contains('\n') {
        true => format!("{open} {line} {close}"),
        false => {
            format!("{open}\n{indent}  {}\n{indent}{close}", items.join(&format!(",\n{indent}  ")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_allowance_keeps_the_other_statements_and_takes_values_literally() {
        let denial = json!({ "Effect": "Deny", "Action": ["kms:Sign"] });
        let required = [("kms:EncryptionContext:env".to_owned(), "\"${aws:userid}".to_owned())];
        let allowance = json!({
            "Effect": "Allow",
            "Principal": { "AWS": "111122223333" },
            "Action": "kms:Decrypt",
            "Resource": "*",
            "Condition": { "StringEquals": { "kms:EncryptionContext:env": "\"${$}{aws:userid}" } },
        });
        // In the second policy, the last bracket ends a list of actions.
        for policy in [json!({ "Statement": [denial] }), json!({ "Statement": denial })] {
            let text =
                with_allowance(&policy.to_string(), "111122223333", "kms:Decrypt", &required);
            let edited: Value = serde_json::from_str(&text.unwrap()).unwrap();
            assert_eq!(edited, json!({ "Statement": [denial, allowance] }));
        }
    }
}
