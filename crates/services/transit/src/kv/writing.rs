//! Writes the next version of a path.

use keystead_api::{ErrorCode, ExactJson};
use keystead_state_machine::View;
use keystead_state_machine::proto::KvDetails;
use keystead_stored_keys::{Scope, Step, action};
use keystead_types::KeyId;
use keystead_types::kv_limits::MAX_DATA_BYTES;
use serde_json::json;

use super::versions::{self, LATEST, id_of};
use crate::call::Output;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::parameters;

/// A write begins again if another one has taken its version.
const MAX_WRITE_ATTEMPTS: usize = 10;

pub(super) struct Write {
    path: String,
    data: Vec<u8>,
    expected_version: Option<u32>,
}

/// Reads `data` from the body itself, because the parsed parameter has rounded its numbers.
pub(super) fn exact_data(body: &[u8]) -> Result<Vec<u8>, Fault> {
    let data = ExactJson::parse(body).and_then(|body| body.into_object_at("data"));
    let data = data.ok_or_else(|| Fault::invalid("no data provided"))?.to_text();
    if data.len() > MAX_DATA_BYTES {
        return Err(Fault::invalid(format!(
            "data has over {MAX_DATA_BYTES} bytes; a KV mount is only for keys"
        )));
    }
    Ok(data.into_bytes())
}

impl Write {
    pub fn read(path: String, fields: &mut Fields, body: &[u8]) -> Result<Self, Fault> {
        let given: parameters::KvWrite = fields.take();
        let mut options = Fields::of(given.options.value()?.unwrap_or_default())?;
        let parameters::KvOptions { cas } = options.take();
        let expected_version = cas.number()?;
        fields.warn_about("options", &options);
        // This refuses `data` in the query.
        given.data.value()?;
        Ok(Self { path, data: exact_data(body)?, expected_version })
    }

    pub async fn run(&self, scope: &Scope<'_>) -> Result<Output, Fault> {
        let latest = id_of(&self.path, LATEST);
        for _ in 0..MAX_WRITE_ATTEMPTS {
            let step = Step { event_name: "FindKvVersion", action: action::LIST, id: &latest };
            let version = scope.read(step, &|view| self.next_number(view, scope.key)).await?;
            let id = id_of(&self.path, version);
            let ciphertext = scope.encrypt(&id, &self.data).await?;
            let change = versions::addition(&self.path, version, &ciphertext, KvDetails::default());
            let step = Step { event_name: "WriteKvVersion", action: action::CREATE, id: &id };
            match scope.change(step, &|_| Ok::<_, Fault>((change.clone(), ()))).await {
                Err(fault) if fault.code == Some(ErrorCode::AlreadyExistsException) => continue,
                result => result?,
            }
            let metadata = json!({
                "created_time": scope.now().to_string(),
                "custom_metadata": null,
                "deletion_time": "",
                "destroyed": false,
                "version": version,
            });
            return Ok(metadata.into());
        }
        Err(Fault::new(429, "other requests are writing this path; try again"))
    }

    /// All versions count, so that no number stands for two keys.
    fn next_number(&self, view: &View, key: KeyId) -> Result<u32, Fault> {
        let is_outdated = |expected| expected != versions::latest_number(view, key, &self.path);
        if self.expected_version.is_some_and(is_outdated) {
            return Err(Fault::invalid(
                "check-and-set parameter did not match the current version",
            ));
        }
        versions::check_room(view, key, &self.path)?;
        let highest =
            view.stored_keys().kv_versions(key, &self.path).map(|(number, _)| number).max();
        highest
            .unwrap_or(0)
            .checked_add(1)
            .ok_or_else(|| Fault::invalid("the path has no further version"))
    }
}
