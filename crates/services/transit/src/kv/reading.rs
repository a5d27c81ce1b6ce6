//! Reads versions, their metadata, and the settings of a mount.

use std::collections::BTreeMap;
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
            found.take_if(|record| record.is_of_deleted_kv_path());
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
    let latest = versions::latest_number(&view, scope.key, path);
    let mut records = BTreeMap::from_iter(view.stored_keys().kv_versions(scope.key, path));
    // A restore of an older version can leave the latest one deleted. The reply still lists that one.
    records.retain(|number, record| *number == latest || !record.is_of_deleted_kv_path());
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
        "current_version": latest,
        "custom_metadata": null,
        "delete_version_after": "0s",
        "max_versions": 0,
        "oldest_version": oldest,
        "updated_time": versions::created(last).to_string(),
    });
    data["versions"] = Value::Object(summaries.collect());
    Ok(data.into())
}
