//! Finds the key of an alias in the records themselves, when no cluster can be asked. Without the key, a
//! search would miss the requests that do not name the alias, such as most calls of Decrypt.

use std::collections::BTreeMap;

use anyhow::Result;
use keystead_audit_api::Filter;
use keystead_audit_store::{Field, Page, Query, Record, Term};
use keystead_terminal::prompt::eprint_line;
use keystead_types::{AliasArn, AliasName, KeyArn};
use serde_json::Value;

const PAGE_RECORDS: usize = 1000;

struct Target {
    account: String,
    key_id: String,
}

/// If the filter's key is an alias, returns the id of the last key that it had in each account, and tells
/// the user about the result. `search` returns one page of the files.
pub fn resolve(filter: &Filter, search: impl Fn(&Query) -> Result<Page>) -> Result<Vec<String>> {
    let given = filter.alias_or_key();
    let (name, account) = match given.parse::<AliasArn>() {
        Ok(arn) => (arn.name.to_string(), Some(arn.account.to_string())),
        Err(_) if given.parse::<AliasName>().is_ok() => (given.to_owned(), filter.account.clone()),
        Err(_) => return Ok(Vec::new()),
    };
    let any_of = |field, values: &[&str]| {
        Vec::from_iter(values.iter().map(|value| Term(field, (*value).to_owned())))
    };
    let mut conditions =
        vec![any_of(Field::Resource, &[given, &name]), any_of(Field::Result, &["Success"])];
    if let Some(account) = &account {
        conditions.push(any_of(Field::Account, &[account]));
    }
    // A plain file lacks the changes that other members took, so the latest uses count too.
    let mut query = Query { conditions, limit: PAGE_RECORDS, ..Query::default() };
    let mut records = search(&query)?.records;
    query.conditions.push(any_of(Field::EventName, &["CreateAlias", "UpdateAlias"]));
    loop {
        let page = search(&query)?;
        records.extend(page.records);
        query.after = page.next;
        if query.after.is_none() {
            break;
        }
    }
    // This puts the newest record first.
    records.sort_by_key(|found| found.cursor);
    let mut keys = BTreeMap::new();
    for target in records.iter().filter_map(|found| target_in(&found.line)) {
        keys.entry(target.account).or_insert(target.key_id);
    }
    for (account, key) in &keys {
        eprint_line(&format!(
            "In these files, the last key of {name} in account {account} is {key}."
        ));
    }
    if keys.is_empty() {
        eprint_line(&format!(
            "warning: these files do not show the key of {given}. Requests that do not name the \
             alias, such as most calls of Decrypt, are left out. Give the key's id instead."
        ));
    }
    Ok(keys.into_values().collect())
}

/// Returns the key that a successful request gave to an alias, or reached through it.
fn target_in(line: &str) -> Option<Target> {
    let record = Record::parse(line.as_bytes())?;
    let whole: Value = serde_json::from_str(line).ok()?;
    if let Some(key) = whole["requestParameters"]["targetKeyId"].as_str() {
        let key_id = key.rsplit('/').next()?.to_owned();
        return Some(Target { account: record.recipient_account_id.to_string(), key_id });
    }
    let mut keys = record.resources().filter_map(|(_, arn)| arn.parse::<KeyArn>().ok());
    let key = keys.next()?;
    // ReEncrypt can have two keys, and the alias may be that of either.
    if keys.any(|other| other != key) {
        return None;
    }
    Some(Target { account: key.account.to_string(), key_id: key.id.to_string() })
}
