//! Who used a key in the last 30 days, and who only before.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use keystead_audit_api::client::{Coverage, KeyUsage, UsageQuery, key_usage, next_page};
use keystead_audit_api::{self as api, Filter, Search};
use keystead_audit_store::{Caller, Count, DAY_SECONDS};
use keystead_aws_client::now;
use keystead_review_api::{KeyVersion, PrincipalKind};
use keystead_types::{Person, UnixMillis};
use serde_json::Value;

use crate::backend::{AccountTrail, Backend};
use crate::version_use::{self, VersionUse};

pub const DAYS: u64 = 30;
/// Each denial needs a search for its record.
const MAX_EXPLAINED_DENIALS: usize = 10;
/// Stands for the callers for whose names the counts had no room.
const OTHERS: &str = "other callers";

#[derive(Default)]
pub struct Usage {
    pub key_arn: String,
    callers: BTreeMap<String, CallerUse>,
    /// The last use by each session, by its ARN.
    sessions: BTreeMap<String, u64>,
    /// The last use by the federated users of each user, by that user's ARN.
    federated: BTreeMap<String, u64>,
    /// Whether some sessions count only for their role.
    has_unnamed_sessions: bool,
    /// The last use by an account that does not own the key.
    foreign_use: Option<u64>,
    days: BTreeMap<u64, [u64; 2]>,
    /// Why uses may be missing.
    pub warnings: Vec<String>,
    /// Those whose last use is longer ago, and why some of them may be missing.
    pub earlier_callers: Vec<CallerUse>,
    pub earlier_warnings: Vec<String>,
    /// The versions that were used at any time that the counts reach, if the key has several.
    pub versions: Vec<VersionUse>,
}

#[derive(Default, Clone)]
pub struct CallerUse {
    pub principal: String,
    pub uses: u64,
    pub failures: u64,
    pub last_use: Option<u64>,
    pub operations: BTreeSet<String>,
    /// The people who have used the key in sessions of this role.
    pub people: BTreeSet<Person>,
    pub last_error: Option<String>,
    /// The audit record of the latest denial.
    pub denial: Option<Value>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Use {
    At(u64),
    Never,
    Unknown,
}

/// A principal that may use a key.
#[derive(Clone, Copy, PartialEq)]
pub struct Who<'a> {
    pub name: &'a str,
    pub kind: PrincipalKind,
    pub created: u64,
}

impl Who<'_> {
    /// Returns its name among the callers. Of a foreign caller, the trail has only the account.
    fn in_trail(self) -> String {
        match self.kind {
            PrincipalKind::Foreign => format!("arn:aws:iam::{}:root", account_of(self.name)),
            _ => self.name.to_owned(),
        }
    }
}

fn account_of(arn: &str) -> &str {
    arn.split(':').nth(4).unwrap_or_default()
}

impl Usage {
    pub async fn read(backend: &Backend, key_arn: &str, versions: &[KeyVersion]) -> Result<Self> {
        let (trail, start) = (
            &mut AccountTrail(backend),
            (now().0 / UnixMillis::DAY_MS).saturating_sub(DAYS) * DAY_SECONDS,
        );
        let recent =
            key_usage(trail, &UsageQuery { since: Some(start), ..UsageQuery::quick(key_arn) })
                .await?;
        let before =
            UsageQuery { until: Some(start.saturating_sub(1)), ..UsageQuery::quick(key_arn) };
        let mut all = key_usage(trail, &before).await?;
        let earlier = Self::new(&all, key_arn);
        let mut usage = Self::new(&recent, key_arn);
        let has_stopped = |one: &&CallerUse| {
            one.uses > 0 && usage.callers.get(&one.principal).is_none_or(|since| since.uses == 0)
        };
        usage.earlier_callers =
            earlier.callers().into_iter().filter(has_stopped).cloned().collect();
        usage.earlier_warnings =
            earlier.warnings.into_iter().filter(|one| !usage.warnings.contains(one)).collect();
        usage.find_denials(trail, &recent, key_arn).await?;
        all.usage.add_days(recent.usage);
        usage.versions = version_use::of_versions(versions, &all.usage);
        usage.versions.retain(|version| version.uses > 0);
        Ok(usage)
    }

    fn new(found: &KeyUsage, key_arn: &str) -> Self {
        let mut usage = Self {
            key_arn: key_arn.to_owned(),
            days: found.usage.days.clone(),
            warnings: found.coverage.sentences(),
            ..Self::default()
        };
        for (caller, count) in latest_first(found) {
            if caller.error.is_empty() {
                usage.add_uses(caller, count, key_arn);
            } else if caller.error != api::Usage::DRY_RUN {
                let known = usage.caller(principal_of(caller));
                known.failures += count.calls;
                known.last_error.get_or_insert_with(|| caller.error.clone());
            }
        }
        usage
    }

