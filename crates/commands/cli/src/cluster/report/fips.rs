//! The part of `keystead cluster report` that shows what `fips.refuse_unapproved` affects.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use anyhow::{Context, Result};
use keystead_admin_api::proto::{FipsReport, UnapprovedUse};
use keystead_audit_api::{Filter, Search};
use keystead_audit_store::Record;
use keystead_region::clock;
use keystead_terminal::output::{self, print_section};
use serde_json::{Value, json};

use crate::audit::source::Source;

const RECENT_DAYS: u64 = 30;
const MAX_RECORDS: usize = 200_000;

pub(super) struct FipsFindings {
    keys: Vec<Value>,
    seals: Vec<Value>,
    callers: Vec<Value>,
    /// Why callers may be missing.
    problems: Vec<String>,
}

/// The calls of one caller with one operation and service.
struct Calls {
    count: u64,
    last: String,
}

impl FipsFindings {
    /// Adds the callers from the audit trail. The rest of the report does not depend on the trail,
    /// so a failed search is only one of the problems.
    pub(super) async fn collect(report: &FipsReport, source: &mut Source) -> Self {
        let search = Search {
            filter: Filter { fips_unapproved: true, ..Filter::default() },
            since: Some(clock::now().seconds().saturating_sub(RECENT_DAYS * 24 * 3600)),
            ..Search::default()
        };
        let mut calls = BTreeMap::new();
        let problems =
            match keystead_audit_api::client::search(source, search, MAX_RECORDS, |line| {
                count(line, &mut calls)
            })
            .await
            {
                Ok(end) => {
                    let more = end
                        .has_more
                        .then(|| format!("only the newest {MAX_RECORDS} calls are counted"));
                    end.coverage.sentences().into_iter().chain(more).collect()
                }
                Err(error) => vec![format!("the audit trail could not be searched: {error:#}")],
            };
        let mut calls = Vec::from_iter(calls);
        calls.sort_by_cached_key(|(_, calls)| Reverse(calls.last.clone()));
        let callers = calls.into_iter().map(|([principal, operation, service], calls)| {
            json!({
                "Principal": principal,
                "Operation": operation,
                "Algorithm": service,
                "Calls": calls.count,
                "LastCall": calls.last,
            })
        });
        Self {
            keys: rows("KeyArn", &report.keys),
            seals: rows("SealId", &report.seals),
            callers: callers.collect(),
            problems,
        }
    }

    pub(super) fn is_incomplete(&self) -> bool {
        !self.problems.is_empty()
    }

    pub(super) fn as_json(&self) -> Value {
        let Self { keys, seals, callers, problems } = self;
        json!({ "Keys": keys, "Seals": seals, "Callers": callers, "CallersIncomplete": problems })
    }

    pub(super) fn print(&self) -> Result<()> {
        let callers = format!("callers of the last {RECENT_DAYS} days");
        for (what, columns, rows) in [
            ("keys", &["KeyArn", "Algorithm", "Refused"][..], &self.keys),
            ("seals", &["SealId", "Algorithm", "Refused"], &self.seals),
            (
                &callers,
                &["Principal", "Operation", "Algorithm", "Calls", "LastCall"],
                &self.callers,
            ),
        ] {
            output::print_escaped("")?;
            print_section(&format!("fips.refuse_unapproved affects these {what}"), columns, rows)?;
        }
        let warn = |problem| output::print_escaped(&format!("Callers may be missing: {problem}"));
        self.problems.iter().try_for_each(warn)
    }
}

fn count(line: &str, calls: &mut BTreeMap<[String; 3], Calls>) -> Result<()> {
    let record = Record::parse(line.as_bytes()).context("the node sent no record")?;
    if record.is_copy_for_owner() {
        return Ok(());
    }
    for service in record.fips_unapproved() {
        let caller = [record.principal(), &record.event_name, service].map(str::to_owned);
        // The newest records come first.
        let first = || Calls { count: 0, last: record.event_time.to_string() };
        calls.entry(caller).or_insert_with(first).count += 1;
    }
    Ok(())
}

fn rows(name: &str, uses: &[UnapprovedUse]) -> Vec<Value> {
    let row = |one: &UnapprovedUse| json!({ name: one.of, "Algorithm": one.service, "Refused": one.refused });
    uses.iter().map(row).collect()
}
