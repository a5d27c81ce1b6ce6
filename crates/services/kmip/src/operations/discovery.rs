//! Discover Versions and Query. They tell nothing about any object.

use keystead_kmip_wire::codes::{ObjectType, Operation};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};

use super::call::{Call, Response};
use crate::fault::Fault;
use crate::fields::{Fields, wrong_type};
use crate::key_block::can_store;

/// The versions 1.x that Keystead serves, the latest first.
pub(crate) const MINOR_VERSIONS: [i32; 5] = [4, 3, 2, 1, 0];

const QUERY_OPERATIONS: u32 = 1;
const QUERY_OBJECTS: u32 = 2;
const QUERY_SERVER_INFORMATION: u32 = 3;
const QUERY_RNGS: u32 = 8;
const QUERY_CAPABILITIES: u32 = 11;
const LAST_QUERY_FUNCTION: u32 = 12;
const UNSPECIFIED_RNG: u32 = 1;

pub(crate) fn version_item(minor: i32) -> Item {
    let numbers = [(tags::PROTOCOL_VERSION_MAJOR, 1), (tags::PROTOCOL_VERSION_MINOR, minor)];
    Item::structure(tags::PROTOCOL_VERSION, numbers.map(|(tag, number)| Item::integer(tag, number)))
}

/// Returns the major and the minor number.
pub(crate) fn read_version(version: &Value) -> Option<(i32, i32)> {
    let number = |tag| version.child(tag)?.as_integer();
    number(tags::PROTOCOL_VERSION_MAJOR).zip(number(tags::PROTOCOL_VERSION_MINOR))
}

/// A client that offers versions gets only those.
pub(super) async fn discover_versions(mut payload: Fields) -> Response {
    let offered = payload.take_all(tags::PROTOCOL_VERSION);
    payload.finish()?;
    let offered =
        offered.iter().map(|one| read_version(&one.value).ok_or_else(|| wrong_type(one.tag)));
    let offered = offered.collect::<Result<Vec<_>, _>>()?;
    let is_wanted = |minor: &i32| offered.is_empty() || offered.contains(&(1, *minor));
    Ok(MINOR_VERSIONS.into_iter().filter(is_wanted).map(version_item).collect())
}

/// The other functions ask for things of which Keystead has none, such as extensions.
pub(super) async fn query(call: &mut Call<'_>, mut payload: Fields) -> Response {
    let functions = payload.take_all(tags::QUERY_FUNCTION);
    payload.finish()?;
    let known = |one: &Item| {
        one.value.as_enumeration().filter(|code| (1..=LAST_QUERY_FUNCTION).contains(code))
    };
    let functions: Option<Vec<u32>> = functions.iter().map(known).collect();
    let functions = functions.ok_or_else(|| Fault::invalid("A Query Function is unknown."))?;
    let mut response = Vec::new();
    if functions.contains(&QUERY_OPERATIONS) {
        let served = Operation::ALL.iter().filter(|one| first_version(**one) <= call.minor);
        response.extend(served.map(|one| Item::enumeration(tags::OPERATION, one.code())));
    }
    if functions.contains(&QUERY_OBJECTS) {
        let view = call.scope.own_view();
        let stored = ObjectType::ALL.iter().filter(|object_type| can_store(**object_type, &view));
        response.extend(
            stored.map(|object_type| Item::enumeration(tags::OBJECT_TYPE, object_type.code())),
        );
    }
    if functions.contains(&QUERY_SERVER_INFORMATION) {
        response.push(Item::text(tags::VENDOR_IDENTIFICATION, "Keystead"));
        response.push(Item::structure(tags::SERVER_INFORMATION, []));
    }
    if functions.contains(&QUERY_RNGS) {
        let algorithm = Item::enumeration(tags::RNG_ALGORITHM, UNSPECIFIED_RNG);
        response.push(Item::structure(tags::RNG_PARAMETERS, [algorithm]));
    }
    if functions.contains(&QUERY_CAPABILITIES) {
        let mut flags = vec![
            (tags::STREAMING_CAPABILITY, false),
            (tags::ASYNCHRONOUS_CAPABILITY, false),
            (tags::ATTESTATION_CAPABILITY, false),
        ];
        if call.minor >= 4 {
            flags.extend([
                (tags::BATCH_UNDO_CAPABILITY, false),
                (tags::BATCH_CONTINUE_CAPABILITY, true),
            ]);
        }
        let flags = flags.into_iter().map(|(tag, flag)| Item::new(tag, Value::Boolean(flag)));
        response.push(Item::structure(tags::CAPABILITY_INFORMATION, flags));
    }
    Ok(response)
}

/// An older client could not read the numbers of later operations.
fn first_version(operation: Operation) -> i32 {
    match operation {
        Operation::DiscoverVersions => 1,
        Operation::Encrypt | Operation::Decrypt => 2,
        _ => 0,
    }
}
