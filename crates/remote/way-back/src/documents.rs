//! Compares and edits policies. The unit is a *clause*: a statement with one principal, one action and
//! one resource, because an intruder can also add to the lists of an existing statement.

use std::collections::{BTreeMap, BTreeSet};

use keystead_policy::{NamedPrincipal, default_key_policy, matches_action};
use keystead_types::PARTITION;
use serde_json::{Value, json};

use crate::event::{account_of, items, text};
use crate::setting::Kind;

/// A statement whose clauses would be larger together is divided only by its principals.
const MAX_BYTES_OF_CLAUSES: usize = 200_000;
/// About what a clause has besides its conditions.
const BYTES_OF_CLAUSE: usize = 100;
const PUT_KEY_POLICY: &str = "kms:PutKeyPolicy";

/// By their text, which serves to compare them.
pub(crate) type Clauses = BTreeMap<String, Value>;

/// Returns `null` for a policy that the record has truncated.
pub(crate) fn parse(policy: &str) -> Value {
    serde_json::from_str(policy).unwrap_or_default()
}

pub(crate) fn default_policy(account: &str) -> Value {
    account.parse().map_or(Value::Null, |account| parse(&default_key_policy(account)))
}

/// Returns a trust policy that lets nobody in. IAM takes no policy without a statement.
pub(crate) fn trust_in_nobody() -> Value {
    let statement = json!({ "Effect": "Deny", "Principal": { "AWS": "*" }, "Action": "sts:*" });
    json!({ "Version": "2012-10-17", "Statement": [statement] })
}

pub(crate) fn root_of(account: &str) -> String {
    format!("arn:{PARTITION}:iam::{account}:root")
}

pub(crate) fn clauses(policy: Option<&Value>) -> Clauses {
    let statements = policy.map(|policy| items(&policy["Statement"])).unwrap_or_default();
    statements.iter().flat_map(clauses_of_statement).collect()
}

fn clauses_of_statement(statement: &Value) -> Clauses {
    let Some(mut members) = statement.as_object().cloned() else { return Clauses::new() };
    members.remove("Sid");
    members.sort_keys();
    let principals = principals(&statement["Principal"]);
    let mut lists = vec![("Principal", principals.as_slice())];
    let others = ["Action", "Resource"].map(|name| (name, items(&statement[name])));
    let count = lists.iter().chain(&others).map(|(_, list)| list.len().max(1)).product::<usize>();
    let bytes = BYTES_OF_CLAUSE + statement["Condition"].to_string().len();
    if count.saturating_mul(bytes) <= MAX_BYTES_OF_CLAUSES {
        lists.extend(others);
    }
    let mut clauses = vec![Value::Object(members)];
    for (name, list) in lists.into_iter().filter(|(_, list)| !list.is_empty()) {
        let with_item = |clause: &Value, item: &Value| {
            let mut clause = clause.clone();
            clause[name] = item.clone();
            clause
        };
        let divided =
            clauses.iter().flat_map(|clause| list.iter().map(move |item| with_item(clause, item)));
        clauses = divided.collect();
    }
    clauses.into_iter().map(|clause| (clause.to_string(), clause)).collect()
}

/// Returns each principal of an element as an element of its own, in one spelling.
fn principals(element: &Value) -> Vec<Value> {
    if *element == "*" {
        return vec![json!({ "AWS": "*" })];
    }
    let mut principals = Vec::new();
    for (kind, names) in element.as_object().into_iter().flatten() {
        for name in items(names).iter().map(text) {
            let is_account = kind == "AWS" && name.bytes().all(|byte| byte.is_ascii_digit());
            let name = if is_account { root_of(name) } else { name.to_owned() };
            principals.push(json!({ kind: name }));
        }
    }
    principals
}

/// Whether two policies differ only in their spelling.
pub(crate) fn is_same(one: Option<&Value>, other: Option<&Value>) -> bool {
    // Only this version of the language replaces variables.
    let has_variables = |policy: Option<&Value>| {
        policy.is_some_and(|policy| {
            policy["Version"] == "2012-10-17" && policy.to_string().contains("${")
        })
    };
    one == other
        || (has_variables(one) == has_variables(other)
            && clauses(one).keys().eq(clauses(other).keys()))
}

