//! Counts the records of this node's trees that the replicated counts lack. The state has a position for
//! each tree, so after a crash the node counts from there again, and none of its records counts twice.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_audit_store::{
    Caller, Count, DISORDER_SECONDS, HeldTree, LogName, Span, Store, Tally, is_of_earlier_release,
};
use keystead_state_machine::proto::{
    CountPosition, CountUsage, DayCount, UsageCaller, UsageRecord,
};
use keystead_state_machine::{UsageCounts, View};
use keystead_types::Person;
use serde::{Deserialize, Serialize};

use crate::recorded_uses::UntrackedRecords;

/// A batch takes no further records once it has this many counts.
const MAX_COUNTS: usize = 100_000;
/// A command has all counts of its keys.
const MAX_COUNTS_OF_KEY: usize = 2000;
const COUNTS_PER_COMMAND: usize = 500;
/// A batch that needs several commands waits this long, so that its counts grow and not their number.
const LARGE_BATCH_INTERVAL: Duration = Duration::from_secs(60);
const RECORDS_BETWEEN_CLOCK_READS: u64 = 1024;

type Track = dyn Fn(&[u8]) + Send;

pub(crate) struct Counters {
    by_origin: BTreeMap<String, Counter>,
    untracked: Arc<UntrackedRecords>,
    /// Gets each untracked record when it is counted.
    track: Box<Track>,
}

struct Counter {
    /// The batch that is being reported.
    closed: Option<Batch>,
    open: Batch,
    /// Where the open batch must end, because the state has a part of it.
    limit: Option<u64>,
    is_behind: bool,
    since: u64,
}

struct Batch {
    records: Range<u64>,
    /// About when the tree ended with these records.
    time: u64,
    tally: Tally,
    /// The times of the records that were gone.
    skipped: Span,
    /// Until when retention had dropped records before counting began, or 0.
    expired_until: u64,
    begun: Instant,
}

/// The counts of one key that a member has not reported, from one tree.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Unreported {
    pub origin: String,
    pub records: Range<u64>,
    pub counts: Vec<(Caller, Count)>,
    pub skipped: Span,
    pub expired_until: u64,
    /// Set if later records wait to be counted.
    pub behind_since: Option<u64>,
}

pub(crate) fn position_of(view: &View, origin: &str) -> CountPosition {
    view.audit().trail(origin).and_then(|trail| trail.counted.clone()).unwrap_or_default()
}

pub(crate) fn skipped_of(position: &CountPosition) -> Span {
    let span = Span { earliest: position.skipped_since, latest: position.skipped_until };
    if span.latest > 0 { span } else { Span::default() }
}

/// Returns whether an account has or had this key, which is written as `ACCOUNT/KEY_ID`.
pub(crate) fn is_known(view: &View, key: &str) -> bool {
    let (account, id) = key.split_once('/').unwrap_or_default();
    let found = id.parse().ok().and_then(|id| view.key(&id));
    found.is_some_and(|key| key.account.to_string() == account) || view.audit().usage().has_key(key)
}

impl Counters {
    pub fn new(untracked: Arc<UntrackedRecords>, track: impl Fn(&[u8]) + Send + 'static) -> Self {
        Self { by_origin: BTreeMap::new(), untracked, track: Box::new(track) }
    }

    /// Counts the records that are new. `now` is in seconds. Returns whether it ran out of time.
    pub fn advance(
        &mut self,
        store: &Store,
        view: &View,
        (now, deadline): (u64, Instant),
    ) -> io::Result<bool> {
        let mut trees = store.holdings().trees;
        trees.retain(|origin, tree| {
            // After a handover that was cancelled, the member still counts its tree.
            let is_ours =
                tree.is_written || view.audit().trail(origin).is_none_or(|trail| trail.ended > 0);
            is_ours && LogName::of_origin(origin) != LogName::Changes
        });
        self.by_origin.retain(|origin, counter| {
            trees.contains_key(origin) && counter.continues(&position_of(view, origin))
        });
        let mut has_more = false;
        for (origin, tree) in &trees {
            let counter = self
                .by_origin
                .entry(origin.clone())
                .or_insert_with(|| Counter::new(&position_of(view, origin)));
            let anchor = || {
                view.audit()
                    .anchors()
                    .find(|one| one.origin == *origin)
                    .map(|one| one.time_ms / 1000)
            };
            let has_ended =
                !tree.is_written && counter.open.records.end < tree.runs.end().max(tree.first_kept);
            let latest = has_ended.then(anchor).flatten().unwrap_or(now);
            let untracked_end = self.untracked.end(origin, tree);
            // To parse every record from before the cluster counted would slow an upgrade down.
            let counting_since = view.audit().trails_since().saturating_sub(DISORDER_SECONDS);
            let on_record = |number: u64, time: u64, line: &[u8]| {
                if number < untracked_end && time >= counting_since {
                    (self.track)(line);
                }
            };
            counter.advance(store, (origin, tree), (latest, deadline), on_record)?;
            has_more |= counter.is_behind && !counter.open.is_full();
        }
        Ok(has_more)
    }

