//! Tests of Region identities and sealed messages.

use keystead_crypto::region::{ReceiverKeys, RegionIdentity, RegionPublicKeys, encrypt_message};

#[test]
fn signature_fails_with_another_key_label_or_message() {
    let identity = RegionIdentity::generate().unwrap();
    let identity = RegionIdentity::decode(&identity.encode().unwrap()).unwrap();
    let keys = RegionPublicKeys::parse(&identity.encode_public_keys().unwrap()).unwrap();
    let signature = identity.sign("label", b"statement").unwrap();
    keys.verify("label", b"statement", &signature).unwrap();

    let other = RegionIdentity::generate().unwrap();
    let stranger = RegionPublicKeys::parse(&other.encode_public_keys().unwrap()).unwrap();
    assert!(stranger.verify("label", b"statement", &signature).is_err());
    assert!(keys.verify("labels", b"tatement", &signature).is_err());
    assert!(keys.verify("label", b"statemen", &signature).is_err());
}

#[test]
fn both_ecdsa_and_ml_dsa_signatures_must_verify() {
    let identity = RegionIdentity::generate().unwrap();
    let keys = RegionPublicKeys::parse(&identity.encode_public_keys().unwrap()).unwrap();
    let good = identity.sign("label", b"statement").unwrap();
    let bad = identity.sign("label", b"other").unwrap();
    let parts = |signature: &[u8]| {
        let len = 2 + usize::from(u16::from_be_bytes([signature[0], signature[1]]));
        (signature[..len].to_vec(), signature[len..].to_vec())
    };
    let ((ecdsa, ml_dsa), (bad_ecdsa, bad_ml_dsa)) = (parts(&good), parts(&bad));
    keys.verify("label", b"statement", &[&ecdsa[..], &ml_dsa].concat()).unwrap();
    for mixed in [[&ecdsa[..], &bad_ml_dsa], [&bad_ecdsa[..], &ml_dsa], [&ecdsa[..], b""]] {
        assert!(keys.verify("label", b"statement", &mixed.concat()).is_err());
    }
}

#[test]
fn sealed_message_decrypts_only_with_the_right_key_and_aad() {
    let receiver = ReceiverKeys::generate().unwrap();
    let message = encrypt_message(receiver.public_keys(), b"bound", b"for your eyes").unwrap();
    let other = ReceiverKeys::generate().unwrap();
    assert!(other.decrypt(b"bound", &message).is_err());
    assert_eq!(&**receiver.decrypt(b"bound", &message).unwrap(), b"for your eyes");

    let receiver = ReceiverKeys::generate().unwrap();
    let message = encrypt_message(receiver.public_keys(), b"bound", b"for your eyes").unwrap();
    assert!(receiver.decrypt(b"other", &message).is_err());
}

#[test]
fn tampered_sealed_messages_are_rejected() {
    let whole =
        encrypt_message(ReceiverKeys::generate().unwrap().public_keys(), b"", b"text").unwrap();
    // A receiver's keys open only one message, so each flipped bit needs new keys.
    for at in (0..whole.len()).step_by(23) {
        let receiver = ReceiverKeys::generate().unwrap();
        let mut message = encrypt_message(receiver.public_keys(), b"", b"text").unwrap();
        message[at] ^= 1 << (at % 8);
        assert!(receiver.decrypt(b"", &message).is_err(), "byte {at}");
    }
    for len in (0..whole.len()).step_by(97) {
        let receiver = ReceiverKeys::generate().unwrap();
        let message = encrypt_message(receiver.public_keys(), b"", b"text").unwrap();
        assert!(receiver.decrypt(b"", &message[..len]).is_err(), "{len} bytes");
    }
}

#[test]
fn malformed_keys_are_rejected() {
    assert!(RegionPublicKeys::parse(b"").is_err());
    assert!(RegionPublicKeys::parse(&[0, 5, 1, 2]).is_err());
    assert!(RegionIdentity::decode(&[0, 0]).is_err());
    assert!(encrypt_message(&[0xff; 40], b"", b"text").is_err());
    let keys = ReceiverKeys::generate().unwrap();
    assert!(
        encrypt_message(&keys.public_keys()[..keys.public_keys().len() - 1], b"", b"text").is_err()
    );
}