pub(crate) fn is_allow(clause: &Value) -> bool {
    clause["Effect"] == "Allow"
}

pub(crate) fn covers_action(clause: &Value, action: &str) -> bool {
    let lists = |name: &str| {
        items(&clause[name]).iter().any(|pattern| matches_action(text(pattern), action))
    };
    if clause["NotAction"].is_null() { lists("Action") } else { !lists("NotAction") }
}

/// Returns `policy` without the clauses for which `is_removed` holds, and with `added`. A statement
/// that loses nothing stays as it is.
fn edit(policy: &Value, is_removed: impl Fn(&str, &Value) -> bool, added: Vec<Value>) -> Value {
    let mut statements = Vec::new();
    for statement in items(&policy["Statement"]) {
        let mut kept = clauses_of_statement(statement);
        let count = kept.len();
        kept.retain(|key, clause| !is_removed(key, clause));
        if kept.len() == count {
            statements.push(statement.clone());
        } else {
            statements.extend(join(kept.into_values()));
        }
    }
    statements.extend(join(added));
    let mut edited = if policy.is_object() { policy.clone() } else { json!({}) };
    edited["Statement"] = statements.into();
    edited
}

/// Makes one statement of the clauses that differ only in their action.
fn join(clauses: impl IntoIterator<Item = Value>) -> Vec<Value> {
    let mut statements = BTreeMap::<String, (Value, Vec<Value>)>::new();
    for mut clause in clauses {
        let action = clause.as_object_mut().and_then(|members| members.remove("Action"));
        let (_, actions) = statements.entry(clause.to_string()).or_insert((clause, Vec::new()));
        actions.extend(action.iter().flat_map(items).cloned());
    }
    let complete = |(mut statement, actions): (Value, Vec<Value>)| {
        if !actions.is_empty() {
            statement["Action"] = actions.into();
        }
        statement
    };
    statements.into_values().map(complete).collect()
}

/// Somebody has replaced the intruder's policy with `edited`. Returns what that edit would have made
/// of the `earlier` policy, or `None` if it has already dealt with the intruder's change.
pub(crate) fn merge(earlier: Option<&Value>, of_intruder: &Value, edited: &Value) -> Option<Value> {
    let earlier = clauses(earlier);
    let of_intruder = clauses(Some(of_intruder));
    let now = clauses(Some(edited));
    let mut added =
        BTreeSet::from_iter(of_intruder.keys().filter(|key| !earlier.contains_key(*key)));
    // The editor has read an ARN where the intruder wrote a unique id, and any new one may be it.
    let by_unique_id =
        added.iter().filter(|key| !now.contains_key(**key)).map(|key| &of_intruder[*key]);
    let by_unique_id =
        by_unique_id.filter(|clause| is_unique_id(text(&clause["Principal"]["AWS"])));
    let by_unique_id = BTreeSet::from_iter(by_unique_id.map(without_principal));
    let new = now.iter().filter(|(key, _)| !earlier.contains_key(*key));
    added.extend(
        new.filter(|(_, clause)| by_unique_id.contains(&without_principal(clause)))
            .map(|(key, _)| key),
    );
    let is_lost = |key: &String| !of_intruder.contains_key(key) && !now.contains_key(key);
    let lost = earlier.iter().filter(|(key, _)| is_lost(key)).map(|(_, clause)| clause.clone());
    let mut lost = Vec::from_iter(lost);
    let keeps_addition = added.iter().any(|key| now.contains_key(*key));
    // Whoever has removed the intruder's clauses has seen who is allowed, but may have missed a Deny.
    if !keeps_addition && !added.is_empty() {
        lost.retain(|clause| !is_allow(clause));
    }
    if !keeps_addition && lost.is_empty() {
        return None;
    }
    Some(edit(edited, |key, _| added.contains(&key.to_owned()), lost))
}

/// Returns a text for a clause that stays the same if a user or a role gets another name.
fn lasting_text(clause: &Value) -> String {
    let name = text(&clause["Principal"]["AWS"]);
    let can_change = is_unique_id(name) || Kind::of_principal(name).is_some();
    if can_change { without_principal(clause) } else { clause.to_string() }
}

