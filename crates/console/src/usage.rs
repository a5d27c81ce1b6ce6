//! Who used a key in the last 30 days, by the audit trail.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use keystead_aws_client::now;
use keystead_cloudtrail::Filter;
use keystead_cloudtrail::messages::{Search, Searched};
use keystead_review_api::PrincipalKind;
use keystead_types::{CryptographicOperation, UnixMillis};
use serde_json::Value;

use crate::backend::Backend;
use crate::form::link;
use crate::plot::Plot;
use crate::text::{DAY_MS, Time};

const DAYS: u64 = 30;
/// A busy key has too many records to read. The others are only searched for certain principals.
const MAX_RECORDS: usize = 5000;
const MAX_PAGES: usize = 10;
const MAX_PROBES: usize = 25;

#[derive(Default)]
pub(crate) struct Usage {
    callers: BTreeMap<String, CallerUse>,
    /// The uses and the failures of each day, by days since the epoch.
    days: BTreeMap<u64, (u32, u32)>,
    /// If older records were not read: the time of the oldest that was.
    pub counted_since: Option<u64>,
    /// The principals of which the older records have no use either.
    probed: BTreeSet<String>,
    /// Why records may be missing.
    pub warnings: BTreeSet<String>,
}

#[derive(Default, Clone)]
pub(crate) struct CallerUse {
    pub principal: String,
    pub uses: u64,
    pub failures: u64,
    pub last_use: Option<u64>,
    pub operations: BTreeSet<String>,
    /// A link to the explanation of the latest denial.
    pub denial: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    At(u64),
    Never,
    Unknown,
}

impl Usage {
    /// `expected` are the principals of which the caller wants to know whether they used the key.
    pub async fn read(backend: &Backend, key_arn: &str, expected: &[&str]) -> Result<Self> {
        let operations = CryptographicOperation::ALL.iter().map(ToString::to_string).collect();
        let filter = Filter { key: Some(key_arn.to_owned()), operations, ..Filter::default() };
        let since = Some(now().0.saturating_sub(DAYS * DAY_MS) / 1000);
        let mut search = Search { filter, since, limit: MAX_RECORDS, ..Search::default() };
        let (mut usage, mut oldest) = (Self::default(), now().0);
        for _ in 0..MAX_PAGES {
            let searched = backend.search(search.clone()).await?;
            usage.warnings.extend(warnings(&searched));
            let times =
                searched.page.records.iter().filter_map(|found| usage.add(&found.line, key_arn));
            oldest = times.fold(oldest, u64::min);
            (search.after, search.limit) =
                (searched.page.next, search.limit.saturating_sub(searched.page.records.len()));
            if search.after.is_none() || search.limit == 0 {
                break;
            }
        }
        usage.counted_since = search.after.map(|_| oldest);
        let unseen =
            expected.iter().filter(|name| search.after.is_some() && usage.last_use(name).is_none());
        for principal in unseen.take(MAX_PROBES).copied().collect::<Vec<_>>() {
            (search.filter.principal, search.filter.result, search.limit) =
                (Some(principal.to_owned()), Some("Success".to_owned()), 1);
            let page = backend.search(search.clone()).await?.page;
            match page
                .records
                .first()
                .and_then(|found| serde_json::from_str::<Value>(&found.line).ok())
            {
                Some(record) => usage.caller(principal.to_owned()).last_use = time_of(&record),
                None if page.next.is_none() => drop(usage.probed.insert(principal.to_owned())),
                None => {}
            }
        }
        Ok(usage)
    }

    /// Counts a record, and returns its time. The newest come first.
    fn add(&mut self, line: &str, key_arn: &str) -> Option<u64> {
        let record: Value = serde_json::from_str(line).ok()?;
        let (time, error) = (time_of(&record)?, record["errorCode"].as_str());
        if error == Some("DryRunOperationException") {
            return Some(time);
        }
        let day = self.days.entry(time / DAY_MS).or_default();
        *(if error.is_none() { &mut day.0 } else { &mut day.1 }) += 1;
        let caller = self.caller(principal_of(&record));
        if error.is_none() {
            caller.uses += 1;
            caller.last_use.get_or_insert(time);
            caller.operations.extend(record["eventName"].as_str().map(str::to_owned));
        } else {
            caller.failures += 1;
            caller.denial =
                caller.denial.take().or_else(|| explanation_link(&record, Some(key_arn)));
        }
        Some(time)
    }

    fn caller(&mut self, principal: String) -> &mut CallerUse {
        self.callers
            .entry(principal.clone())
            .or_insert(CallerUse { principal, ..CallerUse::default() })
    }

