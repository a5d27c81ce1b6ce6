//! `keystead key usage`: who used a key, by the audit trail.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_audit::escape_invisible;
use keystead_audit_api::{Filter, Search};
use keystead_audit_store::Record;
use keystead_aws_client::{Client, error_code};
use keystead_types::CryptographicOperation;
use serde_json::{Value, json};

use super::filter::TimeArguments;
use super::format::cell;
use super::source::Source;
use crate::output;
use crate::secret::eprint_line;

const COLUMNS: [&str; 7] =
    ["Principal", "Account", "Via", "Uses", "Failed", "LastUsed", "Operations"];

#[derive(Args)]
pub struct UsageArguments {
    /// Key id, ARN or alias; the id or ARN also of a deleted key.
    key: String,
    #[command(flatten)]
    time: TimeArguments,
}

#[derive(Default)]
struct Usage {
    /// The successful calls of each operation.
    operations: BTreeMap<String, u64>,
    failed: u64,
    last_used: Option<String>,
}

pub async fn run(
    client: Client,
    json: bool,
    UsageArguments { key, time }: UsageArguments,
) -> Result<()> {
    let operations = CryptographicOperation::ALL.iter().map(ToString::to_string).collect();
    let search =
        time.into_search(Filter { key: Some(key.clone()), operations, ..Filter::default() })?;
    let mut callers: BTreeMap<[String; 3], Usage> = BTreeMap::new();
    let count = |line: &str| {
        let record = Record::parse(line.as_bytes()).context("the node sent no record")?;
        let identity = &record.user_identity;
        let caller =
            [record.principal(), &identity.account_id, &identity.invoked_by].map(str::to_owned);
        let usage = callers.entry(caller).or_default();
        if record.error_code.is_empty() {
            *usage.operations.entry(record.event_name.into_owned()).or_default() += 1;
            // The newest records come first.
            usage.last_used.get_or_insert_with(|| record.event_time.into_owned());
        } else {
            usage.failed += 1;
        }
        Ok(())
    };
    let mut source = Source::Account(client);
    let end = source.search(search, usize::MAX, count).await?;
    if callers.is_empty() {
        require_known(&mut source, &key).await?;
    }
    let mut callers = Vec::from_iter(callers);
    callers.sort_by(|(_, a), (_, b)| b.last_used.cmp(&a.last_used));
    let rows: Vec<_> = callers.iter().map(|(caller, usage)| row(caller, usage, json)).collect();
    if json {
        output::print_line(&escape_invisible(&serde_json::to_string_pretty(
            &json!({ "Usage": rows }),
        )?))?;
    } else if rows.is_empty() {
        eprint_line(&format!("The audit trail of this account has no use of {}.", cell(&key)));
    } else {
        output::print_table(&COLUMNS, &rows)?;
    }
    end.require_complete()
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
    source.search(Search { filter, ..Search::default() }, 1, note).await?;
    if let (false, Source::Account(client)) = (is_known, source) {
        // A caller who may not describe keys gets another error, which says nothing about the name.
        let described = client.call("DescribeKey", &json!({ "KeyId": key })).await;
        ensure!(
            !described.is_err_and(|error| error_code(&error) == Some("NotFoundException")),
            "no key has the name {}, neither now nor in the audit trail; an alias begins with `alias/`",
            cell(key)
        );
    }
    Ok(())
}

fn row([principal, account, via]: &[String; 3], usage: &Usage, json: bool) -> Value {
    let counts = usage.operations.iter().map(|(name, count)| format!("{name} {count}"));
    json!({
        "Principal": if json { principal.clone() } else { cell(principal) },
        "Account": account,
        "Via": Some(via).filter(|via| !via.is_empty()),
        "Uses": usage.operations.values().sum::<u64>(),
        "Failed": usage.failed,
        "LastUsed": usage.last_used,
        "Operations": if json { json!(usage.operations) } else { counts.collect() },
    })
}
