//! Builds ciphertexts of custom key stores as `docs/guarantees/cryptography.md` describes them.
//! Stored ciphertexts depend on every byte of this format.

use aws_lc_rs::{digest, hmac};
use keystead_crypto::blob::{self, ParsedBlob};
use keystead_crypto::double_encryption::DoubleEncryption;

use crate::reference::Message;
use crate::{context, damaged_copies, material};

#[test]
fn documented_format_decrypts_and_tampering_is_rejected() {
    let (key, material, context) = ([7; 32], material(7), context(&[("a", "b")]));
    let header = [&[0x4B, 2, 0, 0][..], &[1; 16], &[2; 16], &[3; 16]].concat();
    let message = Message {
        key: &key,
        label: "keystead.v1.store",
        salted_header: &[&header[..], &[4; 24]].concat(),
        associated_data: context.bytes(),
        iv: [5; 12],
        plaintext: b"secret",
    };
    let inner = message.encrypt().split_off(header.len());
    let aad = digest::digest(&digest::SHA256, &[&header[..], context.bytes()].concat());
    // Simulate a key store whose ciphertext is the unchanged inner layer.
    let mut blob = [&header[..], &[16, 3], &[6; 16], &[8; 3], &inner, &[9; 16]].concat();
    let input = [&b"\0\0\0\x01keystead.v1.store-mac\0"[..], aad.as_ref(), &blob, &[0, 0, 1, 0]];
    let mac = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA512, &key), &input.concat());
    blob.extend(&mac.as_ref()[..32]);

    let (layers, outer) = DoubleEncryption::begin_decryption(&material, &blob, &context).unwrap();
    assert_eq!(layers.aad(), aad.as_ref());
    assert_eq!((outer.iv, outer.metadata, outer.tag), (vec![6; 16], vec![8; 3], [9; 16]));
    assert_eq!(*layers.finish_decryption(&outer.ciphertext).unwrap(), b"secret");
    assert!(blob::decrypt(&material, &ParsedBlob::parse(&blob).unwrap(), &context).is_err());
    assert!(
        damaged_copies(&blob)
            .all(|wrong| DoubleEncryption::begin_decryption(&material, &wrong, &context).is_err())
    );
}
