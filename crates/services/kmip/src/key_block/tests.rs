use keystead_crypto::digest::sha256;
use keystead_kmip_wire::codes::{ObjectType, Reason, key_format};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};

use super::Frame;
use crate::attributes::Attributes;
use crate::fault::Fault;
use crate::fields::Fields;

const SECRET: &[u8] = b"sixteen byte key";

fn key_value(material: Value) -> Item {
    Item::structure(tags::KEY_VALUE, [Item::new(tags::KEY_MATERIAL, material)])
}

fn raw_value(secret: &[u8]) -> Item {
    key_value(Value::Bytes(secret.into()))
}

fn block(format: u32, mut items: Vec<Item>) -> Item {
    items.insert(0, Item::enumeration(tags::KEY_FORMAT_TYPE, format));
    Item::structure(tags::KEY_BLOCK, items)
}

fn raw_key(items: Vec<Item>) -> Item {
    Item::structure(tags::SYMMETRIC_KEY, [block(key_format::RAW, items)])
}

fn transparent_key() -> Item {
    let value = key_value(Value::Structure(vec![Item::bytes(tags::KEY, SECRET)]));
    let block = block(key_format::TRANSPARENT_SYMMETRIC_KEY, vec![value]);
    Item::structure(tags::SYMMETRIC_KEY, [block])
}

fn wrapped_key(wrapping_data: Vec<Item>) -> Item {
    let wrapping = Item::structure(tags::KEY_WRAPPING_DATA, wrapping_data);
    raw_key(vec![Item::bytes(tags::KEY_VALUE, SECRET), wrapping])
}

fn password() -> Item {
    let kind = Item::enumeration(tags::SECRET_DATA_TYPE, 1);
    Item::structure(tags::SECRET_DATA, [kind, block(key_format::OPAQUE, vec![raw_value(SECRET)])])
}

fn split(object_type: u32, object: Item) -> Result<(Frame, Vec<u8>), Fault> {
    let items = [Item::enumeration(tags::OBJECT_TYPE, object_type), object];
    Frame::split(&mut Fields::of(Item::structure(tags::REQUEST_PAYLOAD, items))?)
}

fn split_key(key: Item) -> Result<(Frame, Vec<u8>), Fault> {
    split(ObjectType::SymmetricKey.code(), key)
}

#[test]
fn the_stored_frame_lacks_the_secret_and_joins_with_it_to_the_object() {
    let opaque = [
        Item::enumeration(tags::OPAQUE_DATA_TYPE, 0x8000_0000),
        Item::bytes(tags::OPAQUE_DATA_VALUE, SECRET),
    ];
    let certificate = [
        Item::enumeration(tags::CERTIFICATE_TYPE, 1),
        Item::bytes(tags::CERTIFICATE_VALUE, SECRET),
    ];
    let cases = [
        (ObjectType::Certificate, Item::structure(tags::CERTIFICATE, certificate)),
        (ObjectType::SymmetricKey, raw_key(vec![raw_value(SECRET)])),
        (ObjectType::SymmetricKey, transparent_key()),
        (ObjectType::SymmetricKey, wrapped_key(Vec::new())),
        (ObjectType::SecretData, password()),
        (ObjectType::OpaqueObject, Item::structure(tags::OPAQUE_OBJECT, opaque)),
    ];
    for (object_type, object) in cases {
        let (frame, secret) = split(object_type.code(), object.clone()).unwrap();
        let stored = frame.to_stored();
        assert!(!stored.encode().windows(SECRET.len()).any(|window| window == SECRET));
        assert_eq!(Frame::from_stored(stored).unwrap().join(&secret, None).unwrap(), object);
    }
}

#[test]
fn a_key_with_no_secret_or_with_room_for_a_second_is_refused() {
    let material = || Item::bytes(tags::KEY_MATERIAL, SECRET);
    let value = |items: Vec<Item>| raw_key(vec![Item::structure(tags::KEY_VALUE, items)]);
    let cases = [
        (raw_key(vec![]), Reason::FeatureNotSupported),
        (value(vec![]), Reason::MissingData),
        (value(vec![material(), material()]), Reason::InvalidMessage),
        (value(vec![material(), Item::bytes(tags::KEY, SECRET)]), Reason::FeatureNotSupported),
        (raw_key(vec![raw_value(SECRET), raw_value(SECRET)]), Reason::InvalidMessage),
        (raw_key(vec![raw_value(SECRET), material()]), Reason::FeatureNotSupported),
        (raw_key(vec![key_value(Value::Text("text".into()))]), Reason::InvalidMessage),
        (wrapped_key(vec![Item::bytes(tags::KEY, [0; 2048])]), Reason::InvalidField),
        (password(), Reason::MissingData),
    ];
    for (row, (key, reason)) in cases.into_iter().enumerate() {
        assert_eq!(split_key(key).err().map(|fault| fault.reason), Some(reason), "row {row}");
    }
}

#[test]
fn a_split_key_is_not_stored() {
    let split_key = 5;
    let fault = split(split_key, transparent_key()).err().unwrap();
    assert_eq!(fault.reason, Reason::FeatureNotSupported);
}

#[test]
fn a_symmetric_key_converts_only_between_its_own_formats() {
    let raw = || raw_key(vec![raw_value(SECRET)]);
    let unsupported = || Err(Reason::KeyFormatTypeNotSupported);
    let cases = [
        (raw(), key_format::TRANSPARENT_SYMMETRIC_KEY, Ok(transparent_key())),
        (transparent_key(), key_format::RAW, Ok(raw())),
        (raw(), key_format::PKCS8, unsupported()),
        (wrapped_key(Vec::new()), key_format::TRANSPARENT_SYMMETRIC_KEY, unsupported()),
    ];
    for (key, wanted, expected) in cases {
        let (frame, secret) = split_key(key).unwrap();
        assert_eq!(frame.join(&secret, Some(wanted)).map_err(|fault| fault.reason), expected);
    }
}

#[test]
fn a_secret_that_could_be_guessed_gets_no_digest() {
    let digest = Value::Bytes(sha256(SECRET).into());
    let cases = [
        ("16 bytes", ObjectType::SymmetricKey, raw_key(vec![raw_value(SECRET)]), Some(&digest)),
        ("15 bytes", ObjectType::SymmetricKey, raw_key(vec![raw_value(&SECRET[1..])]), None),
        ("a wrapped key", ObjectType::SymmetricKey, wrapped_key(Vec::new()), None),
        ("a password", ObjectType::SecretData, password(), None),
    ];
    for (case, object_type, object, expected) in cases {
        let (frame, secret) = split(object_type.code(), object).unwrap();
        let mut attributes = Attributes::default();
        frame.describe(&secret, &mut attributes).unwrap();
        let found =
            attributes.get(tags::DIGEST).and_then(|digest| digest.child(tags::DIGEST_VALUE));
        assert!(found == expected, "{case}");
    }
}
