//! Lists the paths and folders in a folder, whole or in pages.

use std::collections::BTreeSet;
use std::sync::Arc;

use keystead_state_machine::View;
use keystead_stored_keys::{Scope, Step, action};
use serde_json::json;

use crate::call::Output;
use crate::fault::Fault;
use crate::parameters;

const MAX_LISTED: usize = 10_000;
/// A listing lets other requests run after it has looked at so many stored keys.
const RECORDS_PER_TURN: usize = 1024;

pub(super) struct Listing {
    /// It is empty, or ends with a slash.
    folder: String,
    /// Only the entries that sort after this one are listed.
    after: String,
    limit: usize,
}

impl Listing {
    pub fn read(folder: String, given: parameters::ListKeys) -> Result<Self, Fault> {
        let limit = given.limit.word()?.map(|text| text.parse::<i64>()).transpose();
        let limit = limit.map_err(|_| Fault::invalid("limit must be a whole number"))?;
        // As in OpenBao, a limit below 1 is none.
        let limit = limit.and_then(|limit| usize::try_from(limit).ok()).filter(|limit| *limit > 0);
        let after = given.after.text()?.unwrap_or_default();
        Ok(Self { folder, after, limit: limit.unwrap_or(usize::MAX) })
    }

    pub async fn run(&self, scope: &Scope<'_>) -> Result<Output, Fault> {
        let step = Step { event_name: "ListKvPaths", action: action::LIST, id: "" };
        let view: Arc<View> = scope.read(step, &|view| Ok::<_, Fault>(view.clone())).await?;
        let mut entries = BTreeSet::new();
        for (number, record) in (1..).zip(view.stored_keys().live(scope.key)) {
            if number % RECORDS_PER_TURN == 0 {
                tokio::task::yield_now().await;
            }
            let rest = record.kv_version().and_then(|(path, _)| path.strip_prefix(&self.folder));
            let entry = rest.and_then(|rest| rest.split_inclusive('/').next());
            entries.extend(entry.filter(|entry| *entry > self.after.as_str()));
            if entries.len() > self.limit {
                entries.pop_last();
            }
            if entries.len() > MAX_LISTED {
                return Err(Fault::invalid(format!(
                    "the folder has over {MAX_LISTED} entries; list it in pages, with after and limit"
                )));
            }
        }
        if entries.is_empty() {
            Err(Fault::new(404, ""))
        } else {
            Ok(json!({ "keys": entries }).into())
        }
    }
}
