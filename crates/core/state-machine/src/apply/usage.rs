//! Adds a member's counts of key usage, and keeps all counts within their limits.

use prost::Message;

use super::{OpResult, Refusal, done, trails};
use crate::proto::{self, DayCount, TrailRecord, UsageCaller, UsageRecord};
use crate::rows::UsageRow;
use crate::transition::Transition;
use crate::usage::UsageCounts;

/// Once a key has this many rows in a period, further sessions count for their role.
const ROWS_WITH_SESSIONS: usize = 100;
/// Once it has this many, further rows do not name their person.
const ROWS_WITH_PEOPLE: usize = 400;
/// Once it has this many, further rows do not name their key material.
const ROWS_WITH_MATERIAL: usize = 500;
/// Once it has this many, further callers count together.
const ROWS_PER_KEY: usize = 1000;
/// Stands for the principal and the operation of those callers.
const OTHERS: &str = "*";
const EXPIRED_ROWS_PER_COMMAND: usize = 1000;

pub(super) fn count(next: &mut Transition<'_>, op: &proto::CountUsage) -> OpResult {
    // No member reports a tree that ended before cluster version 11.
    let trail = next.view.audit.trail(&op.origin).cloned().unwrap_or_else(|| TrailRecord {
        origin: op.origin.clone(),
        since: op.since,
        closed: true,
        ended: trails::now(next),
        ..TrailRecord::default()
    });
    if trail.counted.clone().unwrap_or_default() != op.from.clone().unwrap_or_default() {
        return Err(Refusal::Stale);
    }
    trails::put(next, TrailRecord { counted: op.to.clone(), ..trail });
    let kept_since = next.view.certain_clock().seconds().saturating_sub(UsageCounts::KEPT_SECONDS);
    let first_period = kept_since / UsageCounts::PERIOD_SECONDS;
    let expired = next.view.audit.usage.rows.keys().take_while(|row| row.period < first_period);
    for row in Vec::from_iter(expired.take(EXPIRED_ROWS_PER_COMMAND).copied()) {
        next.remove_usage(row);
    }
    // A node with a wrong clock must not begin periods that never expire.
    let latest = next.view.clock.seconds() + UsageCounts::DAY_SECONDS;
    for UsageRecord { key, caller, days } in &op.counts {
        for day in days.iter().filter(|day| day.first >= first_period * UsageCounts::PERIOD_SECONDS)
        {
            let day = DayCount { first: day.first.min(latest), last: day.last.min(latest), ..*day };
            add(next, key, caller.clone().unwrap_or_default(), day);
        }
    }
    Ok(done())
}

fn add(next: &mut Transition<'_>, key: &str, caller: UsageCaller, new: DayCount) {
    let (usage, period) = (&next.view.audit.usage, new.first / UsageCounts::PERIOD_SECONDS);
    if usage.leaves_out(key, period) {
        return;
    }
    let (row, caller) = choose_row(usage, (key, period), caller);
    let old = usage.rows.get(&row).and_then(|old| UsageRecord::decode(&old[..]).ok());
    let mut days = old.unwrap_or_default().days;
    let day_of = |count: &DayCount| count.first / UsageCounts::DAY_SECONDS;
    match days.binary_search_by_key(&day_of(&new), day_of) {
        Ok(at) => {
            let DayCount { count, first, last } = days[at];
            let count = count.saturating_add(new.count);
            days[at] = DayCount { count, first: first.min(new.first), last: last.max(new.last) };
        }
        Err(at) => days.insert(at, new),
    }
    next.put_usage(row, &UsageRecord { key: key.to_owned(), caller: Some(caller), days });
}

/// Returns the most exact row that the caller has, or for which there is room.
fn choose_row(
    usage: &UsageCounts,
    (key, period): (&str, u64),
    mut caller: UsageCaller,
) -> (UsageRow, UsageCaller) {
    let row_of = |caller: &UsageCaller| UsageRow::new(period, key, &caller.encode_to_vec());
    let fits = |row: &UsageRow, per_key: usize, per_period: usize| {
        usage.rows.contains_key(row)
            || (usage.rows_in(period) < per_period
                && usage.encoded(key, period).nth(per_key - 1).is_none())
    };
    if !caller.session_of.is_empty() {
        let row = row_of(&caller);
        if fits(&row, ROWS_WITH_SESSIONS, UsageCounts::ROWS_PER_PERIOD / 4) {
            return (row, caller);
        }
        caller.principal.clone_from(&caller.session_of);
    }
    if !caller.person_issuer.is_empty() {
        let row = row_of(&caller);
        if fits(&row, ROWS_WITH_PEOPLE, UsageCounts::ROWS_PER_PERIOD / 3) {
            return (row, caller);
        }
        caller.person_issuer.clear();
        caller.person_subject.clear();
        caller.person_name.clear();
    }
    if !caller.material.is_empty() {
        let row = row_of(&caller);
        if fits(&row, ROWS_WITH_MATERIAL, UsageCounts::ROWS_PER_PERIOD / 2) {
            return (row, caller);
        }
        caller.material.clear();
    }
    let row = row_of(&caller);
    if fits(&row, ROWS_PER_KEY, UsageCounts::ROWS_PER_PERIOD) {
        return (row, caller);
    }
    let others = UsageCaller {
        principal: OTHERS.to_owned(),
        operation: OTHERS.to_owned(),
        error: if caller.error.is_empty() { String::new() } else { "Error".to_owned() },
        ..UsageCaller::default()
    };
    (row_of(&others), others)
}