    fn last_use(&self, principal: &str) -> Option<u64> {
        self.callers.get(principal)?.last_use
    }

    pub fn by(&self, principal: &str, kind: PrincipalKind) -> Use {
        // The trail names only the account of a foreign caller, and sessions count for their role.
        let is_exact = matches!(
            kind,
            PrincipalKind::Root
                | PrincipalKind::User
                | PrincipalKind::Role
                | PrincipalKind::Service
        );
        let account =
            format!("arn:aws:iam::{}:root", principal.split(':').nth(4).unwrap_or_default());
        let name = if kind == PrincipalKind::Foreign { &account } else { principal };
        let is_complete = self.warnings.is_empty()
            && (self.counted_since.is_none() || self.probed.contains(name));
        match self.last_use(name) {
            Some(time) => Use::At(time),
            None if is_complete && (is_exact || kind == PrincipalKind::Foreign) => Use::Never,
            None => Use::Unknown,
        }
    }

    /// Returns the callers, the latest first.
    pub fn callers(&self) -> Vec<&CallerUse> {
        let mut callers: Vec<_> = self.callers.values().collect();
        callers.sort_by_key(|caller| std::cmp::Reverse((caller.last_use, caller.uses)));
        callers
    }

    pub fn plot(&self) -> Plot {
        let today = now().0 / DAY_MS;
        let point = |day: u64| {
            let (uses, failures) = self.days.get(&day).copied().unwrap_or_default();
            ((day * DAY_MS).day(), f64::from(uses), f64::from(failures))
        };
        Plot::new(
            "Calls per day",
            &Vec::from_iter((today.saturating_sub(DAYS)..=today).map(point)),
            |count| format!("{count:.0}"),
        )
    }
}

/// Returns the reasons why a page of records may lack some.
pub(crate) fn warnings(searched: &Searched) -> impl Iterator<Item = String> {
    let gaps = searched
        .page
        .gaps
        .iter()
        .map(|gap| format!("member {} lacks records: {}", gap.member, gap.cause));
    searched.failures.iter().cloned().chain(gaps)
}

pub(crate) fn time_of(record: &Value) -> Option<u64> {
    Some(record["eventTime"].as_str()?.parse::<UnixMillis>().ok()?.0)
}

/// Returns the caller of a record as policies name it. A session stands for its role.
pub(crate) fn principal_of(record: &Value) -> String {
    let identity = &record["userIdentity"];
    let role = identity["sessionContext"]["sessionIssuer"]["arn"]
        .as_str()
        .filter(|_| identity["type"] == "AssumedRole");
    let name =
        role.or(identity["arn"].as_str()).or(identity["invokedBy"].as_str()).map(str::to_owned);
    let account =
        || identity["accountId"].as_str().map(|account| format!("arn:aws:iam::{account}:root"));
    name.or_else(account)
        .unwrap_or_else(|| identity["type"].as_str().unwrap_or("unknown").to_owned())
}

/// Returns the key that a record is about.
pub(crate) fn key_of(record: &Value) -> Option<&str> {
    let resources = record["resources"].as_array().into_iter().flatten();
    let mut arns = resources.filter_map(|resource| resource["ARN"].as_str());
    arns.find(|arn| arn.starts_with("arn:aws:kms:") && arn.contains(":key/"))
        .or(record["requestParameters"]["keyId"].as_str())
}

/// For the denial of an action on a key: returns a link that asks the same question again.
pub(crate) fn explanation_link(record: &Value, key: Option<&str>) -> Option<String> {
    if record["errorCode"] != "AccessDenied" || record["eventSource"] != "kms.amazonaws.com" {
        return None;
    }
    // ReEncrypt has two actions. The message names the one that was denied.
    let named = record["errorMessage"]
        .as_str()
        .and_then(|text| text.split(' ').find(|word| word.starts_with("kms:")));
    let action = named
        .map(str::to_owned)
        .or_else(|| Some(format!("kms:{}", record["eventName"].as_str()?)))?;
    let pairs = record["requestParameters"]["encryptionContext"].as_object().into_iter().flatten();
    let mut context: Vec<_> = pairs
        .map(|(name, value)| {
            format!("kms:EncryptionContext:{name}={}", value.as_str().unwrap_or_default())
        })
        .collect();
    let address =
        record["sourceIPAddress"].as_str().filter(|text| text.parse::<std::net::IpAddr>().is_ok());
    context.extend(address.map(|address| format!("aws:SourceIp={address}")));
    let fields = [
        ("id", key.or(key_of(record))?),
        ("principal", &principal_of(record)),
        ("action", &action),
        ("context", &context.join("\n")),
    ];
    Some(link("explain", &fields))
}
