use serde_json::{Value, json};

use super::{DAY_SECONDS, SourceKey, lacks_traits, of_addition, of_rotation, of_settings};

const AES: &str = "aes256-gcm96";

fn key(key_type: &str, settings: Value) -> SourceKey {
    SourceKey {
        key_type: key_type.into(),
        versions: [(1, 101), (2, 102), (3, 103)].into(),
        settings,
    }
}

#[test]
fn a_rotation_period_gets_a_note_only_if_it_changes() {
    let cases = [
        (AES, 0, 0),
        (AES, 30 * DAY_SECONDS, 30),
        (AES, 3600, 1),
        (AES, 30 * DAY_SECONDS + 1, 30),
        (AES, 3000 * DAY_SECONDS, 2560),
        ("ed25519", DAY_SECONDS, 0),
    ];
    for (key_type, seconds, days_here) in cases {
        let key = key(key_type, json!({ "auto_rotate_period": seconds }));
        assert_eq!(key.usable_rotation_seconds(), days_here * DAY_SECONDS);
        assert_eq!(of_rotation(&key).is_some(), seconds != days_here * DAY_SECONDS, "{seconds}");
    }
}

#[test]
fn a_copy_lacks_traits_if_any_of_them_differs() {
    let source = key(AES, json!({ "derived": true, "convergent_encryption": true }));
    let complete = json!({ "type": AES, "derived": true, "convergent_encryption": true });
    assert!(!lacks_traits(&source, &complete, false));
    assert!(lacks_traits(&source, &complete, true));
    for name in ["type", "derived", "convergent_encryption"] {
        let mut here = complete.clone();
        here[name] = Value::Null;
        assert!(lacks_traits(&source, &here, false), "{name}");
    }
    assert!(!lacks_traits(&key(AES, json!({})), &json!({ "type": AES }), true));
}

#[test]
fn only_settings_that_the_source_names_can_differ() {
    let source = key(AES, json!({ "deletion_allowed": true, "min_decryption_version": 1 }));
    let here =
        json!({ "deletion_allowed": false, "min_decryption_version": 1, "auto_rotate_period": 0 });
    let notes = of_settings(&source, &here);
    assert!(matches!(&notes[..], [note] if note.contains("deletion_allowed")), "{notes:?}");
}

#[test]
fn added_versions_move_a_minimum_that_names_a_version_made_here() {
    let source = key(AES, json!({}));
    let notes = |migrated: &[u32], minimum: u32| {
        let here = json!({ "migrated_versions": migrated, "min_decryption_version": minimum });
        of_addition(&source, &here).join("; ")
    };
    assert_eq!(notes(&[1, 2, 3], 4), "");
    assert!(notes(&[1], 2).contains("min_decryption_version becomes 4"));
    assert!(!notes(&[1], 1).contains("min_decryption_version"));
    assert!(!notes(&[], 1).contains("min_decryption_version"));
}
