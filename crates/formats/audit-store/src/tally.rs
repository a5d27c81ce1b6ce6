//! Counts the uses of keys in records: by key, caller, operation, result and day.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::LazyLock;

use keystead_types::{CryptographicOperation, KeyArn, KeyId, Person};
use memchr::memmem::{Finder, FinderRev};
use serde::{Deserialize, Serialize};

use crate::record::{Record, string_at, time_of};

pub const DAY_SECONDS: u64 = 24 * 3600;
/// Once a key has this many counts, further sessions count for their role.
const COUNTS_WITH_SESSIONS: usize = 200;
const MATERIAL_PREFIX_LEN: usize = 16;
const MAX_PATTERNS: usize = 20_000;

/// Who called which operation, and with what result. A text that does not apply is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Caller {
    pub principal: String,
    /// The role or user, if the principal is a session or stands for several of its sessions.
    pub session_of: String,
    pub account: String,
    /// The service that called for the principal.
    pub via: String,
    pub operation: String,
    pub error: String,
    /// The start of the id of the key material, for the operations that can use an old version.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub material: String,
    /// The person behind a session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub person: Option<Person>,
}

impl Caller {
    pub fn can_use_old_versions(operation: &str) -> bool {
        matches!(
            operation,
            "Decrypt" | "ReEncrypt" | "Sign" | "Verify" | "GenerateMac" | "VerifyMac"
        )
    }

    pub fn of(record: &Record<'_>) -> Self {
        let material = record.key_material_id().get(..MATERIAL_PREFIX_LEN);
        let material = material.filter(|_| Self::can_use_old_versions(&record.event_name));
        Self {
            principal: record.principal().to_owned(),
            session_of: record.session_of().to_owned(),
            account: record.user_identity.account_id.to_string(),
            via: record.user_identity.invoked_by.to_string(),
            operation: record.event_name.to_string(),
            error: record.error_code.to_string(),
            material: material.unwrap_or_default().to_owned(),
            person: record.person(),
        }
    }
}

/// A number of calls, and the times of the first and the last in seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Count {
    pub calls: u64,
    pub first: u64,
    pub last: u64,
}

impl Count {
    pub fn one(time: u64) -> Self {
        Self { calls: 1, first: time, last: time }
    }

    pub fn add(&mut self, other: Self) {
        let first = if self.calls == 0 { other.first } else { self.first.min(other.first) };
        *self = Self { calls: self.calls + other.calls, first, last: self.last.max(other.last) };
    }
}

/// Only the records that the owner of a key gets are counted. A key is written as `ACCOUNT/KEY_ID`.
#[derive(Debug, Default)]
pub struct Tally {
    /// For each key, caller and day: a place in `counts`.
    places: BTreeMap<String, BTreeMap<(Caller, u64), usize>>,
    counts: Vec<Count>,
    /// The places of the records with a pattern, so that only the first of them is parsed.
    patterns: BTreeMap<Vec<u8>, Vec<usize>>,
    pattern: Vec<u8>,
    most_of_one_key: usize,
}

impl Tally {
    /// Returns the time of the record, also if it is no use of a key.
    pub fn add(&mut self, line: &[u8]) -> Option<u64> {
        let time = time_of(line)?;
        let is_use = write_pattern(line, &mut self.pattern);
        if is_use == Some(false) {
            return Some(time);
        }
        if let Some(places) = is_use.and_then(|_| self.patterns.get(&self.pattern)) {
            places.iter().for_each(|place| self.counts[*place].add(Count::one(time)));
            return Some(time);
        }
        let record = Record::parse(line)?;
        let places = Vec::from_iter(
            used_keys(&record).into_iter().map(|key| self.count(key, Caller::of(&record), time)),
        );
        if is_use.is_some() && self.patterns.len() < MAX_PATTERNS {
            self.patterns.insert(self.pattern.clone(), places);
        }
        Some(time)
    }

    fn count(&mut self, key: String, caller: Caller, time: u64) -> usize {
        let (places, mut id) = (self.places.entry(key).or_default(), (caller, time / DAY_SECONDS));
        if places.len() >= COUNTS_WITH_SESSIONS
            && !id.0.session_of.is_empty()
            && !places.contains_key(&id)
        {
            id.0.principal.clone_from(&id.0.session_of);
        }
        let place = *places.entry(id).or_insert(self.counts.len());
        self.most_of_one_key = self.most_of_one_key.max(places.len());
        self.counts.resize(self.counts.len().max(place + 1), Count::default());
        self.counts[place].add(Count::one(time));
        place
    }

