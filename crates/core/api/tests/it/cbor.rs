//! CBOR in the forms that botocore does not send. `tests/api/test_cbor.py` has those that it does.

use keystead_api::cbor::{CborError, Schema, to_json};
use keystead_api::{Wire, decode, encode, kms};
use proptest::prelude::*;
use proptest::sample::Index;

/// Translates a map whose one member has this value.
fn translate(value: &[u8]) -> Result<String, CborError> {
    let json = to_json(&[b"\xa1\x61a".as_slice(), value].concat(), Schema::UNKNOWN, 1)?;
    Ok(String::from_utf8(json[5..json.len() - 1].to_vec()).unwrap())
}

fn request() -> Vec<u8> {
    let json =
        br#"{"KeyId":"k","Plaintext":"AAE=","EncryptionContext":{"a":"b"},"GrantTokens":["t"]}"#;
    encode(Wire::Cbor, &decode::<kms::EncryptRequest>(Wire::AwsJson, json).unwrap()).to_vec()
}

#[test]
fn every_encoding_of_a_value_is_read() {
    let cases: [(&[u8], &str); 7] = [
        (b"\xf7", "null"),
        (b"\x1b\0\0\0\0\0\0\0\x01", "1"),
        (b"\x38\x63", "-100"),
        (b"\xf9\xc4\x00", "-4.0"),
        (b"\xc1\xf9\x3e\x00", "1.5"),
        (b"\x7f\x61x\x60\x61y\xff", "\"xy\""),
        (b"\x9f\x80\xbf\xff\xf5\xff", "[[],{},true]"),
    ];
    for (cbor, json) in cases {
        assert_eq!(translate(cbor).unwrap(), json);
    }
}

#[test]
fn a_refusal_names_its_cause() {
    assert_eq!(translate(&[0x81; 40]), Err(CborError::TooDeep));
    assert_eq!(translate(b"\x00\x00"), Err(CborError::NotOneMap));
    assert_eq!(translate(b"\xc2\x41\x01"), Err(CborError::Invalid(3)));
    assert_eq!(translate(&[vec![0x9f], vec![0xf4; 200]].concat()), Err(CborError::TooLarge(1)));
    let body = request();
    for length in 1..body.len() {
        assert_eq!(to_json(&body[..length], Schema::UNKNOWN, 1), Err(CborError::Cut));
    }
}

proptest! {
    #[test]
    fn a_damaged_request_is_refused_or_gives_valid_json(
        changes in proptest::collection::vec(any::<(Index, u8)>(), 1..4),
    ) {
        let mut body = request();
        for (place, byte) in changes {
            *place.get_mut(&mut body) = byte;
        }
        if let Ok(json) = to_json(&body, Schema::UNKNOWN, 1) {
            serde_json::from_slice::<serde::de::IgnoredAny>(&json).unwrap();
        }
        if let Ok(message) = decode::<kms::EncryptRequest>(Wire::Cbor, &body) {
            let again = encode(Wire::Cbor, &message);
            prop_assert_eq!(decode::<kms::EncryptRequest>(Wire::Cbor, &again), Ok(message));
        }
    }
}
