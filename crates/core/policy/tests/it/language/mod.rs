//! Tests of the policy language: valid and invalid policies, common pitfalls, and explanations.

mod common_mistakes;
mod edge_cases;
mod explanations;
mod random;
mod refusals;
mod unknown_keys;

use keystead_policy::{Caller, Document, Kind};

const KEY: &str = "arn:aws:kms:us-east-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";

fn parse_key_policy(text: &str) -> Document {
    Document::parse(Kind::Key, text).unwrap()
}

fn policy_with_statement(rest: &str) -> String {
    format!(r#"{{"Version": "2012-10-17", "Statement": [{{{rest}}}]}}"#)
}

fn alice() -> Caller {
    Caller::user("111122223333".parse().unwrap(), "alice")
}
