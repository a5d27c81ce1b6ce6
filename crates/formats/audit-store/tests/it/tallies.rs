//! A tally that recognises records by their bytes counts as one that parses each would.

use std::collections::BTreeMap;

use keystead_audit_store::{DAY_SECONDS, Tally};
use keystead_types::UnixMillis;
use serde_json::json;

use crate::fixture::{START, event_id};

const OWNER: &str = "111122223333";

fn line(
    [principal, operation, error, account]: [&str; 4],
    key: u64,
    time: u64,
    context: &str,
) -> String {
    let identity =
        json!({ "arn": principal, "sessionContext": { "sessionIssuer": { "arn": "role" } } });
    let error = if error.is_empty() { String::new() } else { format!(r#""errorCode":"{error}","#) };
    let (time, key, context) =
        (UnixMillis(time * 1000), event_id(key), json!({ context: context }));
    format!(
        r#"{{"eventVersion":"1.11","userIdentity":{identity},"eventTime":"{time}","eventSource":"kms.amazonaws.com","eventName":"{operation}",{error}"requestParameters":{{"encryptionContext":{context}}},"eventID":"1","resources":[{{"ARN":"arn:aws:kms:eu-west-1:{OWNER}:key/{key}"}}],"recipientAccountId":"{account}"}}"#
    )
}

#[test]
fn each_use_counts_for_its_key_caller_result_and_day() {
    let (mut rng, mut tally, mut expected) =
        (fastrand::Rng::with_seed(1), Tally::default(), BTreeMap::new());
    for _ in 0..5000 {
        let choices: [&[&str]; 4] = [
            &["a", "b"],
            &["Sign", "Verify", "DescribeKey"],
            &["", "", "AccessDenied"],
            &[OWNER, "444455556666"],
        ];
        let call @ [principal, operation, error, account] =
            choices.map(|all| *rng.choice(all).unwrap());
        let (key, time) = (rng.u64(..2), START + rng.u64(..2 * DAY_SECONDS));
        let context = rng
            .choice(["resources", "errorCode", "recipientAccountId", r#"","resources":[]"#])
            .unwrap();
        tally.add(line(call, key, time, context).as_bytes());
        if operation != "DescribeKey" && account == OWNER {
            let names = [&format!("{OWNER}/{}", event_id(key)), principal, operation, error]
                .map(str::to_owned);
            *expected.entry((names, time / DAY_SECONDS)).or_default() += 1;
        }
    }
    let counts = tally.keys_after("").flat_map(|key| {
        tally.of_key(key).map(|(one, count)| {
            (
                ([key.clone(), one.principal, one.operation, one.error], count.last / DAY_SECONDS),
                count.calls,
            )
        })
    });
    assert_eq!(BTreeMap::from_iter(counts), expected);
}

#[test]
fn many_session_names_take_bounded_room() {
    let mut tally = Tally::default();
    for number in 0..3000 {
        tally.add(line([&number.to_string(), "Sign", "", OWNER], 0, START, "").as_bytes());
    }
    let calls = tally.of_key(&format!("{OWNER}/{}", event_id(0))).map(|(_, count)| count.calls);
    assert_eq!((calls.sum::<u64>(), tally.size()), (3000, 201));
}
