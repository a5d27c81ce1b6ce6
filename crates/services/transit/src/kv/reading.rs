//! Reads versions, their metadata, and the settings of a mount.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use keystead_api::messages;
use keystead_state_machine::View;
use keystead_stored_keys::{Fetched, Scope, Step, Use, action};
use keystead_types::kv_limits::MAX_VERSIONS;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::versions::{self, LATEST, id_of};
use crate::call::Output;
use crate::fault::Fault;

const MAX_LISTED: usize = 10_000;
/// A listing lets other requests run after it has looked at so many stored keys.
const RECORDS_PER_TURN: usize = 1024;

pub(super) async fn read(
    scope: &Scope<'_>,
    path: &str,
    version: Option<u32>,
) -> Result<Output, Fault> {
    let version = version.unwrap_or(LATEST);
    let wanted = id_of(path, version);
    let hidden: Mutex<Option<Value>> = Mutex::new(None);
    let fetched = scope
        .fetch((&wanted, Use::Fetch), &|view| {
            let mut found = versions::find(view, scope.key, path, version);
            let withheld = found.take_if(|record| record.kv_details().hidden_ms > 0);
            *hidden.lock() = withheld.map(|record| versions::describe(record));
            found
                .filter(|record| !record.is_destroyed())
                .cloned()
                .ok_or_else(|| Fault::new(404, ""))
        })
        .await;
    match (fetched, hidden.into_inner()) {
        (Ok(Fetched { record, secret }), _) => {
            let data = str::from_utf8(&secret).map_err(|_| messages::internal())?;
            let metadata = versions::describe(&record);
            Ok(Output::DataText(format!(r#"{{"data":{data},"metadata":{metadata}}}"#)))
        }
        // Percona's MySQL reads every listed path when it starts, and skips those with a deletion_time.
        (Err(Fault { status: 404, code: None, .. }), Some(metadata)) => {
            Ok(Output::Data(404, json!({ "data": null, "metadata": metadata })))
        }
        (Err(fault), _) => Err(fault),
    }
}

pub(super) async fn config(scope: &Scope<'_>) -> Result<Output, Fault> {
    let step = Step { event_name: "ReadKvMount", action: action::LIST, id: "" };
    scope.read(step, &|_| Ok::<_, Fault>(())).await?;
    // Clients take a `max_versions` of 0 for Vault's default, which is 10.
    Ok(json!({ "cas_required": false, "delete_version_after": "0s", "max_versions": MAX_VERSIONS })
        .into())
}

pub(super) async fn metadata(scope: &Scope<'_>, path: &str) -> Result<Output, Fault> {
    // The reply shows no more than `keystead stored-key list`, so it is authorised like that.
    let step = Step { event_name: "ReadKvMetadata", action: action::LIST, id: "" };
    let view: Arc<View> = scope.read(step, &|view| Ok::<_, Fault>(view.clone())).await?;
    let records = BTreeMap::from_iter(view.stored_keys().kv_versions(scope.key, path));
    let ends = records.first_key_value().zip(records.last_key_value());
    let ((&oldest, first), (_, last)) = ends.ok_or_else(|| Fault::new(404, ""))?;
    let last_to_archive = records.values().copied().max_by_key(|record| record.unarchived_index);
    scope.wait_for_archive(last_to_archive).await?;
    let summaries =
        records.iter().map(|(number, record)| (number.to_string(), versions::summary(record)));
    // Vault has 0 here until it prunes a version.
    let oldest = if oldest == 1 { 0 } else { oldest };
    let mut data = json!({
        "cas_required": false,
        "created_time": versions::created(first).to_string(),
        "current_version": versions::latest_number(&view, scope.key, path),
        "custom_metadata": null,
        "delete_version_after": "0s",
        "max_versions": 0,
        "oldest_version": oldest,
        "updated_time": versions::created(last).to_string(),
    });
    data["versions"] = Value::Object(summaries.collect());
    Ok(data.into())
}

pub(super) async fn list(scope: &Scope<'_>, folder: &str) -> Result<Output, Fault> {
    let step = Step { event_name: "ListKvPaths", action: action::LIST, id: "" };
    let view: Arc<View> = scope.read(step, &|view| Ok::<_, Fault>(view.clone())).await?;
    let mut entries = BTreeSet::new();
    for (number, record) in (1..).zip(view.stored_keys().live(scope.key)) {
        if number % RECORDS_PER_TURN == 0 {
            tokio::task::yield_now().await;
        }
        let path = record.kv_version().map(|(path, _)| path);
        let Some(rest) = path.and_then(|path| path.strip_prefix(folder)) else {
            continue;
        };
        entries.extend(rest.split_inclusive('/').next());
        if entries.len() > MAX_LISTED {
            return Err(Fault::invalid(format!(
                "the folder has over {MAX_LISTED} entries; use `keystead stored-key list`"
            )));
        }
    }
    if entries.is_empty() {
        Err(Fault::new(404, ""))
    } else {
        Ok(json!({ "keys": entries }).into())
    }
}
