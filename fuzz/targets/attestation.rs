//! Attestation documents: no input causes a panic, and only a signed document is accepted.
//!
//! The input is the time in milliseconds (8 bytes) and a payload. The target signs the payload with
//! the key of the seeds' certificates, and trusts the first certificate of its `cabundle`. It also
//! reads the same bytes as a whole document.
#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is what the fuzzer looks for")]

#[allow(dead_code, reason = "the target uses only a part")]
#[path = "../../crates/formats/nitro/src/document.rs"]
mod document;

use std::sync::LazyLock;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair};
use document::UnverifiedDocument;
use keystead_nitro::{Rejection, TrustedCas};
use keystead_types::UnixMillis;
use libfuzzer_sys::fuzz_target;
use minicbor::Encoder;
use rustls_pki_types::CertificateDer;

/// The key on P-384 whose scalar is 48 times the byte 1, as in `parser_seeds.py`.
static KEY: LazyLock<EcdsaKeyPair> = LazyLock::new(|| {
    let (head, curve) = (b"\x30\x3e\x02\x01\x01\x04\x30", b"\xa0\x07\x06\x05\x2b\x81\x04\x00\x22");
    let sec1 = [&head[..], &[1; 48], curve].concat();
    EcdsaKeyPair::from_private_key_der(&ECDSA_P384_SHA384_FIXED_SIGNING, &sec1).unwrap()
});

fuzz_target!(|data: &[u8]| {
    let Some((now, payload)) = data.split_first_chunk() else { return };
    let now = UnixMillis(u64::from_be_bytes(*now));
    assert!(TrustedCas(Vec::new()).verify(payload, now).is_err(), "no CA is trusted");

    let unsigned = sign1(payload, &[1; 96]);
    let Ok(document) = UnverifiedDocument::parse(&unsigned) else { return };
    let root = CertificateDer::from(document.cabundle[0]);
    let Ok(root) = webpki::anchor_from_trusted_cert(&root) else { return };
    let roots = TrustedCas(vec![root.to_owned()]);
    // Signing is slow, and changes nothing where an earlier check fails.
    match roots.verify(&unsigned, now) {
        Ok(_) => panic!("a wrong signature is accepted"),
        Err(Rejection::BadSignature) => {}
        Err(_) => return,
    }
    let signature = KEY.sign(&SystemRandom::new(), &document.signed_bytes).unwrap();
    let Ok(attested) = roots.verify(&sign1(payload, signature.as_ref()), now) else { return };

    assert!(document.timestamp_ms.abs_diff(now.0) <= 5 * 60 * 1000);
    assert!(!attested.module_id.is_empty() && !attested.pcrs.is_empty());
    assert!(attested.pcrs.iter().all(|(index, value)| *index < 32 && value.len() >= 32));
    for (name, _) in &attested.condition_keys {
        assert_eq!(name.contains("NitroTPM"), attested.is_tpm, "{name}");
    }
    attested.recipient_key.encrypt(b"a data key").expect("an accepted key encrypts");
});

/// COSE_Sign1 with ES384.
fn sign1(payload: &[u8], signature: &[u8]) -> Vec<u8> {
    let mut cbor = Encoder::new(b"\x84\x44\xa1\x01\x38\x22\xa0".to_vec());
    cbor.bytes(payload).unwrap().bytes(signature).unwrap();
    cbor.into_writer()
}
