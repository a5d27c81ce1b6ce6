//! KMIP's encoding, tags, codes and attributes. The server and `keystead migrate` share them.
#![forbid(unsafe_code)]

pub mod attribute_rules;
pub mod codes;
pub mod tags;
pub mod ttlv;

use ttlv::{Item, Value};

/// A message begins with these bytes, which say how long it is.
pub const HEADER_BYTES: usize = 8;

/// Takes the Attribute structures out of the Key Value of the managed object in a payload.
pub fn take_key_value_attributes(payload: &mut [Item]) -> Vec<Item> {
    let key_value = payload
        .iter_mut()
        .find_map(|field| field.value.child_mut(tags::KEY_BLOCK)?.child_mut(tags::KEY_VALUE));
    let Some(Value::Structure(fields)) = key_value else { return Vec::new() };
    fields.extract_if(.., |field| field.tag == tags::ATTRIBUTE).collect()
}
