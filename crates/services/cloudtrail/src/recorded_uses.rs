//! Reads last uses from audit records. The trackers of a node know only the requests of the running
//! process, so this is how uses survive a kill.

use std::collections::BTreeMap;

use keystead_audit_store::{
    HeldTree, LogName, Record, Store, latest_of_each_caller, split_lines, used_keys,
};
use keystead_region::region::RegionServer;
use keystead_region::uses::IdentityUseTracker;
use keystead_state_machine::proto::PersonRecord;
use keystead_state_machine::{IdentityUse, KeyUse, View};
use keystead_types::{Issuer, RequestId, UnixMillis};

/// Tells which records of requests another process wrote: an earlier one, or a former member.
#[derive(Default)]
pub(crate) struct UntrackedRecords {
    /// The size of each tree when this process started, by origin.
    sizes_at_start: BTreeMap<String, u64>,
}

impl UntrackedRecords {
    /// Call this before the first request.
    pub fn new(store: &Store) -> Self {
        let trees = store.holdings().trees.into_iter();
        Self { sizes_at_start: trees.map(|(origin, tree)| (origin, tree.runs.end())).collect() }
    }

    /// Returns the number at which the untracked records of a tree end.
    pub fn end(&self, origin: &str, tree: &HeldTree) -> u64 {
        if LogName::of_origin(origin) != LogName::Requests {
            return 0;
        }
        if !tree.is_written {
            return tree.runs.end();
        }
        self.sizes_at_start.get(origin).copied().unwrap_or_default()
    }
}

/// Adds the uses that the record of a request shows to the trackers.
pub(crate) fn track_request(region: &RegionServer, line: &[u8]) {
    let Some(record) = Record::parse(line) else { return };
    if let Some(found) = identity_use(&record) {
        region.identity_uses.record(found);
    }
    if !record.error_code.is_empty() {
        return;
    }
    if let Some((sign_in, time)) = sign_in(&record, line) {
        region.record_sign_in(&region.view(), sign_in, time);
    }
    for found in used_keys(&record).iter().filter_map(|name| key_use(&record, name)) {
        region.key_uses.record(found);
    }
}

/// Adds to a tracker who made the changes that wait in the state, from the one after `after`.
pub(crate) fn track_changes(tracker: &IdentityUseTracker, view: &View, after: u64, through: u64) {
    let changes = view.audit().changes_after(after).take_while(|one| one.number <= through);
    // What a member adds to the record does not concern its caller or its time.
    let lines = latest_of_each_caller(changes.flat_map(|change| split_lines(&change.record)));
    for found in lines.into_iter().filter_map(|line| identity_use(&Record::parse(line)?)) {
        tracker.record(found);
    }
}

/// `name` is written as `ACCOUNT/KEY_ID`.
fn key_use(record: &Record<'_>, name: &str) -> Option<KeyUse> {
    let (_, key) = name.split_once('/')?;
    Some(KeyUse {
        key: key.parse().ok()?,
        at: exact_time(record)?,
        operation: record.event_name.parse().ok()?,
        request_id: record.request_id.parse().ok()?,
        event_id: record.event_id.parse().ok()?,
    })
}

fn identity_use(record: &Record<'_>) -> Option<IdentityUse> {
    let service = record.event_source.split('.').next()?;
    Some(IdentityUse::new(record.used_identity()?.into(), exact_time(record)?, service.into()))
}

/// Returns the sign-in that the record of a successful request shows.
fn sign_in(record: &Record<'_>, line: &[u8]) -> Option<(PersonRecord, UnixMillis)> {
    let person = record.person()?;
    if record.event_name != "AssumeRoleWithWebIdentity" {
        return None;
    }
    let whole: serde_json::Value = serde_json::from_slice(line).ok()?;
    let session_id = whole.pointer("/responseElements/assumedRoleUser/assumedRoleId")?.as_str()?;
    let (role_id, _) = session_id.split_once(':')?;
    let account = record.recipient_account_id.parse().ok()?;
    let issuer = Issuer::from_url(&person.issuer).ok()?;
    let sign_in =
        PersonRecord::of_sign_in(account, &issuer, &person.subject, &person.name, role_id);
    Some((sign_in, exact_time(record)?))
}

/// `eventTime` has whole seconds. The first 48 bits of the event id have the milliseconds.
fn exact_time(record: &Record<'_>) -> Option<UnixMillis> {
    let rounded: UnixMillis = record.event_time.parse().ok()?;
    let id: RequestId = record.event_id.parse().ok()?;
    let exact = UnixMillis(u64::from_be_bytes(*id.bytes().first_chunk()?) >> 16);
    Some(if exact.seconds() == rounded.seconds() { exact } else { rounded })
}
