use keystead_crypto::digest::sha256;
use serde::Deserialize;
use serde::de::value::{Error, MapDeserializer, StrDeserializer};

use crate::{Blob, Ciphertext, ErrorName, ErrorResponse, is_key_id};

fn read_object<T: Deserialize<'static>>(members: &[(&str, &str)]) -> Result<T, Error> {
    T::deserialize(MapDeserializer::new(members.iter().copied()))
}

fn read_blob(text: &str) -> Result<Vec<u8>, Error> {
    Blob::deserialize(StrDeserializer::new(text)).map(|blob| blob.0)
}

#[test]
fn a_key_id_is_one_safe_segment_of_a_path() {
    for id in ["a", "Key_1.v-2", "...", &"a".repeat(128)] {
        assert!(is_key_id(id), "{id}");
    }
    for id in ["", ".", "..", "a/b", "a%2Fb", "a b", "a?b", "a\n", "é", &"a".repeat(129)] {
        assert!(!is_key_id(id), "{id:?}");
    }
}

#[test]
fn a_blob_is_standard_base64() {
    let cases: [(&str, &[u8]); 4] =
        [("", b""), ("Zg==", b"f"), ("Zm9vYmFy", b"foobar"), ("+/8=", &[0xFB, 0xFF])];
    for (text, bytes) in cases {
        assert_eq!(read_blob(text).unwrap(), bytes);
    }
}

#[test]
fn the_error_for_a_malformed_blob_does_not_depend_on_its_content() {
    let first = read_blob("!").unwrap_err();
    for text in ["Zg", "Zg=", "-_8=", "Zm9v\nYmFy", "Zh=="] {
        assert_eq!(read_blob(text).unwrap_err(), first, "{text:?}");
    }
}

#[test]
fn the_integrity_value_hashes_the_parts_in_the_order_of_the_specification() {
    let mut parts = Ciphertext {
        ciphertext: Blob(b"text ".into()),
        ciphertext_metadata: Some(Blob(b"metadata ".into())),
        initialization_vector: Blob(b"iv ".into()),
        authentication_tag: Blob(b"tag".into()),
    };
    assert_eq!(parts.integrity_value(b"aad "), sha256(b"aad metadata iv text tag"));
    parts.ciphertext_metadata = None;
    assert_eq!(parts.integrity_value(b""), sha256(b"iv text tag"));
}

#[test]
fn a_ciphertext_needs_each_member_except_its_metadata() {
    let members =
        [("ciphertext", "AQ=="), ("initializationVector", "Ag=="), ("authenticationTag", "Aw==")];
    let parts: Ciphertext = read_object(&members).unwrap();
    assert_eq!(parts.integrity_value(b""), sha256(&[2, 1, 3]));
    for missing in 0..members.len() {
        let mut rest = members.to_vec();
        rest.remove(missing);
        assert!(read_object::<Ciphertext>(&rest).is_err(), "{rest:?}");
    }
}

#[test]
fn the_error_message_of_a_proxy_is_never_taken_over() {
    let members = [("errorName", "AccessDeniedException"), ("errorMessage", "the plaintext")];
    let response: ErrorResponse = read_object(&members).unwrap();
    assert_eq!(response.error_name, ErrorName::AccessDeniedException);
    assert_eq!(response.error_message, "");
    assert!(read_object::<ErrorResponse>(&[("errorName", "the plaintext")]).is_err());
}

#[test]
fn each_error_has_the_status_of_the_specification_and_a_valid_message() {
    let cases = [
        ("ValidationException", 400),
        ("InvalidStateException", 400),
        ("InvalidCiphertextException", 400),
        ("InvalidKeyUsageException", 400),
        ("AuthenticationFailedException", 401),
        ("AccessDeniedException", 403),
        ("KeyNotFoundException", 404),
        ("InvalidUriPathException", 404),
        ("ThrottlingException", 429),
        ("InternalException", 500),
        ("UnsupportedOperationException", 501),
        ("DependencyTimeoutException", 503),
    ];
    for (name, status) in cases {
        let error = read_object::<ErrorResponse>(&[("errorName", name)]).unwrap().error_name;
        assert_eq!(error.status(), status, "{name}");
        let message = ErrorResponse::from(error).error_message;
        assert!((1..512).contains(&message.len()), "{name}");
        assert!(message.bytes().all(|byte| matches!(byte, b' '..=b'~')), "{name}");
    }
}
