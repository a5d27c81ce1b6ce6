//! Counts of key usage are added once, and stay within their limits.

use keystead_state_machine::UsageCounts;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{
    CountPosition, CountUsage, DayCount, UsageCaller, UsageRecord,
};

use crate::common::*;

/// Counts one call of today for each key, principal and role.
fn report(node: &TestNode, calls: impl IntoIterator<Item = [String; 3]>) -> Operation {
    let (from, now) = (
        node.view.audit().trail("tree").and_then(|one| one.counted.clone()),
        node.view.clock().seconds(),
    );
    let counts = calls.into_iter().map(|[key, principal, session_of]| UsageRecord {
        key,
        caller: Some(UsageCaller { principal, session_of, ..UsageCaller::default() }),
        days: vec![DayCount { count: 1, first: now, last: now }],
    });
    let to = Some(CountPosition { records: node.view.applied_index(), ..CountPosition::default() });
    Operation::CountUsage(CountUsage {
        origin: "tree".into(),
        from,
        to,
        counts: counts.collect(),
        since: now,
    })
}

fn call(key: impl ToString, principal: impl ToString, role: &str) -> [String; 3] {
    [key.to_string(), principal.to_string(), role.to_owned()]
}

/// Returns the principal and the sum of each row.
fn rows_of(node: &TestNode, key: &str) -> Vec<(String, u64)> {
    let usage = node.view.audit().usage();
    let rows = usage.periods().flat_map(|period| usage.of_key(key, period));
    rows.map(|row| (row.caller.unwrap().principal, row.days.iter().map(|day| day.count).sum()))
        .collect()
}

#[test]
fn a_report_counts_once_and_lasts_400_days() {
    let mut node = TestNode::initialised();
    let first = report(&node, [call("key", "alice", "")]);
    assert_eq!([node.run(first.clone()), node.run(first)], [done(), stale()]);
    for (days, expected) in [(400, vec![("alice".to_owned(), 1)]), (32, Vec::new())] {
        node.advance_clock(days * DAY);
        node.run(report(&node, []));
        node.reload();
        assert_eq!(rows_of(&node, "key"), expected);
    }
}

#[test]
fn many_sessions_hide_no_other_caller_and_many_callers_lose_no_call() {
    let mut node = TestNode::initialised();
    node.run(report(&node, (0..3000).map(|number| call("key", number, "role"))));
    node.run(report(&node, [call("key", "alice", "")]));
    let rows = rows_of(&node, "key");
    assert!(
        rows.len() == 102
            && rows.contains(&("role".into(), 2900))
            && rows.contains(&("alice".into(), 1))
    );
    node.run(report(&node, (0..1000).map(|number| call("key", number, ""))));
    let rows = rows_of(&node, "key");
    assert_eq!((rows.len(), rows.iter().map(|(_, calls)| calls).sum::<u64>()), (1001, 4001));
}

#[test]
fn a_full_period_says_which_keys_it_leaves_out() {
    let mut node = TestNode::initialised();
    node.run(report(&node, (0..UsageCounts::ROWS_PER_PERIOD).map(|key| call(key, "alice", ""))));
    node.run(report(&node, [call("late", "alice", ""), call(0, "bob", "")]));
    let (usage, period) =
        (node.view.audit().usage(), node.view.clock().seconds() / UsageCounts::PERIOD_SECONDS);
    assert!(usage.leaves_out("late", period) && !usage.leaves_out("0", period));
    assert!(rows_of(&node, "0").contains(&("*".into(), 1)));
}