    /// Returns whether the last round of counting has left records uncounted.
    pub fn are_behind(&self) -> bool {
        self.by_origin.values().any(|counter| counter.is_behind)
    }

    /// Returns whether only records in the growing block wait. A block is read and checked whole, so
    /// they are cheaper to count later. Retention does not drop them, and each report counts them.
    pub fn can_wait(&self, store: &Store) -> bool {
        let Some((own, first)) = store.log(LogName::Requests).growing_block() else { return false };
        store.holdings().trees.iter().all(|(origin, tree)| {
            let needed = if *origin == own { first } else { tree.runs.end() };
            LogName::of_origin(origin) == LogName::Changes
                || self.by_origin.get(origin).is_some_and(|one| one.open.records.end >= needed)
        })
    }

    /// Closes the batches that are due, or all. Anchor their records before they are reported.
    pub fn close_batches(&mut self, all: bool) {
        for counter in
            self.by_origin.values_mut().filter(|one| one.closed.is_none() && one.limit.is_none())
        {
            let Batch { records, tally, begun, .. } = &counter.open;
            let may_grow = tally.size() > COUNTS_PER_COMMAND
                && !counter.open.is_full()
                && begun.elapsed() < LARGE_BATCH_INTERVAL;
            if !records.is_empty() && (all || !may_grow) {
                counter.close();
            }
        }
    }

    /// Returns the next part of a closed batch that `view` lacks.
    pub fn next_command(&mut self, view: &View) -> Option<CountUsage> {
        self.by_origin.iter_mut().find_map(|(origin, counter)| {
            let from = position_of(view, origin);
            let batch = counter.continues(&from).then_some(counter.closed.as_ref())??;
            let (counts, to) = batch.next_part(view, &from);
            Some(CountUsage {
                origin: origin.clone(),
                from: Some(from),
                to: Some(to),
                counts,
                since: counter.since,
            })
        })
    }

    pub fn unreported(&self, key: &str) -> Vec<Unreported> {
        let mut all = Vec::new();
        for (origin, counter) in &self.by_origin {
            all.extend(counter.closed.iter().chain([&counter.open]).map(|batch| Unreported {
                origin: origin.clone(),
                records: batch.records.clone(),
                counts: batch.tally.of_key(key).collect(),
                skipped: batch.skipped,
                expired_until: batch.expired_until,
                behind_since: counter.is_behind.then_some(counter.open.time),
            }));
        }
        all
    }
}

impl Counter {
    fn new(position: &CountPosition) -> Self {
        let limit = Some(position.batch_end).filter(|end| *end > 0);
        Self {
            closed: None,
            open: Batch::new(position.records, position.time),
            limit,
            is_behind: true,
            since: 0,
        }
    }

    /// Forgets the closed batch once the state has it. Returns `false` if the state has moved otherwise.
    fn continues(&mut self, position: &CountPosition) -> bool {
        self.closed.take_if(|batch| batch.records.end == position.records);
        let end = self.closed.as_ref().map(|batch| batch.records.end).or(self.limit);
        self.closed.as_ref().unwrap_or(&self.open).records.start == position.records
            && (position.batch_end == 0 || Some(position.batch_end) == end)
    }

    fn close(&mut self) {
        let next = Batch::new(self.open.records.end, self.open.time);
        (self.closed, self.limit) = (Some(std::mem::replace(&mut self.open, next)), None);
    }

