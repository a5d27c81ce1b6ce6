//! Finds the key that has a name.

use std::sync::Arc;

use keystead_api::{ErrorCode, kms, messages};
use keystead_kms::operations::describe_key::DescribeKey;
use keystead_state_machine::Key;

use crate::call::{Call, KeyName};
use crate::fault::Fault;

/// Returns a key that the caller may describe.
pub(super) async fn find(call: &Call<'_>, name: &KeyName<'_>) -> Result<Arc<Key>, Fault> {
    let input =
        kms::DescribeKeyRequest { key_id: Some(name.alias_arn.clone()), ..Default::default() };
    stored(call, call.invoke::<DescribeKey>(input).await?.key_metadata.unwrap_or_default().key_id())
}

/// Returns a key as it is after the calls so far.
pub(super) fn stored(call: &Call<'_>, id: &str) -> Result<Arc<Key>, Fault> {
    let key = id.parse().ok().and_then(|id| call.services.region.view().key(&id).cloned());
    Ok(key.ok_or_else(messages::internal)?)
}

pub(super) fn arn_of(call: &Call<'_>, key: &Key) -> Option<String> {
    Some(call.services.region.key_arn(key).to_string())
}

/// Like [`find`], with Vault's reply to a read of a missing key.
pub(super) async fn find_to_read(call: &Call<'_>, name: &KeyName<'_>) -> Result<Arc<Key>, Fault> {
    find(call, name).await.map_err(|fault| match fault.code {
        Some(ErrorCode::NotFoundException) => Fault::new(404, ""),
        _ => fault,
    })
}
