//! `keystead key usage`: who used a key.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use clap::Args;
use keystead_audit::escape_invisible;
use keystead_audit_api::client::{KeyUsage, UsageQuery, key_usage, search};
use keystead_audit_api::{Filter, Search};
use keystead_audit_store::Caller;
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::{Backend, Kms, key_name, version_use};
use keystead_review_api::GetKeyDetails;
use keystead_terminal::output;
use keystead_terminal::progress;
use keystead_terminal::prompt::eprint_line;
use keystead_types::Person;
use serde_json::{Value, json};

use super::coverage::{print_gaps, require_complete};
use super::filter::TimeArguments;
use super::format::{cell, person_cell, person_value, time};
use super::source::Source;
use crate::arguments::person::{PERSON_COLUMN, PERSON_HELP, columns_with_person};

const CALLERS_BEFORE_DELETION: usize = 10;
const COLUMNS: [&str; 7] =
    ["Principal", "Account", "Via", "Uses", "Failed", "LastUsed", "Operations"];
const VERSION_COLUMNS: [&str; 5] = ["Version", "Retired", "Uses", "LastUsed", "Principals"];

#[derive(Args)]
pub struct UsageArguments {
    /// Key id, ARN or alias; the id or ARN also of a deleted key.
    #[arg(value_parser = key_name::parse)]
    key: String,
    #[arg(long, value_name = "NAME", help = PERSON_HELP)]
    person: Option<String>,
    /// Read every record, which is slow. Without it, the answer says so if it has rounded to whole days, and may lack session names.
    #[arg(long)]
    from_records: bool,
    #[command(flatten)]
    time: TimeArguments,
}

#[derive(Default)]
struct Usage {
    /// The successful calls of each operation.
    operations: BTreeMap<String, u64>,
    failed: u64,
    last_used: u64,
    /// The successful calls of each person behind this principal. Anybody can choose a session's name.
    people: BTreeMap<Person, u64>,
}

pub async fn run(
    client: Client,
    json: bool,
    UsageArguments { key, person, from_records, time }: UsageArguments,
) -> Result<()> {
    let Search { since, until, .. } = time.into_search(Filter::default())?;
    let query = UsageQuery {
        key,
        person,
        since,
        until,
        ignores_counts: from_records,
        max_records: usize::MAX,
    };
    let (mut source, key) = (Source::Account(client.clone()), cell(&query.key));
    let found = progress::during("Reading the audit trail", key_usage(&mut source, &query)).await?;
    let rows =
        Vec::from_iter(by_caller(&found).iter().map(|(caller, usage)| row(caller, usage, json)));
    if rows.is_empty() && !found.is_counted {
        require_known(&mut source, &query.key)
            .await
            .inspect_err(|_| print_gaps(&found.coverage))?;
    }
    let versions = version_rows(client, &query.key, &found).await;
    if json {
        let mut answer = json!({ "Usage": rows });
        if !versions.is_empty() {
            answer["Versions"] = versions.into();
        }
        found.coverage.add_to(&mut answer);
        output::print_line(&escape_invisible(&serde_json::to_string_pretty(&answer)?))?;
    } else if !rows.is_empty() {
        output::print_wide_table(&columns_with_person(&COLUMNS, &rows), &["Account"], &rows)?;
        let used = Vec::from_iter(versions.into_iter().filter(|row| row["Uses"] != 0));
        if !used.is_empty() {
            output::print_line("\nVersions in use, without encryption:")?;
            output::print_table(&VERSION_COLUMNS, &used)?;
        }
    } else if found.coverage.is_whole() {
        let by_person = if query.person.is_some() { " by this person" } else { "" };
        eprint_line(&format!("The audit trail of this account has no use of {key}{by_person}."));
    } else {
        eprint_line(&format!(
            "It is not known whether {key} was used. It could have been in these gaps:"
        ));
    }
    if found.is_rounded {
        eprint_line(
            "The first and the last day (UTC) are counted in full. For exact times, use --from-records.",
        );
    }
    require_complete(&found.coverage)
}

/// Returns nothing for a key with one version, and if no call could have used an old one.
async fn version_rows(client: Client, key: &str, found: &KeyUsage) -> Vec<Value> {
    let callers = found.usage.callers.keys();
    if !callers.clone().any(|caller| Caller::can_use_old_versions(&caller.operation)) {
        return Vec::new();
    }
    let backend = Backend::of_client(&client);
    let details = backend.review(&GetKeyDetails { key_id: key.to_owned() }).await;
    let Some(versions) = details.ok().and_then(|found| found.key?.versions) else {
        let decrypted = callers.filter(|caller| caller.operation != "ReEncrypt");
        let materials = decrypted.map(|caller| &caller.material).filter(|id| !id.is_empty());
        if BTreeSet::from_iter(materials).len() > 1 {
            eprint_line(
                "To see which versions are in use, you need kms:DescribeKey and kms:ListKeyRotations.",
            );
        }
        return Vec::new();
    };
    let rows = version_use::of_versions(&versions, &found.usage).into_iter().map(|one| {
        json!({
            "Version": one.number.map_or(json!("not known"), Value::from),
            "Retired": one.is_retired,
            "Uses": one.uses,
            "LastUsed": one.last_use.and_then(|millis| time(millis / 1000)),
            "Principals": Vec::from_iter(one.principals.iter().map(|name| cell(name))),
        })
    });
    rows.collect()
}