    /// No record of the tree is later than `now`. `on_record` gets each number, time and line.
    fn advance(
        &mut self,
        store: &Store,
        (origin, tree): (&str, &HeldTree),
        (now, deadline): (u64, Instant),
        on_record: impl Fn(u64, u64, &[u8]),
    ) -> io::Result<()> {
        let (batch, log) = (&mut self.open, LogName::of_origin(origin));
        let end = self.limit.unwrap_or(tree.runs.end().max(tree.first_kept));
        let is_full = |batch: &Batch| batch.is_full() && self.limit.is_none();
        let mut has_stopped = is_full(batch);
        (self.is_behind, self.since) = (true, tree.earliest().min(now));
        if batch.records.end == 0 && tree.first_kept > 0 && tree.earliest() == 0 {
            let first_held = tree.runs.iter().next().map_or(now, |run| run.span.earliest.min(now));
            batch.expired_until = tree.dropped_until.unwrap_or(first_held + DISORDER_SECONDS);
            (batch.records.end, batch.time) = (tree.first_kept.min(end), batch.expired_until);
        }
        if !has_stopped && batch.records.end < end {
            store.read_tree(origin, batch.records.end..end, |number, line| {
                // The plain file may also have records that a tree of requests had.
                let is_counted = log == LogName::Requests || is_of_earlier_release(line);
                let time = is_counted.then(|| batch.tally.add(line)).flatten();
                if let Some(time) = time {
                    on_record(number, time, line);
                }
                batch.skip_to(number, time.unwrap_or(now));
                (batch.records.end, batch.time) = (number + 1, time.unwrap_or(batch.time));
                has_stopped = is_full(batch)
                    || (number % RECORDS_BETWEEN_CLOCK_READS == 1 && Instant::now() > deadline);
                !has_stopped
            })?;
        }
        if !has_stopped {
            batch.skip_to(end, now);
        }
        if batch.records.end >= end && self.limit.is_some() {
            self.close();
            return self.advance(store, (origin, tree), (now, deadline), on_record);
        }
        self.is_behind = batch.records.end < end;
        Ok(())
    }
}

impl Batch {
    fn new(first: u64, time: u64) -> Self {
        Self {
            records: first..first,
            time,
            tally: Tally::default(),
            skipped: Span::default(),
            expired_until: 0,
            begun: Instant::now(),
        }
    }

    fn is_full(&self) -> bool {
        self.tally.size() >= MAX_COUNTS || self.tally.most_of_one_key() >= MAX_COUNTS_OF_KEY
    }

    /// Notes that the records before `number` are gone, unless they were counted.
    fn skip_to(&mut self, number: u64, time: u64) {
        if number > self.records.end {
            let span = Span {
                earliest: self.time.saturating_sub(DISORDER_SECONDS),
                latest: time + DISORDER_SECONDS,
            };
            (self.skipped, self.records.end) = (self.skipped.join(span), number);
        }
    }

    /// Returns the counts of the next keys, and the position after them.
    fn next_part(&self, view: &View, from: &CountPosition) -> (Vec<UsageRecord>, CountPosition) {
        let (mut counts, mut to) =
            (Vec::new(), CountPosition { batch_end: self.records.end, ..from.clone() });
        to.since = to.since.max(self.expired_until);
        let skipped = self.skipped.join(skipped_of(from));
        if !skipped.is_empty() {
            (to.skipped_since, to.skipped_until) = (skipped.earliest, skipped.latest);
        }
        for key in self.tally.keys_after(&from.batch_key) {
            if counts.len() >= COUNTS_PER_COMMAND {
                return (counts, to);
            }
            to.batch_key.clone_from(key);
            // A caller can make up any number of keys, but cannot use them.
            if is_known(view, key)
                || self.tally.of_key(key).any(|(caller, _)| caller.error.is_empty())
            {
                let has_room = |count: &Count| {
                    !view.audit().usage().leaves_out(key, count.first / UsageCounts::PERIOD_SECONDS)
                };
                let kept = self.tally.of_key(key).filter(|(_, count)| has_room(count));
                counts.extend(kept.map(|(caller, count)| to_record(view, key, caller, count)));
            }
        }
        (
            counts,
            CountPosition {
                records: self.records.end,
                time: self.time,
                batch_end: 0,
                batch_key: String::new(),
                ..to
            },
        )
    }
}

