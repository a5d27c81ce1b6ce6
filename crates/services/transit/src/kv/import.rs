//! Stores a version of another server under the number that it has there. A request can be repeated.

use std::sync::Arc;

use bytes::Bytes;
use keystead_crypto::constant_time_eq;
use keystead_state_machine::View;
use keystead_state_machine::proto::{KvDetails, StoredKeyRecord};
use keystead_stored_keys::{Scope, Step, Use, action};
use keystead_types::{KeyId, UnixMillis};
use serde_json::json;

use super::versions::{self, LATEST, id_of};
use super::writing::exact_data;
use crate::call::Output;
use crate::fault::Fault;
use crate::fields::Field;
use crate::parameters;

pub(super) struct Import {
    path: String,
    version: u32,
    /// `None` if the version is deleted or destroyed there.
    data: Option<Vec<u8>>,
    details: KvDetails,
}

impl Import {
    pub fn read(path: String, given: parameters::KvImport, body: &[u8]) -> Result<Self, Fault> {
        let version = given.version.number()?.unwrap_or(LATEST);
        let (original_ms, hidden_ms) = (time(given.created_time)?, time(given.deletion_time)?);
        if version == LATEST || original_ms == 0 {
            return Err(Fault::invalid("version and created_time are required"));
        }
        let is_destroyed = given.destroyed.flag()? == Some(true);
        let data = given.data.value()?.map(|_| exact_data(body)).transpose()?;
        if data.is_some() == (is_destroyed || hidden_ms > 0) {
            return Err(Fault::invalid("a version has data unless it is deleted or destroyed"));
        }
        let awaits_data = data.is_none() && !is_destroyed;
        let details = KvDetails { hidden_ms, original_ms, awaits_data, ..KvDetails::default() };
        Ok(Self { path, version, data, details })
    }

    /// The reply says whether the version `is_new`, and whether it `is_readable` here.
    pub async fn run(&self, scope: &Scope<'_>) -> Result<Output, Fault> {
        let id = id_of(&self.path, self.version);
        let step = Step { event_name: "FindKvVersion", action: action::IMPORT_KV, id: &id };
        let copy = scope.read(step, &|view| self.earlier_copy(view, scope.key)).await?;
        if let Some(copy) = copy {
            let is_readable = !copy.is_destroyed() && copy.kv_details().hidden_ms == 0;
            if is_readable && let Some(data) = &self.data {
                self.compare(scope, &id, data).await?;
            }
            return Ok(json!({ "is_new": false, "is_readable": is_readable }).into());
        }
        let ciphertext = match &self.data {
            Some(data) => scope.encrypt(&id, data).await?,
            None => Bytes::new(),
        };
        let change = versions::addition(&self.path, self.version, &ciphertext, self.details);
        let step = Step { event_name: "ImportKvVersion", action: action::CREATE, id: &id };
        scope
            .change(step, &|view| self.earlier_copy(view, scope.key).map(|_| (change.clone(), ())))
            .await?;
        Ok(json!({ "is_new": true, "is_readable": self.data.is_some() }).into())
    }

    /// Returns `None` if the version is to be stored. Fails if that would mix two lines of versions.
    fn earlier_copy(&self, view: &View, key: KeyId) -> Result<Option<Arc<StoredKeyRecord>>, Fault> {
        versions::require_details(view)?;
        if let Some(own) = versions::find(view, key, &self.path, self.version) {
            let details = own.kv_details();
            if details.original_ms != self.details.original_ms {
                return Err(self.conflict());
            }
            return Ok((!details.awaits_data || self.data.is_none()).then(|| own.clone()));
        }
        if let Some((latest, own)) = view.stored_keys().latest_kv_version(key, &self.path)
            && latest < self.version
            && own.kv_details().original_ms == 0
        {
            return Err(Fault::invalid(format!(
                "version {latest} was written here, and would no longer be the latest"
            )));
        }
        versions::check_room(view, key, &self.path).map(|()| None)
    }

    async fn compare(&self, scope: &Scope<'_>, id: &str, data: &[u8]) -> Result<(), Fault> {
        let own = scope
            .fetch((id, Use::Fetch), &|view| {
                let found = versions::find(view, scope.key, &self.path, self.version);
                let live = found.filter(|record| !record.is_destroyed());
                live.cloned().ok_or_else(|| Fault::invalid("it was destroyed here"))
            })
            .await?;
        if constant_time_eq(&own.secret, data) { Ok(()) } else { Err(self.conflict()) }
    }

    fn conflict(&self) -> Fault {
        Fault::invalid(format!("the path has another version {} here", self.version))
    }
}

/// Returns 0 for an empty or absent time.
fn time(field: Field) -> Result<u64, Fault> {
    let name = field.name();
    match field.word()?.map(|text| text.parse::<UnixMillis>()) {
        None => Ok(0),
        Some(Ok(time)) => Ok(time.0),
        Some(Err(_)) => Err(Fault::invalid(format!("{name} must be a time in RFC 3339"))),
    }
}
