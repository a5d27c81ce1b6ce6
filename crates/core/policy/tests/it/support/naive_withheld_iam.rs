//! The reference evaluator's version of the manual's section "Policies that withhold IAM".

use serde_json::{Value, json};

use super::Case;
use super::naive::{applies, as_list};

const ACTIONS: [&str; 2] = ["keystead:RevokeCredentials", "keystead:ReadmitPerson"];

/// Whether an Allow that applies does not count. `documents` are all policies of its kind.
pub fn is_withheld(case: &Case, documents: &[&Value], allow: &Value) -> bool {
    if !ACTIONS.iter().any(|action| action.eq_ignore_ascii_case(case.action)) {
        return false;
    }
    let names_it = as_list(&allow["Action"])
        .into_iter()
        .filter(|it| *it != "*")
        .any(|pattern| applies(case, &json!({ "Action": pattern, "Resource": "*" }), false));
    let is_denied_on = |kind: &str| {
        let resource = format!("arn:aws:iam::{}:{kind}/any-name", case.owner).leak();
        let in_iam = Case { action: "iam:AnyAction", resource, ..case.clone() };
        documents.iter().any(|document| {
            as_list(&document["Statement"]).into_iter().any(|statement| {
                statement["Effect"] == "Deny"
                    && has_all_of_iam(&statement["Action"])
                    && applies(&in_iam, statement, document["Version"] == "2012-10-17")
            })
        })
    };
    !names_it
        && (has_all_of_iam(&allow["NotAction"]) || ["user", "role"].into_iter().all(is_denied_on))
}

fn has_all_of_iam(patterns: &Value) -> bool {
    let mut patterns = as_list(patterns).into_iter().filter_map(Value::as_str);
    patterns.any(|pattern| ["*", "iam:*", "iam:**"].contains(&pattern.to_lowercase().as_str()))
}