/// Returns what a person should know before a deletion: the latest callers, and the gaps.
pub async fn notes_before_deletion(client: &Client, key: &str) -> Result<Vec<String>> {
    let found = key_usage(&mut Source::Account(client.clone()), &UsageQuery::quick(key)).await?;
    let mut notes =
        Vec::from_iter(by_caller(&found).into_iter().filter_map(|([principal, ..], usage)| {
            let (uses, last) = (usage.operations.values().sum::<u64>(), time(usage.last_used)?);
            let people = usage.people.keys().map(|person| format!("; {}", person_cell(person)));
            let people = String::from_iter(people.take(CALLERS_BEFORE_DELETION));
            Some(format!(
                "  {}: {uses} {}, the last at {last}{people}",
                cell(&principal),
                if uses == 1 { "use" } else { "uses" }
            ))
        }));
    if notes.len() > CALLERS_BEFORE_DELETION {
        let more = notes.drain(CALLERS_BEFORE_DELETION..).count();
        notes.push(format!("  and {more} more; `keystead key usage` lists them"));
    }
    notes
        .extend(found.coverage.sentences().iter().map(|gap| format!("Uses may be missing: {gap}")));
    Ok(notes)
}

/// Sums the counts by principal, account and service. The latest caller comes first.
fn by_caller(found: &KeyUsage) -> Vec<([String; 3], Usage)> {
    let mut callers: BTreeMap<_, Usage> = BTreeMap::new();
    for (caller, count) in &found.usage.callers {
        let Caller { principal, account, via, person, .. } = caller.clone();
        let usage = callers.entry([principal, account, via]).or_default();
        if let Some(person) = person {
            let uses = if caller.error.is_empty() { count.calls } else { 0 };
            *usage.people.entry(person).or_default() += uses;
        }
        if caller.error.is_empty() {
            *usage.operations.entry(caller.operation.clone()).or_default() += count.calls;
            usage.last_used = usage.last_used.max(count.last);
        } else {
            usage.failed += count.calls;
        }
    }
    let mut callers = Vec::from_iter(callers);
    callers.sort_by_key(|(_, usage)| std::cmp::Reverse(usage.last_used));
    callers
}

/// Fails for a name that no key has had. After a typing error, "no use" would invite a deletion.
async fn require_known(source: &mut Source, key: &str) -> Result<()> {
    let result = Some("Success".to_owned());
    let filter = Filter { key: Some(key.to_owned()), result, ..Filter::default() };
    let mut is_known = false;
    let note = |_: &str| {
        is_known = true;
        Ok(())
    };
    search(source, Search { filter, ..Search::default() }, 1, note).await?;
    if let (false, Source::Account(client)) = (is_known, source) {
        // A caller who may not describe keys gets another error, which says nothing about the name.
        let described = client.describe_key(key).await;
        ensure!(
            !described.is_err_and(|error| error_code(&error) == Some("NotFoundException")),
            "no key has the name {}, neither now nor in the audit trail",
            cell(key)
        );
    }
    Ok(())
}

fn row([principal, account, via]: &[String; 3], usage: &Usage, json: bool) -> Value {
    let counts = usage.operations.iter().map(|(name, count)| format!("{name} {count}"));
    let mut row = json!({
        "Principal": if json { principal.clone() } else { cell(principal) },
        "Account": account,
        "Via": Some(via).filter(|via| !via.is_empty()),
        "Uses": usage.operations.values().sum::<u64>(),
        "Failed": usage.failed,
        "LastUsed": time(usage.last_used),
        "Operations": if json { json!(usage.operations) } else { counts.collect() },
    });
    if json && !usage.people.is_empty() {
        let people = usage.people.iter().map(|(person, uses)| {
            let mut object = person_value(Some(person), true);
            object["Uses"] = json!(uses);
            object
        });
        row["People"] = people.collect();
    } else if !usage.people.is_empty() {
        let people =
            usage.people.iter().map(|(person, uses)| format!("{} {uses}", person_cell(person)));
        row[PERSON_COLUMN] = people.collect();
    }
    row
}
