//! Private keys in BER: no input causes a panic, the result is DER, and an imported key can be
//! stored and read again.
#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is what the fuzzer looks for")]

// rustfmt would look for its tests in the wrong directory.
#[rustfmt::skip]
#[path = "../../crates/core/crypto/src/ber.rs"]
mod ber;

use keystead_crypto::material::KeyMaterial;
use keystead_types::KeySpec;
use libfuzzer_sys::fuzz_target;

const SPECS: [KeySpec; 5] = [
    KeySpec::Rsa2048,
    KeySpec::EccNistP256,
    KeySpec::EccNistP384,
    KeySpec::EccNistP521,
    KeySpec::EccSecgP256k1,
];

fuzz_target!(|data: &[u8]| {
    let Some(der) = ber::pkcs8_to_der(data) else { return };
    assert_der(&der);
    assert_eq!(ber::pkcs8_to_der(&der).as_ref(), Some(&der));
    let mut imported = SPECS.iter().filter_map(|spec| KeyMaterial::import(*spec, data).ok());
    if let Some(key) = imported.next() {
        let stored = KeyMaterial::decode(key.spec(), &key.encode()).unwrap();
        assert_eq!(stored.public_key().unwrap().der(), key.public_key().unwrap().der());
        assert!(imported.next().is_none(), "a key has one spec");
    }
});

/// Every length is definite and as short as possible, and no string is in pieces (X.690, 10).
fn assert_der(mut bytes: &[u8]) {
    while let [tag, rest @ ..] = bytes {
        let (length, rest) = match rest {
            [short @ 0..=0x7f, rest @ ..] | [0x81, short @ 0x80..=0xff, rest @ ..] => {
                ([0, *short], rest)
            }
            [0x82, high @ 1..=0xff, low, rest @ ..] => ([*high, *low], rest),
            _ => panic!("a length is not DER"),
        };
        let (contents, rest) = rest.split_at(u16::from_be_bytes(length).into());
        assert!(!matches!(tag, 0x23 | 0x24), "a string is in pieces");
        if tag & 0x20 != 0 {
            assert_der(contents);
        }
        bytes = rest;
    }
}
