//! Rewrites a key policy, so that it decides for the copy as it does for the original.

use keystead_policy::{Document, Kind, matches_resource};
use serde_json::Value;

/// No key has this ARN.
const NO_KEY: &str = "arn:aws:kms:*:*:key/none";

/// Returns the policy for a copy in `account` of the key `arn`, or why there is none.
pub(super) fn for_copy(
    policy: &str,
    arn: &str,
    account: &str,
    notes: &mut Vec<String>,
) -> Result<String, String> {
    let mut policy = replace_resources(policy, arn, notes)?;
    let old_account = arn.split(':').nth(4).unwrap_or_default();
    if old_account.len() == 12 {
        let replaced = replace_account(&policy, old_account, account);
        if replaced != policy {
            notes.push(format!("in its policy, {account} replaces {old_account}"));
        }
        policy = replaced;
    }
    if arn.rsplit_once('/').is_some_and(|(_, id)| policy.contains(id)) {
        notes.push("its policy still has the old key's id: check its conditions".into());
    }
    Ok(policy)
}

/// The copy has another ARN. A key policy applies only to its own key, so a resource that matches
/// the original becomes `*`. A policy without such a change keeps its layout.
fn replace_resources(policy: &str, arn: &str, notes: &mut Vec<String>) -> Result<String, String> {
    // The plan reports a malformed policy. Writing it again could hide a repeated element.
    let (Ok(mut document), Ok(_)) =
        (serde_json::from_str::<Value>(policy), Document::parse(Kind::Key, policy))
    else {
        return Ok(policy.to_owned());
    };
    let statements = items(&mut document["Statement"]).iter_mut().filter_map(Value::as_object_mut);
    let elements = statements.flatten().filter(|(name, _)| name.ends_with("Resource"));
    let mut is_changed = false;
    for resource in elements.flat_map(|(_, resources)| items(resources)) {
        let new = match resource.as_str() {
            None | Some("*" | NO_KEY) => continue,
            Some(old) if old.contains("${") => {
                return Err(format!("the resource {old} has a variable, and may not match a copy"));
            }
            Some(old) if matches_resource(old, arn) => "*",
            Some(old) if old.contains(['*', '?']) => NO_KEY,
            Some(_) => continue,
        };
        let note = format!("in its policy, \"{new}\" replaces the resource {resource}");
        if !notes.contains(&note) {
            notes.push(note);
        }
        (*resource, is_changed) = (new.into(), true);
    }
    Ok(if is_changed { document.to_string() } else { policy.to_owned() })
}

fn items(one_or_list: &mut Value) -> &mut [Value] {
    match one_or_list {
        Value::Array(items) => items,
        one => std::slice::from_mut(one),
    }
}

/// Replaces an account id where it is a whole string, or the account of an ARN.
fn replace_account(policy: &str, old: &str, new: &str) -> String {
    let replace = |text: String, mark| {
        text.replace(&format!("{mark}{old}{mark}"), &format!("{mark}{new}{mark}"))
    };
    ['"', ':'].into_iter().fold(policy.to_owned(), replace)
}

#[cfg(test)]
mod tests;
