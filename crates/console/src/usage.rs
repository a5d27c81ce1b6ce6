//! Who used a key in the last 30 days, by the audit trail.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use keystead_audit_api::{Filter, Search, Searched};
use keystead_aws_client::now;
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
    /// The last use by each session, by its ARN.
    sessions: BTreeMap<String, u64>,
    /// The last use by an account that does not own the key.
    foreign_use: Option<u64>,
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
    pub last_error: Option<String>,
    /// A link to the explanation of the latest denial.
    pub denial: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Use {
    At(u64),
    Never,
    Unknown,
}

/// A principal that may use a key.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Who<'a> {
    pub name: &'a str,
    pub kind: PrincipalKind,
    pub created: u64,
}

impl Who<'_> {
    /// Returns its name among the callers, and the text by which a search finds it. Of a foreign
    /// caller, the trail has only the account.
    fn in_trail(self) -> (String, String) {
        let account = account_of(self.name);
        match self.kind {
            PrincipalKind::Foreign => (format!("arn:aws:iam::{account}:root"), account.to_owned()),
            _ => (self.name.to_owned(), self.name.to_owned()),
        }
    }
}

fn account_of(arn: &str) -> &str {
    arn.split(':').nth(4).unwrap_or_default()
}

impl Usage {
    /// `expected` are the principals of which the caller wants to know whether they used the key.
    pub async fn read(backend: &Backend, key_arn: &str, expected: &[Who<'_>]) -> Result<Self> {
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
        let is_unseen =
            |who: &&Who<'_>| who.kind != PrincipalKind::Anyone && usage.last_use(**who).is_none();
        let unseen: Vec<_> = expected.iter().filter(is_unseen).take(MAX_PROBES).collect();
        for (name, text) in
            unseen.into_iter().filter(|_| search.after.is_some()).map(|who| who.in_trail())
        {
            let filter = Filter {
                principal: Some(text),
                result: Some("Success".to_owned()),
                ..search.filter.clone()
            };
            let searched = backend.search(Search { filter, limit: 1, ..search.clone() }).await?;
            usage.warnings.extend(warnings(&searched));
            match searched
                .page
                .records
                .first()
                .and_then(|found| serde_json::from_str(&found.line).ok())
            {
                Some(record) => _ = usage.note_use(&record, key_arn),
                None if searched.page.next.is_none() => _ = usage.probed.insert(name),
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
        if let Some(error) = error {
            let caller = self.caller(principal_of(&record));
            caller.failures += 1;
            caller.last_error.get_or_insert_with(|| error.to_owned());
            caller.denial =
                caller.denial.take().or_else(|| explanation_link(&record, Some(key_arn)));
        } else {
            self.note_use(&record, key_arn).uses += 1;
        }
        Some(time)
    }

    fn note_use(&mut self, record: &Value, key_arn: &str) -> &mut CallerUse {
        let (principal, time) = (principal_of(record), time_of(record));
        if let Some((arn, time)) = record["userIdentity"]["arn"]
            .as_str()
            .filter(|arn| arn.starts_with("arn:aws:sts:"))
            .zip(time)
        {
            self.sessions.entry(arn.to_owned()).or_insert(time);
        }
        if ![account_of(key_arn), ""].contains(&account_of(&principal)) {
            self.foreign_use = self.foreign_use.max(time);
        }
        let caller = self.caller(principal);
        caller.last_use = caller.last_use.max(time);
        caller.operations.extend(record["eventName"].as_str().map(str::to_owned));
        caller
    }

    fn caller(&mut self, principal: String) -> &mut CallerUse {
        self.callers
            .entry(principal.clone())
            .or_insert(CallerUse { principal, ..CallerUse::default() })
    }

    fn last_use(&self, who: Who<'_>) -> Option<u64> {
        let time = match who.kind {
            PrincipalKind::Anyone => self.foreign_use,
            PrincipalKind::Session => self.sessions.get(who.name).copied(),
            _ => self.callers.get(&who.in_trail().0)?.last_use,
        };
        // Records have whole seconds.
        time.filter(|time| time / 1000 >= who.created / 1000)
    }

    pub fn by(&self, who: Who<'_>) -> Use {
        let is_searched = self.counted_since.is_none() || self.probed.contains(&who.in_trail().0);
        match self.last_use(who) {
            Some(time) => Use::At(time),
            None if is_searched
                && self.warnings.is_empty()
                && who.kind != PrincipalKind::Anyone =>
            {
                Use::Never
            }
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
    let (identity, requested) =
        (&record["userIdentity"], record["requestParameters"]["keyId"].as_str());
    let others = [
        ("kms:RequestAlias", requested.and_then(|name| name.get(name.find("alias/")?..))),
        (
            "kms:EncryptionAlgorithm",
            record["requestParameters"]["encryptionAlgorithm"]
                .as_str()
                .filter(|name| *name != "SYMMETRIC_DEFAULT"),
        ),
        ("kms:SigningAlgorithm", record["requestParameters"]["signingAlgorithm"].as_str()),
        (
            "aws:userid",
            identity["principalId"].as_str().filter(|_| identity["type"] == "AssumedRole"),
        ),
        ("aws:SourceIdentity", identity["sessionContext"]["sourceIdentity"].as_str()),
        (
            "aws:SecureTransport",
            Some(if record["tlsDetails"].is_null() { "false" } else { "true" }),
        ),
    ];
    context
        .extend(others.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?))));
    let fields = [
        ("id", key.or(key_of(record))?),
        ("principal", &principal_of(record)),
        ("action", &action),
        ("context", &context.join("\n")),
    ];
    Some(link("explain", &fields))
}
