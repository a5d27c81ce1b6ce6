//! The operations. Each reads its whole payload before it runs, and returns the response's payload.

mod aes_key;
mod attribute_changes;
mod call;
mod creation;
mod discovery;
mod encryption;
mod lifecycle;
mod locate;
mod reading;
mod wrapping;

use futures::future::BoxFuture;
use keystead_kmip_wire::codes::Operation;

use crate::fields::Fields;

pub(crate) use call::{Call, Response, names_to_reserve};
pub(crate) use discovery::{MINOR_VERSIONS, read_version, version_item};

pub(crate) fn run<'a>(
    call: &'a mut Call<'_>,
    operation: Operation,
    payload: Fields,
) -> BoxFuture<'a, Response> {
    match operation {
        Operation::Create => Box::pin(creation::create(call, payload)),
        Operation::CreateKeyPair => Box::pin(creation::create_key_pair(call, payload)),
        Operation::Register => Box::pin(creation::register(call, payload)),
        Operation::ReKey => Box::pin(creation::re_key(call, payload)),
        Operation::Locate => Box::pin(locate::locate(call, payload)),
        Operation::Get => Box::pin(reading::get(call, payload)),
        Operation::GetAttributes => Box::pin(reading::get_attributes(call, payload)),
        Operation::GetAttributeList => Box::pin(reading::get_attribute_list(call, payload)),
        Operation::AddAttribute => Box::pin(attribute_changes::add(call, payload)),
        Operation::ModifyAttribute => Box::pin(attribute_changes::modify(call, payload)),
        Operation::DeleteAttribute => Box::pin(attribute_changes::delete(call, payload)),
        Operation::Activate => Box::pin(lifecycle::activate(call, payload)),
        Operation::Revoke => Box::pin(lifecycle::revoke(call, payload)),
        Operation::Destroy => Box::pin(lifecycle::destroy(call, payload)),
        Operation::Query => Box::pin(discovery::query(call, payload)),
        Operation::DiscoverVersions => Box::pin(discovery::discover_versions(payload)),
        Operation::Encrypt => Box::pin(encryption::encrypt(call, payload)),
        Operation::Decrypt => Box::pin(encryption::decrypt(call, payload)),
    }
}

pub(crate) fn is_creation(operation: Operation) -> bool {
    use Operation::{Create, CreateKeyPair, ReKey, Register};
    matches!(operation, Create | CreateKeyPair | Register | ReKey)
}

pub(crate) fn is_change(operation: Operation) -> bool {
    use Operation::{
        Decrypt, DiscoverVersions, Encrypt, Get, GetAttributeList, GetAttributes, Locate, Query,
    };
    !matches!(
        operation,
        Locate
            | Get
            | GetAttributes
            | GetAttributeList
            | Query
            | DiscoverVersions
            | Encrypt
            | Decrypt
    )
}