/// Returns the [`lasting_text`] of each clause that only `later` has.
pub(crate) fn additions(earlier: Option<&Value>, later: Option<&Value>) -> BTreeSet<String> {
    let earlier = clauses(earlier);
    let added = clauses(later).into_iter().filter(|(key, _)| !earlier.contains_key(key));
    added.map(|(_, clause)| lasting_text(&clause)).collect()
}

/// Returns `earlier` without the Allows that `later` lacks, if they are among these [`additions`].
pub(crate) fn without_lost_allows(
    earlier: &Value,
    later: &Value,
    additions: &BTreeSet<String>,
) -> Value {
    let kept = clauses(Some(later));
    let is_removed = |key: &str, clause: &Value| {
        is_allow(clause) && !kept.contains_key(key) && additions.contains(&lasting_text(clause))
    };
    edit(earlier, is_removed, Vec::new())
}

fn is_unique_id(name: &str) -> bool {
    matches!(NamedPrincipal::parse_aws(name), Ok(NamedPrincipal::UniqueId(_)))
}

fn without_principal(clause: &Value) -> String {
    let mut clause = clause.clone();
    clause["Principal"].take();
    clause.to_string()
}

/// Returns the accounts, ARNs and unique ids in the `Principal` elements of a policy.
pub(crate) fn named_principals(policy: &Value) -> impl Iterator<Item = &str> {
    let statements = items(&policy["Statement"]).iter();
    statements.flat_map(|statement| items(&statement["Principal"]["AWS"])).map(text)
}

/// Returns a policy with the clauses of both.
pub(crate) fn union(policy: Option<&Value>, other: &Value) -> Value {
    let mut added = clauses(policy);
    let present = clauses(Some(other));
    added.retain(|key, _| !present.contains_key(key));
    edit(other, |_, _| false, added.into_values().collect())
}

/// Returns `policy` with the ARNs that `rename` gives to its principals. `None` removes a principal.
pub(crate) fn with_principals(policy: &Value, rename: impl Fn(&str) -> Option<String>) -> Value {
    if named_principals(policy).all(|name| rename(name).as_deref() == Some(name)) {
        return policy.clone();
    }
    let mut outdated = clauses(Some(policy));
    outdated.retain(|_, clause| {
        clause["Principal"]["AWS"].as_str().is_some_and(|arn| rename(arn).as_deref() != Some(arn))
    });
    let renamed = outdated.values().cloned().filter_map(|mut clause| {
        clause["Principal"]["AWS"] = rename(text(&clause["Principal"]["AWS"]))?.into();
        Some(clause)
    });
    edit(policy, |key, _| outdated.contains_key(key), renamed.collect())
}

pub(crate) fn has_statements(policy: &Value) -> bool {
    !items(&policy["Statement"]).is_empty()
}

fn allows_stranger(clause: &Value, account: &str) -> bool {
    let is_other_account = |name: &str| account_of(name) != account;
    let is_stranger = clause["Principal"]["AWS"].as_str().is_some_and(is_other_account);
    is_allow(clause) && (is_stranger || !clause["NotPrincipal"].is_null())
}

/// Returns a trust policy without what it allows to other accounts, unless nothing is left.
pub(crate) fn without_strangers(policy: &Value, account: &str) -> Option<Value> {
    let edited = edit(policy, |_, clause| allows_stranger(clause, account), Vec::new());
    Some(edited).filter(has_statements)
}

/// Returns a key policy that allows other accounts nothing, and that its own account can change.
pub(crate) fn key_policy_without_strangers(policy: &Value, account: &str) -> Value {
    let is_removed = |_: &str, clause: &Value| {
        allows_stranger(clause, account)
            || (!is_allow(clause) && covers_action(clause, PUT_KEY_POLICY))
    };
    let mut added = Vec::new();
    if !lets_account_manage(policy, account) {
        added.extend(clauses(Some(&default_policy(account))).into_values());
    }
    edit(policy, is_removed, added)
}

/// Whether a statement lets the account's administrators replace the key policy.
pub(crate) fn lets_account_manage(policy: &Value, account: &str) -> bool {
    let root = root_of(account);
    clauses(Some(policy)).values().any(|clause| {
        let principal = text(&clause["Principal"]["AWS"]);
        let is_for_all = clause["Condition"].is_null() && clause["Resource"] == "*";
        let is_for_account = principal == root || principal == "*";
        is_allow(clause) && is_for_all && is_for_account && covers_action(clause, PUT_KEY_POLICY)
    })
}

