//! Takes a write of a path's metadata that changes nothing. Terraform sends one with each update.

use keystead_stored_keys::{Scope, Step, action};

use super::versions::{self, LATEST, id_of};
use crate::call::Output;
use crate::fault::Fault;
use crate::parameters;

const FIXED: &str = "the metadata of a path is fixed, and all its versions are kept";

/// Fails unless each setting has its default.
pub(super) fn require_defaults(given: parameters::KvSettings) -> Result<(), Fault> {
    given.max_versions.refuse(FIXED)?;
    given.cas_required.refuse(FIXED)?;
    given.custom_metadata.refuse(FIXED)?;
    given.metadata_cas.refuse(FIXED)?;
    given.metadata_cas_required.refuse(FIXED)?;
    if given.delete_version_after.seconds()? > Some(0) {
        return Err(Fault::invalid(format!("delete_version_after is not supported: {FIXED}")));
    }
    Ok(())
}

pub(super) async fn confirm(scope: &Scope<'_>, path: &str) -> Result<Output, Fault> {
    let id = id_of(path, LATEST);
    let step = Step { event_name: "FindKvVersion", action: action::CREATE, id: &id };
    scope
        .read(step, &|view| {
            if versions::exists(view, scope.key, path) {
                return Ok(Output::None);
            }
            Err(Fault::invalid("a path without a version is not supported: write its data first"))
        })
        .await
}
