//! Reads the records that a replay needs, and puts them in order.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use keystead_audit_api::client::{SearchEnd, Transport, search};
use keystead_audit_api::{Filter, Search};

use crate::decisions;
use crate::effects::credentials::revoked_person;
use crate::event::Event;

/// How many records of one search a replay keeps in memory.
pub(crate) const MAX_RECORDS: usize = 100_000;
const OPERATIONS_PER_SEARCH: usize = 100;
const SIGN_IN: &str = "AssumeRoleWithWebIdentity";
const SESSION_OPERATIONS: [&str; 2] = ["AssumeRole", SIGN_IN];
/// After these, the state may lack changes that the trail has.
pub(crate) const ROLLBACKS: [&str; 2] = ["RestoreBackup", "RecoverCluster"];

#[derive(Default)]
pub(crate) struct History {
    /// Oldest first.
    pub events: Vec<Event>,
    /// Whether the trail has every change since the intruder's first one, and the state has too.
    pub is_reliable: bool,
    /// Whether the trail lacks no earlier change either.
    pub is_whole: bool,
    pub lacks_sessions: bool,
    /// Whether the trail shows a restore or a recovery since the intruder's first change.
    pub is_rolled_back: bool,
}

impl History {
    /// Reads the newest changes, and the sessions since the intruder's first change.
    pub async fn read(trail: &mut impl Transport, first_change: u64) -> Result<Self> {
        let mut events = Vec::new();
        let mut is_whole = true;
        // If a search reaches its limit, the history has all changes only after this time.
        let mut cut_at = None;
        let operations = Vec::from_iter(decisions::replayed_operations().chain(ROLLBACKS));
        for operations in operations.chunks(OPERATIONS_PER_SEARCH) {
            let end = add_calls(trail, operations, None, &mut events).await?;
            is_whole &= end.coverage.is_whole() && !end.has_more;
            cut_at = cut_at.max(events.last().filter(|_| end.has_more).map(|event| event.seconds));
        }
        events.retain(|event| Some(event.seconds) > cut_at);
        let end = add_calls(trail, &SESSION_OPERATIONS, Some(first_change), &mut events).await?;
        add_earlier_sign_ins(trail, first_change, &mut events).await?;
        let is_rolled_back = events
            .iter()
            .any(|event| event.seconds >= first_change && ROLLBACKS.contains(&event.operation()));
        Ok(Self {
            events: in_order(events),
            is_reliable: end.coverage.is_whole() && cut_at < Some(first_change) && !is_rolled_back,
            is_whole,
            lacks_sessions: end.has_more,
            is_rolled_back,
        })
    }
}

/// Adds the sign-ins of the people whose revocations do not tell whether they were revoked already.
async fn add_earlier_sign_ins(
    trail: &mut impl Transport,
    first_change: u64,
    events: &mut Vec<Event>,
) -> Result<()> {
    let undecided = events
        .iter()
        .filter(|event| event.seconds >= first_change && event.response()["wasRevoked"].is_null());
    let people = BTreeSet::from_iter(undecided.filter_map(revoked_person));
    if people.is_empty() {
        return Ok(());
    }
    let calls =
        Search { filter: successful(&[SIGN_IN]), until: Some(first_change), ..Search::default() };
    let add = |line: &str| {
        let event = Event::parse(line)?;
        if event.signed_in_person().is_some_and(|person| people.contains(&person)) {
            events.push(event);
        }
        Ok(())
    };
    search(trail, calls, MAX_RECORDS, add).await?;
    Ok(())
}

fn successful(operations: &[&str]) -> Filter {
    Filter {
        operations: operations.iter().copied().map(str::to_owned).collect(),
        result: Some("Success".to_owned()),
        ..Filter::default()
    }
}

/// Adds the successful calls: the first ones after `since`, or else the newest ones.
async fn add_calls(
    trail: &mut impl Transport,
    operations: &[&str],
    since: Option<u64>,
    events: &mut Vec<Event>,
) -> Result<SearchEnd> {
    let filter = successful(operations);
    let calls = Search { filter, since, oldest_first: since.is_some(), ..Search::default() };
    let add = |line: &str| {
        events.extend(Some(Event::parse(line)?).filter(Event::has_effect));
        Ok(())
    };
    search(trail, calls, MAX_RECORDS, add).await
}

/// Sorts by arrival, but changes by the order in which they took effect. Keeps one record of each
/// call, and prefers the caller's own to a copy.
fn in_order(mut events: Vec<Event>) -> Vec<Event> {
    events.sort_by(|one, other| {
        let rank = |event: &Event| event.id() != event.shared_id();
        (one.seconds, one.shared_id(), rank(one)).cmp(&(
            other.seconds,
            other.shared_id(),
            rank(other),
        ))
    });
    let mut seen = BTreeSet::new();
    events.retain(|event| seen.insert(event.shared_id().to_owned()));

    let mut streams = BTreeMap::<u64, Vec<(u64, usize)>>::new();
    for (place, event) in events.iter().enumerate() {
        if let Some(change) = event.change_id() {
            streams.entry(change.stream).or_default().push((change.number, place));
        }
    }
    let mut new_places = Vec::from_iter(0..events.len());
    for mut changes in streams.into_values() {
        let places = Vec::from_iter(changes.iter().map(|(_, place)| *place));
        changes.sort_unstable();
        for ((_, old_place), new_place) in changes.into_iter().zip(places) {
            new_places[old_place] = new_place;
        }
    }
    let placed = BTreeMap::from_iter(new_places.into_iter().zip(events));
    placed.into_values().collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_slow_change_comes_after_the_one_that_overtook_it() {
        let event = |id: &str, change: Option<&str>| {
            let data = json!({ "keysteadChange": change });
            let time = "2027-01-01T00:00:00Z";
            let record = json!({ "eventID": id, "eventTime": time, "additionalEventData": data });
            Event::parse(&record.to_string()).unwrap()
        };
        let events = vec![event("c", Some("1-7")), event("a", Some("1-8")), event("b", None)];
        let sorted = in_order(events);
        assert_eq!(Vec::from_iter(sorted.iter().map(Event::id)), ["c", "b", "a"]);
    }
}
