//! All tests of a process share the registered secrets, so each test has values of its own.

use super::{has_pem, looks_like_key, redact_text, register_passwords, register_secret};

const PEM: &str = "-----BEGIN TEST-----\nc2VjcmV0+/==\n-----END TEST-----";
const ENCODED_PEM: &str = "LS0tLS1CRUdJTiBURVNULS0tLS0K\nYzJWamNtVjA=";
const KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

#[test]
fn pem_is_redacted_and_the_text_around_it_stays() {
    let with_headers = "-----BEGIN TEST-----\nProc-Type: 4,ENCRYPTED\n\nc2Vj\n-----END TEST-----";
    for pem in [PEM, &PEM.replace('\n', "\r\n"), &PEM.replace('\n', " "), with_headers, ENCODED_PEM]
    {
        assert!(has_pem(pem), "{pem}");
        let text = format!("read {pem}: no file {pem} here");
        assert_eq!(redact_text(&text), "read (redacted): no file (redacted) here");
    }
}

#[test]
fn pem_that_is_cut_anywhere_is_redacted_and_json_stays_valid() {
    for length in "-----BEGIN".len()..=PEM.len() {
        let escaped = PEM[..length].replace('\n', r"\n");
        let line = format!(r#"{{"error":"read \"{escaped}\"","file":"{escaped}","code":2}}"#);
        assert_eq!(
            redact_text(&line),
            r#"{"error":"read \"(redacted)\"","file":"(redacted)","code":2}"#
        );
    }
}

#[test]
fn the_bytes_that_a_pem_parser_quotes_are_redacted() {
    for start in ["illegal section start", "missing section end marker"] {
        assert_eq!(redact_text(&format!("read: {start}: [77, 73, 9].")), "read: (redacted).");
    }
}

#[test]
fn a_text_without_secrets_stays_as_it_is() {
    for text in ["", "read /etc/größe.pem: no such file\n", "----- BEGIN", "-----END TEST-----"] {
        assert!(!has_pem(text), "{text}");
        assert_eq!(redact_text(text), text);
    }
}

#[test]
fn a_registered_secret_is_redacted_plain_quoted_and_in_json() {
    let secret = "open\"sesame\\\n";
    assert_eq!(redact_text(secret), secret);
    register_secret(secret);
    let cases = [
        (secret, "(redacted)"),
        (r#"read "open\"sesame\\\n""#, r#"read "(redacted)""#),
        (r#"{"error":"read \"open\\\"sesame\\\\\\n\""}"#, r#"{"error":"read \"(redacted)\""}"#),
    ];
    for (text, expected) in cases {
        assert_eq!(redact_text(text), expected);
    }
}

#[test]
fn the_passwords_of_urls_are_redacted_and_their_hosts_stay() {
    let urls = "https://ann:p@ss@a.example,https://bob:word@b.example,https://eve@c.example:9470";
    register_passwords(urls);
    assert_eq!(
        redact_text(urls),
        "https://(redacted)a.example,https://(redacted)b.example,https://eve@c.example:9470"
    );
}

#[test]
fn keys_are_told_from_names() {
    let folder = tempfile::tempdir().unwrap();
    let cases = [
        (KEY.to_owned(), true),
        (KEY[..40].to_owned(), true),
        (format!("/{KEY}"), true),
        (KEY[..39].to_owned(), false),
        (KEY.to_lowercase(), false),
        (format!("https://kms.example/{KEY}"), false),
        (format!("arn:aws:kms:eu-west-1:111122223333:alias/{KEY}"), false),
        (format!("{}/new/{KEY}", folder.path().display()), false),
    ];
    for (text, expected) in cases {
        assert_eq!(looks_like_key(&text), expected, "{text}");
    }
}
