//! Searches the audit trail of the account.

use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use keystead_audit_api::client::{Coverage, next_page};
use keystead_audit_api::{Filter, SEARCH_OPERATION, Search};
use keystead_audit_store::Record;
use keystead_aws_client::{json_string_field, now};
use keystead_cluster_client::AccountTrail;
use keystead_cluster_client::words::Name;
use keystead_policy::action;
use keystead_review_api::{GetKeyDetails, SERVICE};
use keystead_types::{IpNetwork, Person, UnixMillis};
use serde_json::Value;

use super::visit::{Outcome, Verification, Visit};
use crate::form::{Form, key_link};
use crate::problem::Problem;
use crate::record::{
    explanation_link, identities_of, key_of, principal_of, session_name_of, time_of,
};
use crate::text::{KeyName, Time};

const PAGE_ROWS: usize = 50;
/// How many records one search returns, and how many searches one page makes.
const SEARCH_RECORDS: usize = 200;
const MAX_SEARCHES: usize = 10;
/// How many of a page's keys are shown by their alias.
const MAX_NAMED_KEYS: usize = 10;
const PERIODS: [(&str, &str); 5] = [
    ("", "Any time"),
    ("1", "Last hour"),
    ("24", "Last 24 hours"),
    ("168", "Last week"),
    ("720", "Last 30 days"),
];
const RESULTS: [(&str, &str); 4] =
    [("", "Any result"), ("AccessDenied", "Denied"), ("Error", "Failed"), ("Success", "Succeeded")];

#[derive(Template)]
#[template(path = "audit.html")]
struct AuditPage<'a> {
    form: &'a Form,
    rows: Vec<Row>,
    key_names: BTreeMap<String, String>,
    next: Option<String>,
    warnings: Vec<String>,
    /// Whom a name in the form has selected.
    selections: BTreeSet<String>,
    is_operator: bool,
    verification: Option<Verification>,
}

impl AuditPage<'_> {
    fn key_name(&self, key: &str) -> String {
        self.key_names
            .get(key)
            .cloned()
            .unwrap_or_else(|| key.rsplit(":key/").next().unwrap_or(key).to_owned())
    }
}

struct Row {
    time: u64,
    principal: String,
    person: Option<Person>,
    session_name: Option<String>,
    operation: String,
    key: Option<String>,
    /// What a record of IAM or STS is about.
    identities: String,
    error: String,
    explanation: Option<String>,
    json: String,
}

impl Row {
    fn new(record: &Value, line: &str) -> Self {
        Self {
            time: time_of(record).unwrap_or_default(),
            principal: principal_of(record),
            person: Record::parse(line.as_bytes()).and_then(|record| record.person()),
            session_name: session_name_of(record),
            operation: json_string_field(record, "eventName").to_owned(),
            key: key_of(record).map(str::to_owned),
            identities: identities_of(record),
            error: json_string_field(record, "errorCode").to_owned(),
            explanation: explanation_link(record, None),
            json: format!("{record:#}"),
        }
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    visit.require("search the audit trail", action!("cloudtrail:LookupEvents"))?;
    let (form, mut search) = (&visit.form, read_search(&visit.form)?);
    let (mut rows, mut coverage) = (Vec::new(), Coverage::default());
    for _ in 0..MAX_SEARCHES {
        let searched =
            next_page(&mut AccountTrail(visit.backend), &mut search, &mut coverage).await?;
        for found in &searched.page.records {
            let record: Value = serde_json::from_str(&found.line).unwrap_or_default();
            if !is_look_of_console(&record) || !search.filter.operations.is_empty() {
                rows.push(Row::new(&record, &found.line));
            }
            if rows.len() == PAGE_ROWS {
                search.after = Some(found.cursor);
                break;
            }
        }
        if rows.len() == PAGE_ROWS || search.after.is_none() {
            break;
        }
    }
    let mut key_names = BTreeMap::new();
    for key_id in BTreeSet::from_iter(rows.iter().filter_map(|row| row.key.clone()))
        .into_iter()
        .take(MAX_NAMED_KEYS)
    {
        let found = visit.backend.review(&GetKeyDetails { key_id: key_id.clone() }).await?.key;
        key_names.extend(found.map(|key| (key_id, key.summary.name().to_owned())));
    }
    let page = AuditPage {
        form,
        rows,
        key_names,
        next: search.after.map(|cursor| form.link_with("audit", "after", &cursor.to_string())),
        warnings: coverage.sentences(),
        selections: coverage.selections,
        is_operator: visit.backend.operator.is_some(),
        verification: visit.site.verification.lock().clone(),
    };
    visit.show("Audit trail", &page)
}

/// Whether a record is only of somebody who opened a page. These would hide all others.
fn is_look_of_console(record: &Value) -> bool {
    let is_review =
        keystead_review_api::OPERATIONS.iter().any(|known| record["eventName"] == known.name);
    record["errorCode"].is_null()
        && (record["eventSource"] == SERVICE.event_source
            || is_review
            || record["eventName"] == SEARCH_OPERATION)
}

pub(super) fn read_search(form: &Form) -> Result<Search, Problem> {
    let given = |name| form.given(name);
    let address = given("address").map(|text| text.parse::<IpNetwork>()).transpose();
    let address = address.map_err(|_| {
        Problem::invalid("The source must be an IP address, or a range such as 10.1.0.0/16.")
    })?;
    let filter = Filter {
        access_key_id: given("access-key"),
        key: given("key"),
        principal: given("principal"),
        person: given("person"),
        operations: Vec::from_iter(given("operation").map(|name| name.operation().to_owned())),
        result: given("result"),
        ..Filter::default()
    };
    let invalid = |_| Problem::invalid("The address of this page is damaged.");
    let hours = given("hours").map(|hours| hours.parse::<u32>()).transpose().map_err(invalid)?;
    let since = hours.map(|hours| (now().0 / 1000).saturating_sub(u64::from(hours) * 3600));
    let (from, to) = (read_day(form, "from", "00:00:00")?, read_day(form, "to", "23:59:59")?);
    if since.is_some() && from.or(to).is_some() {
        return Err(Problem::invalid("Choose a period or days, not both."));
    }
    if from.zip(to).is_some_and(|(from, to)| from > to) {
        return Err(Problem::invalid("The first day is after the last day."));
    }
    let after = given("after").map(|cursor| cursor.parse()).transpose().map_err(invalid)?;
    Ok(Search {
        filter: filter.with_source(address),
        since: since.or(from),
        until: to,
        after,
        limit: SEARCH_RECORDS,
        ..Search::default()
    })
}

/// Returns a time of the day in a field, in seconds since the epoch.
fn read_day(form: &Form, name: &str, time: &str) -> Result<Option<u64>, Problem> {
    let Some(day) = form.given(name) else { return Ok(None) };
    let invalid =
        |_| Problem::invalid(format!("\"{day}\" is not a day since 1970, such as 2026-05-04."));
    Ok(Some(format!("{day}T{time}Z").parse::<UnixMillis>().map_err(invalid)?.seconds()))
}
