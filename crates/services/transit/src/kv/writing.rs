//! Writes the next version of a path, with the given data or with a patch of the latest version.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_api::{ErrorCode, ExactJson, messages};
use keystead_state_machine::View;
use keystead_state_machine::proto::{
    ChangeStoredKeys, KvDetails, StoredKeyRecord, StoredKeyUpdate,
};
use keystead_stored_keys::{MAX_SECRET_BYTES, Scope, Step, Use, action, update_of};
use keystead_types::KeyId;
use serde_json::json;

use super::versions::{self, LATEST, id_of};
use crate::call::Output;
use crate::fault::Fault;
use crate::fields::{Field, Fields};
use crate::parameters;

/// A write begins again if another one has taken its version.
const MAX_WRITE_ATTEMPTS: usize = 10;

pub(super) struct Write {
    path: String,
    /// The JSON of an object.
    data: Vec<u8>,
    /// Whether `data` is a merge patch (RFC 7386).
    is_patch: bool,
    expected_version: Option<u32>,
}

/// Reads `data` from the body itself, because the parsed parameter has rounded its numbers.
pub(super) fn exact_data(body: &[u8]) -> Result<Vec<u8>, Fault> {
    let data = match ExactJson::parse(body) {
        Some(ExactJson::Object(mut members)) => members.remove("data"),
        _ => None,
    };
    let refusal = || Fault::invalid("no data provided");
    match data {
        Some(object @ ExactJson::Object(_)) => text_within_limit(&object),
        // Vault makes an object of a list, and of null. It keeps no other value.
        Some(ExactJson::Array(_)) => Err(refusal()),
        Some(value) if is_null(&value) => Err(refusal()),
        _ => Err(refusal().keeping_status()),
    }
}

fn is_null(value: &ExactJson) -> bool {
    matches!(value, ExactJson::Scalar(text) if text == "null")
}

fn text_within_limit(data: &ExactJson) -> Result<Vec<u8>, Fault> {
    let text = data.to_text();
    if text.len() > MAX_SECRET_BYTES {
        return Err(Fault::invalid(format!(
            "data has over {MAX_SECRET_BYTES} bytes; a KV mount is only for keys"
        )));
    }
    Ok(text.into_bytes())
}

fn read_cas(cas: Field) -> Result<Option<u32>, Fault> {
    let text = cas.clone().word()?.unwrap_or_default();
    // Vault reads more forms of a number, such as `false` and `0x0`. It refuses these for certain.
    let is_wrong_number = text.parse::<f64>().is_ok_and(|number| number != 0.0);
    let is_word = text.starts_with(char::is_alphabetic) && text.parse::<bool>().is_err();
    cas.number().map_err(|fault| Fault { keeps_status: is_wrong_number || is_word, ..fault })
}

impl Write {
    pub fn read(
        path: String,
        is_patch: bool,
        fields: &mut Fields,
        body: &[u8],
    ) -> Result<Self, Fault> {
        let given: parameters::KvWrite = fields.take();
        let mut options = Fields::of(given.options.value()?.unwrap_or_default())?;
        let parameters::KvOptions { cas } = options.take();
        let expected_version = read_cas(cas)?;
        fields.warn_about("options", &options);
        // This refuses `data` in the query.
        given.data.value()?;
        Ok(Self { path, data: exact_data(body)?, is_patch, expected_version })
    }

    pub async fn run(&self, scope: &Scope<'_>) -> Result<Output, Fault> {
        let latest = id_of(&self.path, LATEST);
        for _ in 0..MAX_WRITE_ATTEMPTS {
            let step = Step { event_name: "FindKvVersion", action: action::LIST, id: &latest };
            let (current, version) =
                scope.read(step, &|view| self.current_and_next(view, scope.key)).await?;
            let id = id_of(&self.path, version);
            let ciphertext = if self.is_patch {
                scope.encrypt(&id, &self.patched(scope, current).await?).await?
            } else {
                scope.encrypt(&id, &self.data).await?
            };
            let change = versions::addition(&self.path, version, &ciphertext, KvDetails::default());
            let step = Step { event_name: "WriteKvVersion", action: action::CREATE, id: &id };
            let base_id = id_of(&self.path, current);
            let plan = |view: &View| {
                let updated = Vec::from_iter(self.guard(view, scope.key, current)?);
                Ok::<_, Fault>((ChangeStoredKeys { updated, ..change.clone() }, ()))
            };
            match scope.change_relying_on(step, Some(&base_id), &plan).await {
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

    /// Returns the numbers of the latest version and of the new one. All versions count for the new
    /// one, so that no number stands for two keys.
    fn current_and_next(&self, view: &View, key: KeyId) -> Result<(u32, u32), Fault> {
        let current = versions::latest_number(view, key, &self.path);
        if self.is_patch && current == 0 {
            return Err(Fault::new(404, "").keeping_status());
        }
        if self.expected_version.is_some_and(|expected| expected != current) {
            let text = "check-and-set parameter did not match the current version";
            return Err(Fault::invalid(text).keeping_status());
        }
        versions::check_room(view, key, &self.path)?;
        let highest =
            view.stored_keys().kv_versions(key, &self.path).map(|(number, _)| number).max();
        let next = highest.unwrap_or(0).checked_add(1);
        Ok((current, next.ok_or_else(|| Fault::invalid("the path has no further version"))?))
    }

    /// A patch and a write with `cas` rely on the latest version, whose number was `base`. Returns an
    /// update that leaves that version as it is. With it, neither this write nor a deletion of the
    /// path can commit on a View that lacks the other.
    fn guard(&self, view: &View, key: KeyId, base: u32) -> Result<Option<StoredKeyUpdate>, Fault> {
        if base == 0 || !(self.is_patch || self.expected_version.is_some()) {
            return Ok(None);
        }
        // This fails if the path was deleted meanwhile. A later write has taken the new number.
        self.current_and_next(view, key)?;
        if self.is_patch {
            readable_version(view, key, &self.path, base)?;
        }
        let record = versions::find(view, key, &self.path, base);
        Ok(record.filter(|record| !record.is_erased()).map(|record| update_of(record)))
    }

    /// Fetches a version, and applies the patch to it.
    async fn patched(&self, scope: &Scope<'_>, number: u32) -> Result<Vec<u8>, Fault> {
        let select = |view: &View| readable_version(view, scope.key, &self.path, number);
        let base = scope.fetch((&id_of(&self.path, number), Use::Fetch), &select).await?;
        let parse = |text: &[u8]| ExactJson::parse(text).ok_or_else(messages::internal);
        text_within_limit(&merge(Some(parse(&base.secret)?), parse(&self.data)?))
    }
}

fn readable_version(
    view: &View,
    key: KeyId,
    path: &str,
    number: u32,
) -> Result<Arc<StoredKeyRecord>, Fault> {
    let found = versions::find(view, key, path, number);
    let readable =
        found.filter(|record| !record.is_destroyed() && record.kv_details().hidden_ms == 0);
    readable.cloned().ok_or_else(|| Fault::new(404, "").keeping_status())
}

/// Applies a merge patch, as RFC 7386 defines it.
fn merge(target: Option<ExactJson>, patch: ExactJson) -> ExactJson {
    let ExactJson::Object(changes) = patch else { return patch };
    let mut members = match target {
        Some(ExactJson::Object(members)) => members,
        _ => BTreeMap::new(),
    };
    for (name, change) in changes {
        let old = members.remove(&name);
        if !is_null(&change) {
            members.insert(name, merge(old, change));
        }
    }
    ExactJson::Object(members)
}
