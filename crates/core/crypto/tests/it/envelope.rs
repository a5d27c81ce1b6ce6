use keystead_crypto::DecryptError;
use keystead_crypto::envelope::{self, Label, OVERHEAD};

use crate::reference::Message;
use crate::{damaged_copies, key};

const LABELS: [Label; 4] = [Label::RootKey, Label::DomainKey, Label::Material, Label::Value];

#[test]
fn decryption_requires_the_same_key_label_and_binding() {
    for label in LABELS {
        let sealed = envelope::encrypt(label, &key(1), 7, b"place", b"value").unwrap();
        assert_eq!(sealed.len(), 5 + OVERHEAD);
        assert_eq!(OVERHEAD, 92);
        assert_eq!(envelope::epoch(&sealed), Ok(7));
        let opened = envelope::decrypt(label, &key(1), b"place", &sealed).unwrap();
        assert_eq!(opened.as_slice(), b"value");
        assert!(envelope::decrypt(label, &key(2), b"place", &sealed).is_err());
        for binding in [&b""[..], b"plac", b"place2", b"Place"] {
            assert!(envelope::decrypt(label, &key(1), binding, &sealed).is_err());
        }
        for other in LABELS.into_iter().filter(|other| *other != label) {
            assert!(envelope::decrypt(other, &key(1), b"place", &sealed).is_err());
        }
    }
}

#[test]
fn empty_and_large_values_round_trip() {
    for len in [0, 1, 1 << 20] {
        let sealed = envelope::encrypt(Label::Value, &key(1), 0, b"", &vec![3; len]).unwrap();
        let opened = envelope::decrypt(Label::Value, &key(1), b"", &sealed).unwrap();
        assert_eq!(opened.as_slice(), vec![3; len]);
    }
}

#[test]
fn tampered_envelopes_are_rejected() {
    let original = envelope::encrypt(Label::Value, &key(1), 1, b"place", b"value").unwrap();
    for bytes in damaged_copies(&original) {
        let result = envelope::decrypt(Label::Value, &key(1), b"place", &bytes);
        assert_eq!(result.unwrap_err(), DecryptError);
    }
}

#[test]
fn matches_the_reference_implementation_and_checks_the_commitment() {
    let sealed = envelope::encrypt(Label::Value, &key(1), 5, b"place", b"value").unwrap();
    assert_eq!(sealed[..8], [0x57, 1, 0, 0, 0, 0, 0, 5]);
    let reference = Message {
        key: &[1; 32],
        label: "keystead.v1.value",
        salted_header: &sealed[..32],
        associated_data: b"place",
        iv: sealed[64..76].try_into().unwrap(),
        plaintext: b"value",
    };
    assert_eq!(hex::encode(reference.encrypt()), hex::encode(&sealed));
    let forged = reference.encrypt_with_commitment(&[0; 32]);
    assert!(envelope::decrypt(Label::Value, &key(1), b"place", &forged).is_err());
}
