//! Helpers that the custom key store operations share.

use std::sync::Arc;

use keystead_api::{Error, ErrorCode};
use keystead_key_stores::{Fault, KeyStoreClient, RequestMetadata};
use keystead_state_machine::KeyStore;
use keystead_state_machine::proto::{self, Connection};

use super::Call;

pub(super) fn find_in_account<'c>(call: &'c Call<'_>, id: &str) -> Result<&'c KeyStore, Error> {
    let store = call.view.key_stores().get(id).filter(|store| store.account == call.account());
    Ok(store.ok_or_else(|| not_found(id))?)
}

pub(super) fn not_found(name: &str) -> Error {
    let text = format!("There is no custom key store {name}.");
    Error::new(ErrorCode::CustomKeyStoreNotFoundException, text)
}

pub(super) fn validation_error(text: impl Into<String>) -> Error {
    Error::new(ErrorCode::ValidationException, text.into())
}

/// Rejects a store that is not in one of the allowed connection states.
pub(super) fn require_state(store: &KeyStore, allowed: &[Connection]) -> Result<(), Error> {
    if allowed.contains(&store.connection) {
        return Ok(());
    }
    let allowed: Vec<_> = allowed.iter().copied().map(state_name).collect();
    let (id, state, allowed) = (&store.id, state_name(store.connection), allowed.join(" or "));
    let text = format!("The custom key store {id} is {state}; this request needs {allowed}.");
    Err(Error::new(ErrorCode::CustomKeyStoreInvalidStateException, text))
}

/// Returns AWS's name for a connection state.
pub(super) fn state_name(connection: Connection) -> &'static str {
    connection.as_str_name().trim_start_matches("CONNECTION_")
}

pub(super) fn set_connection_command(
    store: &KeyStore,
    connection: Connection,
) -> proto::SetConnection {
    let (id, revision) = (store.id.clone(), store.revision);
    proto::SetConnection { id, revision, connection: connection.into(), error_code: String::new() }
}

/// Returns this node's client for a store. Does not check which account owns the store.
pub(super) fn client(call: &Call<'_>, id: &str) -> Result<Arc<KeyStoreClient>, Fault> {
    let store = call.view.key_stores().get(id).ok_or(Fault::Internal)?;
    call.kms.key_stores.client_for(store, call.region.keyring())
}

/// Builds the request metadata that is sent to an XKS proxy.
pub(super) fn request_metadata(call: &Call<'_>) -> RequestMetadata {
    let principal = &call.caller.principal;
    RequestMetadata {
        aws_principal_arn: Some(principal.role_arn().unwrap_or_else(|| principal.to_string())),
        aws_source_vpc: None,
        aws_source_vpce: None,
        kms_key_arn: None,
        kms_operation: call.operation.to_owned(),
        kms_request_id: call.request_id().to_string(),
        kms_via_service: call
            .caller
            .via_service()
            .map(|via| via.service.via_service_value(call.region.name())),
    }
}
