//! Rotates and deletes keys.

use keystead_api::kms;
use keystead_kms::operations::delete_alias::DeleteAlias;
use keystead_kms::operations::rotate_key_on_demand::RotateKeyOnDemand;
use keystead_kms::operations::schedule_key_deletion::ScheduleKeyDeletion;
use keystead_types::KeySpec;

use super::lookup::{arn_of, find, stored};
use super::public_keys;
use super::reading::{describe, may_be_deleted, require_owner};
use super::settings::after;
use crate::call::{Call, KeyName, Output};
use crate::fault::Fault;

pub(crate) async fn rotate(call: &Call<'_>, name: KeyName<'_>) -> Result<Output, Fault> {
    let key = find(call, &name).await?;
    if key.spec != KeySpec::SymmetricDefault {
        call.services
            .mounts
            .earlier
            .check_wider_use("rotating a key that is not for encryption")?;
    }
    let key_id = arn_of(call, &key);
    call.invoke::<RotateKeyOnDemand>(kms::RotateKeyOnDemandRequest { key_id }).await?;
    let key = stored(call, &key.id.to_string())?;
    // The version exists now, also for a caller who may not read its public key.
    let public_keys = public_keys::of(call, &name, &key).await.unwrap_or_default();
    Ok(describe(&name, &key, &public_keys))
}

/// Frees the name at once. The key is destroyed after the usual waiting period.
pub(crate) async fn delete(call: &Call<'_>, name: KeyName<'_>) -> Result<Output, Fault> {
    let key = find(call, &name).await?;
    if !may_be_deleted(&key) {
        return Err(Fault::invalid("deletion is not allowed for this key"));
    }
    if !key.state.as_str().ends_with("Deletion") {
        let input =
            kms::ScheduleKeyDeletionRequest { key_id: arn_of(call, &key), ..Default::default() };
        call.invoke::<ScheduleKeyDeletion>(input).await?;
    } else {
        // DeleteAlias looks for the name in the caller's account.
        require_owner(call).await?;
    }
    let input = kms::DeleteAliasRequest { alias_name: Some(name.alias.to_string()) };
    call.invoke::<DeleteAlias>(input)
        .await
        .map_err(|error| after("the deletion is scheduled", error.into()))?;
    Ok(Output::None)
}