    fn add_uses(&mut self, caller: &Caller, count: &Count, key_arn: &str) {
        let (principal, time) = (principal_of(caller), count.last * 1000);
        self.has_unnamed_sessions |= caller.principal == caller.session_of;
        if caller.principal.starts_with("arn:aws:sts:") {
            self.sessions.entry(caller.principal.clone()).or_insert(time);
        }
        if caller.principal.contains(":federated-user/") {
            self.federated.entry(caller.session_of.clone()).or_insert(time);
        }
        if ![account_of(key_arn), ""].contains(&account_of(&principal)) {
            self.foreign_use.get_or_insert(time);
        }
        let known = self.caller(principal);
        known.uses += count.calls;
        known.last_use.get_or_insert(time);
        known.operations.insert(caller.operation.clone());
        known.people.extend(caller.person.clone());
    }

    /// Finds the latest denial of each caller, in the second that its count names.
    async fn find_denials(
        &mut self,
        trail: &mut AccountTrail<'_>,
        found: &KeyUsage,
        key_arn: &str,
    ) -> Result<()> {
        let (mut denials, mut seen) = (latest_first(found), BTreeSet::new());
        denials.retain(|(caller, _)| {
            caller.error == "AccessDenied" && seen.insert(principal_of(caller))
        });
        for (caller, count) in denials.into_iter().take(MAX_EXPLAINED_DENIALS) {
            let filter = Filter {
                key: Some(key_arn.to_owned()),
                principal: Some(caller.principal.clone()),
                operations: vec![caller.operation.clone()],
                result: Some(caller.error.clone()),
                ..Filter::default()
            };
            let mut search = Search {
                filter,
                since: Some(count.last),
                until: Some(count.last),
                limit: 1,
                ..Search::default()
            };
            let page = next_page(trail, &mut search, &mut Coverage::default()).await?.page;
            self.caller(principal_of(caller)).denial =
                page.records.first().and_then(|found| serde_json::from_str(&found.line).ok());
        }
        Ok(())
    }

    fn caller(&mut self, principal: String) -> &mut CallerUse {
        self.callers
            .entry(principal.clone())
            .or_insert(CallerUse { principal, ..CallerUse::default() })
    }

    fn last_use(&self, who: Who<'_>) -> Option<u64> {
        let time = match who.kind {
            PrincipalKind::Anyone => self.foreign_use,
            PrincipalKind::Session if who.name.ends_with('*') => {
                let start = who.name.trim_end_matches('*');
                self.sessions.iter().filter(|(arn, _)| arn.starts_with(start)).map(|it| *it.1).max()
            }
            PrincipalKind::Session => self.sessions.get(who.name).copied(),
            _ => {
                let own = self.callers.get(&who.in_trail()).and_then(|caller| caller.last_use);
                own.max(self.federated.get(who.name).copied())
            }
        };
        // Records have whole seconds.
        time.filter(|time| time / 1000 >= who.created / 1000)
    }

    pub fn by(&self, who: Who<'_>) -> Use {
        let may_be_unnamed = self.callers.contains_key(OTHERS)
            || (who.kind == PrincipalKind::Session && self.has_unnamed_sessions);
        match self.last_use(who) {
            Some(time) => Use::At(time),
            None if !may_be_unnamed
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

    /// Returns the uses and the failures of a day, which is counted from the epoch.
    pub fn calls_on(&self, day: u64) -> [u64; 2] {
        self.days.get(&day).copied().unwrap_or_default()
    }
}

fn latest_first(found: &KeyUsage) -> Vec<(&Caller, &Count)> {
    let mut counts = Vec::from_iter(&found.usage.callers);
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(count.last));
    counts
}

/// Returns the caller as policies name it. A role's session stands for the role, and a foreign caller for
/// its account.
fn principal_of(caller: &Caller) -> String {
    match caller {
        Caller { session_of, .. } if session_of.contains(":role/") => session_of.clone(),
        Caller { principal, .. } if principal.starts_with("arn:") => principal.clone(),
        Caller { via, .. } if !via.is_empty() => via.clone(),
        Caller { account, .. } if !account.is_empty() => format!("arn:aws:iam::{account}:root"),
        _ => OTHERS.to_owned(),
    }
}
