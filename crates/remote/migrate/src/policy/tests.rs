use serde_json::{Value, json};

use super::{NO_KEY, for_copy};

const ID: &str = "1234abcd-12ab-34cd-56ef-1234567890ab";
const ARN: &str = "arn:aws:kms:eu-west-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";
const OLD_ACCOUNT: &str = "111122223333";
const NEW_ACCOUNT: &str = "444455556666";

/// Returns a policy whose statement has these elements, beside or instead of the usual ones.
fn policy(elements: &Value) -> String {
    let mut statement = json!({ "Effect": "Allow", "Principal": "*", "Action": "kms:*" });
    statement.as_object_mut().unwrap().extend(elements.as_object().unwrap().clone());
    format!("{:#}", json!({ "Version": "2012-10-17", "Statement": [statement] }))
}

fn copy(policy: &str, account: &str) -> (String, Vec<String>) {
    let mut notes = Vec::new();
    (for_copy(policy, ARN, account, &mut notes).unwrap(), notes)
}

#[test]
fn a_resource_matches_the_copy_only_if_it_matched_the_original() {
    let other_key = ARN.replace("1234abcd", "00000000");
    let cases = [
        (json!(ARN), json!("*")),
        (json!("arn:aws:kms:eu-west-1:111122223333:key/*"), json!("*")),
        (json!("arn:aws:kms:us-east-1:111122223333:key/*"), json!(NO_KEY)),
        (json!([other_key, ARN]), json!([other_key, "*"])),
    ];
    for element in ["Resource", "NotResource"] {
        for (old, new) in &cases {
            let (copied, notes) = copy(&policy(&json!({ element: old })), OLD_ACCOUNT);
            let copied: Value = serde_json::from_str(&copied).unwrap();
            assert_eq!(copied["Statement"][0][element], *new, "{element} {old}");
            assert_eq!(notes.len(), 1, "{notes:?}");
        }
    }
}

#[test]
fn a_policy_that_needs_no_change_or_is_malformed_keeps_its_text() {
    let repeated = policy(&json!({ "Resource": "arn:aws:kms:*:*:key/*" }))
        .replace(r#""Effect""#, r#""Effect": "Deny", "Effect""#);
    for text in [policy(&json!({ "Resource": "*" })), repeated, "[1]".into(), "{".into()] {
        assert_eq!(copy(&text, NEW_ACCOUNT), (text, Vec::new()));
    }
}

#[test]
fn a_resource_with_a_variable_prevents_the_copy() {
    let text = policy(&json!({ "Resource": "arn:aws:kms:*:*:key/${aws:username}" }));
    assert!(for_copy(&text, ARN, NEW_ACCOUNT, &mut Vec::new()).is_err());
}

#[test]
fn the_account_is_replaced_in_principals_but_not_inside_other_text() {
    let of_account = |account: &str| {
        let principals = json!([account, format!("arn:aws:iam::{account}:role/r{OLD_ACCOUNT}")]);
        policy(&json!({ "Principal": { "AWS": principals }, "Resource": "*" }))
    };
    let (copied, notes) = copy(&of_account(OLD_ACCOUNT), NEW_ACCOUNT);
    assert_eq!(copied, of_account(NEW_ACCOUNT));
    assert_eq!(notes.len(), 1, "{notes:?}");
}

#[test]
fn a_condition_on_the_old_key_id_stays_and_gets_a_note() {
    let condition = json!({ "StringEquals": { "kms:EncryptionContext:key": ID } });
    let text = policy(&json!({ "Resource": "*", "Condition": condition }));
    let (copied, notes) = copy(&text, NEW_ACCOUNT);
    assert_eq!(copied, text);
    assert_eq!(notes.len(), 1, "{notes:?}");
}