/// Whether those who could replace the `wanted` key policy may be unable to replace the `present` one.
pub(crate) fn may_lock_out(present: &Value, wanted: &Value, account: &str) -> bool {
    let managing = |policy: &Value| {
        let mut all = clauses(Some(policy));
        all.retain(|_, clause| covers_action(clause, PUT_KEY_POLICY));
        all
    };
    let now = managing(present);
    let before = managing(wanted);
    let has_new_deny =
        now.iter().any(|(key, clause)| !is_allow(clause) && !before.contains_key(key));
    let keeps_managers = !before.is_empty() && before.keys().all(|key| now.contains_key(key));
    has_new_deny || !(keeps_managers || lets_account_manage(present, account))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACCOUNT: &str = "111122223333";

    fn allow(principals: &[&str]) -> Value {
        let principal = json!({ "AWS": principals });
        json!({ "Effect": "Allow", "Principal": principal, "Action": "kms:*", "Resource": "*" })
    }

    fn deny() -> Value {
        json!({ "Effect": "Deny", "Principal": "*", "Action": "kms:Put*", "Resource": "*" })
    }

    fn policy(statements: &[Value]) -> Value {
        json!({ "Version": "2012-10-17", "Statement": statements })
    }

    #[test]
    fn a_merge_keeps_the_edit_and_reverses_the_intruder() {
        let earlier = policy(&[allow(&[ACCOUNT]), deny()]);
        let of_intruder = policy(&[allow(&[ACCOUNT, "thief"])]);
        let edited = policy(&[allow(&[ACCOUNT, "thief", "maria"])]);
        let merged = merge(Some(&earlier), &of_intruder, &edited);
        assert!(is_same(merged.as_ref(), Some(&policy(&[allow(&[ACCOUNT, "maria"]), deny()]))));
    }

    #[test]
    fn after_an_edit_that_drops_the_intruder_only_a_lost_deny_returns() {
        let of_intruder = policy(&[allow(&["thief"])]);
        let edited = policy(&[allow(&["maria"])]);
        assert_eq!(merge(Some(&policy(&[allow(&[ACCOUNT])])), &of_intruder, &edited), None);
        let merged = merge(Some(&policy(&[allow(&[ACCOUNT]), deny()])), &of_intruder, &edited);
        assert!(is_same(merged.as_ref(), Some(&policy(&[allow(&["maria"]), deny()]))));
    }

    #[test]
    fn a_unique_id_that_an_edit_has_as_an_arn_is_still_the_intruders() {
        let earlier = policy(&[allow(&[ACCOUNT])]);
        let of_intruder = policy(&[allow(&[ACCOUNT, "AIDAQ3EGVXKZ7NEXAMPLE"])]);
        let edited = policy(&[allow(&[ACCOUNT, "arn:aws:iam::444455556666:user/thief"]), deny()]);
        let merged = merge(Some(&earlier), &of_intruder, &edited);
        assert!(is_same(merged.as_ref(), Some(&policy(&[allow(&[ACCOUNT]), deny()]))));
    }

    #[test]
    fn the_version_of_the_language_counts_where_it_decides_on_variables() {
        let mut denial = deny();
        denial["Condition"] = json!({ "StringEquals": { "aws:username": "${aws:userid}" } });
        for (statement, is_same_in_both) in [(deny(), true), (denial, false)] {
            let older = json!({ "Version": "2008-10-17", "Statement": statement });
            assert_eq!(is_same(Some(&older), Some(&policy(&[statement]))), is_same_in_both);
        }
    }

    #[test]
    fn a_lockout_comes_from_a_new_deny_or_a_lost_allow() {
        let wanted = default_policy(ACCOUNT);
        let locks_out = |statements: &[Value]| may_lock_out(&policy(statements), &wanted, ACCOUNT);
        assert!(!locks_out(&[allow(&[ACCOUNT, "thief"])]));
        assert!(locks_out(&[allow(&["thief"])]));
        assert!(locks_out(&[allow(&[ACCOUNT]), deny()]));
    }
}
