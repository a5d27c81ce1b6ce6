//! Creates AWS managed keys on first use.

use std::sync::Arc;

use keystead_api::messages;
use keystead_auth::pending_managed_key::PendingManagedKey;
use keystead_auth::pipeline::Failure;
use keystead_state_machine::Key;
use keystead_state_machine::proto::{self, outcome};
use keystead_types::ChangeOutcome;

use crate::call::Call;
use crate::propose;

/// Creates the key, or returns the one that a concurrent request created first.
///
/// # Errors
/// [`Failure::Stale`] if the call must be authorised again; otherwise the creation failed.
pub async fn create(call: &Call<'_>, pending: &PendingManagedKey) -> Result<Arc<Key>, Failure> {
    let PendingManagedKey { key, command, .. } = pending;
    let material = call.region.generate_material_for_key(&call.view, key).await?;
    let command = proto::CreateManagedKey { material: Some(material), ..command.clone() };
    let outcome::Result::KeyCreated(created) = propose::submit(call, command).await? else {
        return Err(messages::internal().into());
    };
    let id = created.key.as_ref().and_then(proto::KeyRef::key_id).ok_or_else(messages::internal)?;
    // The key exists, but the call that needs it has not run.
    let archived = propose::wait_for_archive(call).await;
    archived.map_err(|error| error.with_outcome(ChangeOutcome::NotDone))?;
    let view = call.region.view();
    Ok(view.key(&id).ok_or_else(messages::internal)?.clone())
}
