//! Tests the form of attestation documents, with CBOR that is written by hand after RFC 8949.

use keystead_types::UnixMillis;

use crate::document::UnverifiedDocument;
use crate::{Rejection, TrustedCas, pcr_conditions};

const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const NULL: u8 = 0xF6;
const BREAK: u8 = 0xFF;
const ES384: &[u8] = &[0xA1, 0x01, 0x38, 0x22];

type Field = (&'static str, Vec<u8>);

fn head(major_type: u8, length: usize) -> Vec<u8> {
    let length = u16::try_from(length).unwrap().to_be_bytes();
    match length {
        [0, low @ 0..24] => vec![major_type << 5 | low],
        [0, low] => vec![major_type << 5 | 24, low],
        [high, low] => vec![major_type << 5 | 25, high, low],
    }
}

fn bytes(content: &[u8]) -> Vec<u8> {
    [&head(BYTES, content.len()), content].concat()
}

fn text(content: &str) -> Vec<u8> {
    [&head(TEXT, content.len()), content.as_bytes()].concat()
}

/// Takes the index and the length of each register.
fn pcrs(registers: &[(usize, usize)]) -> Vec<u8> {
    let mut map = head(MAP, registers.len());
    for &(index, length) in registers {
        map.extend(head(0, index));
        map.extend(bytes(&vec![0xAB; length]));
    }
    map
}

fn cabundle(count: usize) -> Vec<u8> {
    [head(ARRAY, count), bytes(b"ca").repeat(count)].concat()
}

fn fields() -> Vec<Field> {
    vec![
        ("module_id", text("i-1-enc2")),
        ("digest", text("SHA384")),
        ("timestamp", head(0, 1000)),
        ("pcrs", pcrs(&[(0, 48)])),
        ("certificate", bytes(b"leaf")),
        ("cabundle", cabundle(2)),
        ("public_key", bytes(b"key")),
        ("nonce", vec![NULL]),
    ]
}

fn without(name: &str) -> Vec<Field> {
    fields().into_iter().filter(|field| field.0 != name).collect()
}

fn with(name: &'static str, value: Vec<u8>) -> Vec<Field> {
    [without(name), vec![(name, value)]].concat()
}

fn payload(fields: &[Field]) -> Vec<u8> {
    let mut map = head(MAP, fields.len());
    for (name, value) in fields {
        map.extend(text(name));
        map.extend(value);
    }
    map
}

fn indefinite(definite: &[u8]) -> Vec<u8> {
    [&[definite[0] | 31], &definite[1..], &[BREAK]].concat()
}

fn indefinite_payload() -> Vec<u8> {
    let mut fields = fields();
    for (name, value) in &mut fields {
        if matches!(*name, "pcrs" | "cabundle") {
            *value = indefinite(value);
        }
    }
    indefinite(&payload(&fields))
}

fn sign1(payload: &[u8]) -> Vec<u8> {
    [head(ARRAY, 4), bytes(ES384), head(MAP, 0), bytes(payload), bytes(b"signature")].concat()
}

fn document(fields: &[Field]) -> Vec<u8> {
    sign1(&payload(fields))
}

fn rejection(document: &[u8]) -> Rejection {
    TrustedCas(Vec::new()).verify(document, UnixMillis(1000)).err().unwrap()
}

fn is_malformed(document: &[u8]) -> bool {
    matches!(rejection(document), Rejection::Malformed(_))
}

#[test]
fn definite_and_indefinite_lengths_give_the_same_fields() {
    for payload in [payload(&fields()), indefinite_payload()] {
        let encoded = sign1(&payload);
        let parsed = UnverifiedDocument::parse(&encoded).unwrap();
        assert_eq!(parsed.module_id, "i-1-enc2");
        assert_eq!(parsed.timestamp_ms, 1000);
        assert_eq!(parsed.pcrs, [(0, vec![0xAB; 48])].into());
        assert_eq!(parsed.certificate, b"leaf");
        assert_eq!(parsed.cabundle, [b"ca", b"ca"]);
        assert_eq!(parsed.public_key, b"key");
        assert_eq!(parsed.signature, b"signature");
    }
}

#[test]
fn the_signature_covers_the_sig_structure_of_rfc_9052() {
    let payload = payload(&fields());
    let expected = [head(ARRAY, 4), text("Signature1"), bytes(ES384), bytes(&[]), bytes(&payload)];
    let encoded = sign1(&payload);
    assert_eq!(UnverifiedDocument::parse(&encoded).unwrap().signed_bytes, expected.concat());
}

#[test]
fn a_well_formed_document_without_a_trusted_ca_is_untrusted() {
    let cases = [
        ("the tag of COSE_Sign1", [vec![0xD2], document(&fields())].concat()),
        ("a null public key", document(&with("public_key", vec![NULL]))),
        ("an unknown field", document(&with("future", cabundle(3)))),
        ("one certificate", document(&with("cabundle", cabundle(1)))),
        ("seven certificates", document(&with("cabundle", cabundle(7)))),
        ("each size of a PCR", document(&with("pcrs", pcrs(&[(0, 32), (1, 48), (31, 64)])))),
    ];
    for (case, document) in cases {
        assert!(matches!(rejection(&document), Rejection::Untrusted), "{case}");
    }
}

#[test]
fn a_wrong_envelope_is_malformed() {
    let payload = payload(&fields());
    let valid = sign1(&payload);
    let replace = |at: usize, new: &[u8]| [&valid[..at], new, &valid[at + 1..]].concat();
    let cases = [
        ("the tag of COSE_Mac0", [&[0xD1], &valid[..]].concat()),
        ("three elements", replace(0, &[0x83])),
        ("a map", replace(0, &[0xA4])),
        ("ES512", replace(5, &[0x23])),
        ("an unprotected header", replace(6, &[0xA1, 0x04, 0x40])),
        ("a byte after the signature", [&valid[..], &[0]].concat()),
        ("a byte after the payload", sign1(&[&payload[..], &[0]].concat())),
    ];
    for (case, document) in cases {
        assert!(is_malformed(&document), "{case}");
    }
}

#[test]
fn a_missing_repeated_or_wrong_field_is_malformed() {
    let cases = [
        ("no digest", without("digest")),
        ("no module id", without("module_id")),
        ("no PCRs", without("pcrs")),
        ("no bundle", without("cabundle")),
        ("a field twice", [fields(), vec![("public_key", bytes(b"other"))]].concat()),
        ("both kinds of PCRs", with("nitrotpm_pcrs", pcrs(&[(1, 48)]))),
        ("another digest", with("digest", text("SHA256"))),
        ("a module id in bytes", with("module_id", bytes(b"i-1"))),
        ("a negative timestamp", with("timestamp", head(1, 5))),
        ("a public key in text", with("public_key", text("key"))),
        ("an empty bundle", with("cabundle", cabundle(0))),
        ("eight certificates", with("cabundle", cabundle(8))),
        (
            "a bundle that claims 2^64 - 1 items",
            with("cabundle", [&[0x9B][..], &[0xFF; 8]].concat()),
        ),
        ("PCR 32", with("pcrs", pcrs(&[(32, 48)]))),
        ("a PCR of 47 bytes", with("pcrs", pcrs(&[(0, 47)]))),
        ("a PCR twice", with("pcrs", pcrs(&[(0, 48), (0, 48)]))),
    ];
    for (case, fields) in cases {
        assert!(is_malformed(&document(&fields)), "{case}");
    }
}

#[test]
fn a_payload_may_have_16384_bytes_and_no_more() {
    let padded = |padding: usize| payload(&with("user_data", bytes(&vec![0; padding])));
    let room = 16_384 - (padded(1000).len() - 1000);
    assert!(!is_malformed(&sign1(&padded(room))));
    assert!(is_malformed(&sign1(&padded(room + 1))));
}

#[test]
fn a_document_or_payload_that_is_cut_at_any_byte_is_malformed() {
    for payload in [payload(&fields()), indefinite_payload()] {
        let whole = sign1(&payload);
        for length in 0..whole.len() {
            assert!(is_malformed(&whole[..length]), "{length} bytes of the document");
        }
        for length in 0..payload.len() {
            assert!(is_malformed(&sign1(&payload[..length])), "{length} bytes of the payload");
        }
    }
}

#[test]
fn enclaves_and_tpms_have_different_condition_keys() {
    let cases = [
        ("pcrs", vec!["PCR0", "PCR8", "ImageSha384"]),
        ("nitrotpm_pcrs", vec!["NitroTPMPCR0", "NitroTPMPCR8"]),
    ];
    for (field, names) in cases {
        let encoded =
            document(&[without("pcrs"), vec![(field, pcrs(&[(0, 48), (8, 48)]))]].concat());
        let condition = |name| (format!("kms:RecipientAttestation:{name}"), "ab".repeat(48));
        let expected: Vec<_> = names.into_iter().map(condition).collect();
        assert_eq!(pcr_conditions(&UnverifiedDocument::parse(&encoded).unwrap()), expected);
    }
}
