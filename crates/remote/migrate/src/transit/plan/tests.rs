use serde_json::{Value, json};

use super::{Action, SourceKey, compare, foreign_versions_note, obstacle};

const AES: &str = "aes256-gcm96";

/// Version N was created at the time 100 + N.
fn key(key_type: &str, numbers: impl IntoIterator<Item = u32>, settings: Value) -> SourceKey {
    let versions = numbers.into_iter().map(|number| (number, 100 + u64::from(number))).collect();
    SourceKey { key_type: key_type.into(), versions, settings }
}

#[test]
fn a_key_that_cannot_move_is_skipped_unreadable_or_refused() {
    let derived = |kdf| json!({ "derived": true, "kdf": kdf });
    let range = |first: u32| json!({ "min_decryption_version": first, "latest_version": 3 });
    let cases = [
        (key(AES, [1], derived("hkdf_sha256")), None),
        (key(AES, 2..=3, range(2)), None),
        (key(AES, 1..=1000, json!({})), None),
        (key(AES, [1_000_000_000], json!({})), None),
        (key("ed25519", 1..=500, json!({})), None),
        (key("hmac", [1], json!({})), Some("skip")),
        (key("ed25519", [1], derived("hkdf_sha256")), Some("skip")),
        (key(AES, [], json!({})), Some("skip")),
        (key(AES, [1], json!({ "soft_deleted": true })), Some("skip")),
        (key(AES, [1, 3], range(0)), Some("unreadable")),
        (key(AES, [1], derived("hmac-sha256-counter")), Some("refused")),
        (key(AES, [1], json!({ "convergent_encryption_version": 1 })), Some("refused")),
        (key(AES, 1..=1001, json!({})), Some("refused")),
        (key(AES, [1_000_000_001], json!({})), Some("refused")),
        (key("ed25519", 1..=501, json!({})), Some("refused")),
    ];
    for (row, (key, expected)) in cases.into_iter().enumerate() {
        assert_eq!(obstacle(&key).map(|decision| decision.0.name()), expected, "row {row}");
    }
}

#[test]
fn an_encryption_key_here_gets_versions_unless_it_is_another_key() {
    let cases = [
        (json!({ "migrated_versions": [1, 2], "keys": { "1": 101, "2": 102 } }), Action::Keep),
        (json!({ "migrated_versions": [1], "keys": { "1": 101, "2": 900 } }), Action::Add),
        (json!({ "migrated_versions": [7], "keys": { "7": 900 } }), Action::Add),
        (json!({ "keys": { "1": 900 } }), Action::Add),
        (json!({ "migrated_versions": [1, 2], "keys": { "1": 101, "2": 900 } }), Action::Refused),
        (json!({ "imported_key": true }), Action::Refused),
        (json!({ "soft_deleted": true }), Action::Refused),
    ];
    let source = key(AES, 1..=2, json!({}));
    for (mut here, expected) in cases {
        assert_eq!(compare(&source, &here).0.name(), "refused", "without encryption: {here}");
        here["supports_encryption"] = true.into();
        assert_eq!(compare(&source, &here).0.name(), expected.name(), "{here}");
    }
}

#[test]
fn a_signing_key_here_gets_no_version_whose_number_it_has_used() {
    let cases = [
        ("ed25519", json!([1]), json!({ "1": 101 }), "add"),
        ("ed25519", json!([1]), json!({ "1": 101, "2": 900 }), "refused"),
        ("ed25519", json!([1, 2]), json!({ "1": 101, "2": 102, "3": 900 }), "keep"),
        ("ecdsa-p256", json!([1]), json!({ "1": 101 }), "refused"),
    ];
    let source = key("ed25519", 1..=2, json!({}));
    for (kind, migrated, keys, expected) in cases {
        let here = json!({ "type": kind, "imported_key": true, "migrated_versions": migrated, "keys": keys });
        assert_eq!(compare(&source, &here).0.name(), expected, "{here}");
    }
}

#[test]
fn only_foreign_versions_that_still_decrypt_are_named() {
    let source = key(AES, [3], json!({}));
    let mut here = json!({
        "migrated_versions": [1, 2, 3, 4, 5],
        "retired_versions": [4],
        "min_decryption_version": 2,
    });
    assert!(foreign_versions_note(&source, &here).unwrap().contains("(2, 5)"));
    here["retired_versions"] = json!([2, 4, 5]);
    assert_eq!(foreign_versions_note(&source, &here), None);
}