fn to_record(
    view: &View,
    key: &str,
    caller: Caller,
    Count { calls, first, last }: Count,
) -> UsageRecord {
    let Caller { principal, session_of, account, via, operation, error, mut material, person } =
        caller;
    if view.cluster_version() < keystead_state_machine::TRANSIT_VERSION {
        material.clear();
    }
    let has_people = view.cluster_version() >= keystead_state_machine::PEOPLE_VERSION;
    let person = person.filter(|_| has_people).unwrap_or_default();
    UsageRecord {
        key: key.to_owned(),
        caller: Some(UsageCaller {
            principal,
            session_of,
            account,
            via,
            operation,
            error,
            material,
            person_issuer: person.issuer,
            person_subject: person.subject,
            person_name: person.name,
        }),
        days: vec![DayCount { count: calls, first, last }],
    }
}

pub(crate) fn from_record(record: UsageRecord) -> (Caller, Vec<Count>) {
    let UsageCaller {
        principal,
        session_of,
        account,
        via,
        operation,
        error,
        material,
        person_issuer,
        person_subject,
        person_name,
    } = record.caller.unwrap_or_default();
    let person = Person { issuer: person_issuer, subject: person_subject, name: person_name };
    let person = Some(person).filter(|person| !person.issuer.is_empty());
    let days = record.days.into_iter().map(|DayCount { count, first, last }| Count {
        calls: count,
        first,
        last,
    });
    (
        Caller { principal, session_of, account, via, operation, error, material, person },
        days.collect(),
    )
}

#[cfg(test)]
mod tests {
    use keystead_audit_store::Retention;
    use keystead_state_machine::proto::command::Operation;
    use keystead_state_machine::proto::{self, Command};
    use keystead_types::{KeyId, UnixMillis};

    use super::*;

    const NOW: u64 = 1_800_000_000;
    const OWNER: &str = "111122223333";

    fn apply(view: &mut View, operation: Operation) {
        let command = Command {
            time_ms: NOW * 1000,
            version: 1,
            operation: Some(operation),
            ..Command::default()
        };
        keystead_state_machine::apply(view, view.applied_index() + 1, &command).unwrap();
    }

    #[test]
    fn each_record_counts_once_when_a_node_crashes_between_the_parts_of_a_batch() {
        let (dir, mut view, mut rng) =
            (tempfile::tempdir().unwrap(), View::empty(), fastrand::Rng::with_seed(1));
        let domain_key = Some(proto::DomainKeyRecord { epoch: 1, ..Default::default() });
        let (cluster_id, region) = (vec![7; 16], "eu-west-1".into());
        apply(
            &mut view,
            Operation::Initialise(proto::Initialise {
                cluster_id,
                region,
                domain_key,
                ..Default::default()
            }),
        );
        let retention = Retention {
            keep_requests_for: NOW,
            keep_changes_for: NOW,
            max_bytes: 1 << 20,
            drops_at_limit: false,
        };
        let (store, time) =
            (Store::open(dir.path(), retention, None).unwrap(), UnixMillis(NOW * 1000));
        let (log, mut counters, mut expected) =
            (store.log(LogName::Requests), Counters::new(Arc::default(), |_| {}), BTreeMap::new());
        let mut interrupted = 0;
        for round in 0..20 {
            for _ in 0..if round < 10 { 900 } else { 0 } {
                let key = KeyId::new(rng.u128(..1500).to_be_bytes(), false);
                let line = format!(
                    r#"{{"eventTime":"{time}","eventName":"Sign","requestParameters":{{"keyId":"{key}"}},"eventID":"1","recipientAccountId":"{OWNER}"}}"#
                );
                log.append((line + "\n").as_bytes(), None).unwrap();
                *expected.entry(format!("{OWNER}/{key}")).or_insert(0) += 1;
            }
            while counters.advance(&store, &view, (NOW, Instant::now())).unwrap() {}
            counters.close_batches(true);
            if let Some(part) = counters.next_command(&view) {
                apply(&mut view, Operation::CountUsage(part));
            }
            if rng.bool() {
                interrupted += position_of(&view, &log.origin()).batch_end.min(1);
                counters = Counters::new(Arc::default(), |_| {});
            }
        }
        assert!(interrupted > 0);
        for (key, calls) in expected {
            let rows = view.audit().usage().of_key(&key, NOW / UsageCounts::PERIOD_SECONDS);
            assert_eq!(rows.map(|row| row.days[0].count).sum::<u64>(), calls);
        }
    }
}
