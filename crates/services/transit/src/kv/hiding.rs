//! Vault's `delete` and `undelete`. A hidden version keeps its data for good, and cannot be read.

use std::collections::BTreeSet;

use keystead_state_machine::View;
use keystead_state_machine::proto::{ChangeStoredKeys, KvDetails, StoredKeyUpdate};
use keystead_stored_keys::{Scope, Step, action, update_of};
use serde_json::Value;

use super::versions::{self, LATEST, id_of};
use crate::call::Output;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::parameters;

/// Each version is authorised, and is named in the audit record.
const MAX_VERSIONS_PER_REQUEST: usize = 100;

pub(super) struct Hiding {
    path: String,
    numbers: BTreeSet<u32>,
    /// Otherwise it shows the versions again.
    hides: bool,
}

impl Hiding {
    pub fn of_latest(path: String, fields: &mut Fields) -> Result<Self, Fault> {
        let reason = "DELETE hides the latest version; send others to delete/PATH";
        fields.take::<parameters::KvRead>().version.refuse(reason)?;
        fields.take::<parameters::KvVersions>().versions.refuse(reason)?;
        Ok(Self { path, numbers: BTreeSet::from([LATEST]), hides: true })
    }

    pub fn read(path: String, hides: bool, given: parameters::KvVersions) -> Result<Self, Fault> {
        let items = match given.versions.value()? {
            Some(Value::Array(items)) => items,
            Some(Value::String(list)) => {
                list.splitn(MAX_VERSIONS_PER_REQUEST, ',').map(Value::from).collect()
            }
            other => Vec::from_iter(other),
        };
        let numbers: Option<BTreeSet<u32>> = items.iter().map(version_number).collect();
        let refusal = || {
            Fault::invalid(format!(
                "versions must have 1 to {MAX_VERSIONS_PER_REQUEST} whole numbers above 0"
            ))
        };
        match numbers.filter(|numbers| numbers.len() <= MAX_VERSIONS_PER_REQUEST) {
            Some(numbers) if numbers.is_empty() => Err(refusal().keeping_status()),
            Some(numbers) => Ok(Self { path, numbers, hides }),
            None if items.iter().any(is_word) => Err(refusal().keeping_status()),
            None => Err(refusal()),
        }
    }

    pub async fn run(&self, scope: &Scope<'_>) -> Result<Output, Fault> {
        let id = id_of(&self.path, self.numbers.first().copied().unwrap_or(LATEST));
        let event_name = if self.hides { "DeleteKvVersions" } else { "UndeleteKvVersions" };
        let step = Step { event_name, action: action::HIDE, id: &id };
        scope.change(step, &|view| self.plan(scope, view).map(|change| (change, ()))).await?;
        Ok(Output::None)
    }

    /// Like Vault, this passes over versions that are missing or destroyed.
    fn plan(&self, scope: &Scope<'_>, view: &View) -> Result<ChangeStoredKeys, Fault> {
        versions::require_details(view)?;
        let hidden_ms = if self.hides { scope.now().0 } else { 0 };
        let mut change = ChangeStoredKeys::default();
        for &number in &self.numbers {
            let found = versions::find(view, scope.key, &self.path, number);
            let Some(record) = found.filter(|record| !record.is_of_deleted_kv_path()) else {
                continue;
            };
            let details = record.kv_details();
            if details.awaits_data && !self.hides {
                return Err(Fault::invalid(format!(
                    "only the old server has the data of version {number}: undelete it there, and repeat `keystead migrate`"
                )));
            }
            if !record.is_destroyed() && (details.hidden_ms > 0) != self.hides {
                let details = KvDetails { hidden_ms, ..details }.to_bytes();
                change.updated.push(StoredKeyUpdate { details, ..update_of(record) });
            }
        }
        Ok(change)
    }
}

fn version_number(item: &Value) -> Option<u32> {
    let number = match item {
        Value::String(text) => text.trim().parse().ok()?,
        other => u32::try_from(other.as_u64()?).ok()?,
    };
    (number != LATEST).then_some(number)
}

/// Vault takes many things for a number, but no text that begins with a letter.
fn is_word(item: &Value) -> bool {
    item.as_str().is_some_and(|text| text.starts_with(char::is_alphabetic))
}