    /// Returns the number of counts.
    pub fn size(&self) -> usize {
        self.counts.len()
    }

    /// Returns the greatest number of counts that one key has.
    pub fn most_of_one_key(&self) -> usize {
        self.most_of_one_key
    }

    pub fn keys_after(&self, key: &str) -> impl Iterator<Item = &String> {
        self.places.range::<str, _>((Bound::Excluded(key), Bound::Unbounded)).map(|(key, _)| key)
    }

    /// Returns a count for each caller and day.
    pub fn of_key(&self, key: &str) -> impl Iterator<Item = (Caller, Count)> + use<'_> {
        let places = self.places.get(key).into_iter().flatten();
        places.map(|((caller, _), place)| (caller.clone(), self.counts[*place]))
    }
}

/// Copies the parts of a record that decide where it counts: the identity, the day, the operation, the
/// key material, the resources and the account. Returns whether it is a use of a key, or `None` if it must be parsed.
fn write_pattern(line: &[u8], pattern: &mut Vec<u8>) -> Option<bool> {
    const START: &[u8] = br#"{"eventVersion":"1.11","userIdentity":"#;
    /// What lies between the day and the operation.
    const TIME_AND_SOURCE: &str = r#"T00:00:00Z","eventSource":"kms.amazonaws.com","eventName":""#;
    static FIELDS: LazyLock<[Finder<'_>; 4]> = LazyLock::new(|| {
        [r#""eventName":""#, r#""errorCode":""#, r#""resources":["#, r#""recipientAccountId":""#]
            .map(Finder::new)
    });
    let [name, error, resources, account] = &*FIELDS;
    let after = |field: &Finder<'_>, text| Some(field.find(text)? + field.needle().len());
    let line = line.strip_prefix(START)?;
    let (head, rest) = line.split_at(after(name, line)?);
    let operation = string_at(rest, 0)?;
    if operation.parse::<CryptographicOperation>().is_err() {
        return Some(false);
    }
    let (middle, tail) = rest.split_at(after(resources, rest)?);
    if error.find(middle).is_some() {
        return None;
    }
    pattern.clear();
    pattern.extend_from_slice(head.get(..head.len().checked_sub(TIME_AND_SOURCE.len())?)?);
    pattern.extend_from_slice(operation.as_bytes());
    if Caller::can_use_old_versions(operation) {
        pattern.extend_from_slice(material_prefix(operation, middle));
    }
    pattern.extend_from_slice(&tail[..memchr::memchr(b']', tail)?]);
    pattern.extend_from_slice(string_at(tail, after(account, tail)?)?.as_bytes());
    Some(true)
}

/// The search begins at the end, because an encryption context can have the same names.
fn material_prefix<'t>(operation: &str, text: &'t [u8]) -> &'t [u8] {
    static FIELDS: LazyLock<[FinderRev<'_>; 2]> = LazyLock::new(|| {
        [r#""keyMaterialId":""#, r#""sourceKeyMaterialId":""#].map(FinderRev::new)
    });
    let field = &FIELDS[usize::from(operation == "ReEncrypt")];
    let start = field.rfind(text).map(|at| at + field.needle().len());
    start.and_then(|start| text.get(start..start + MATERIAL_PREFIX_LEN)).unwrap_or_default()
}

/// Returns the keys for which a record counts, as `ACCOUNT/KEY_ID`.
/// A request that failed before it found its key has only the name that the caller sent.
pub fn used_keys(record: &Record<'_>) -> Vec<String> {
    if record.event_name.parse::<CryptographicOperation>().is_err() {
        return Vec::new();
    }
    let (owner, requested) = (&record.recipient_account_id, record.requested_key());
    let arns =
        record.resources().map(|(_, name)| name).chain([requested]).flat_map(str::parse::<KeyArn>);
    let own = arns.filter(|arn| arn.account.to_string() == *owner).map(|arn| arn.id);
    let mut keys =
        Vec::from_iter(own.chain(requested.parse::<KeyId>()).map(|id| format!("{owner}/{id}")));
    keys.sort();
    keys.dedup();
    keys
}
