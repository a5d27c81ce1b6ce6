use keystead_region::faults::Faults;
use serde_json::{Value, json};

use super::{add, list_as_json};

#[test]
fn faults_are_listed_as_they_were_added() {
    let added = [
        json!({ "operation": "Decrypt", "error": "ThrottlingException", "delay_ms": 0, "times": 2 }),
        json!({ "operation": "*", "error": null, "delay_ms": 300_000, "times": null }),
        json!({ "operation": "CreateUser", "error": null, "delay_ms": 1, "times": 1 }),
        json!({ "operation": "AssumeRole", "error": null, "delay_ms": 1, "times": 1 }),
    ];
    let faults = Faults::default();
    for fault in &added {
        add(&faults, fault.to_string().as_bytes()).unwrap();
    }
    let listed: Value = serde_json::from_str(&list_as_json(&faults)).unwrap();
    assert_eq!(listed, json!({ "faults": added }));
}

#[test]
fn a_fault_with_a_typo_or_without_effect_is_refused() {
    let bodies = [
        "",
        r#"{"delay_ms":1}"#,
        r#"{"operation":"Decrypt"}"#,
        r#"{"operation":"decrypt","delay_ms":1}"#,
        r#"{"operation":"Decrypt","error":"Throttled"}"#,
        r#"{"operation":"Decrypt","delay_ms":300001}"#,
        r#"{"operation":"Decrypt","delay_ms":-1}"#,
        r#"{"operation":"Decrypt","delay_ms":1,"times":0}"#,
        r#"{"operation":"Decrypt","delay_ms":1,"count":1}"#,
    ];
    let faults = Faults::default();
    for body in bodies {
        assert!(add(&faults, body.as_bytes()).is_err(), "{body}");
    }
    assert!(faults.lock().is_empty());
}

#[test]
fn a_node_keeps_at_most_1000_faults() {
    let faults = Faults::default();
    let accepted = (0..1001).filter(|_| add(&faults, br#"{"operation":"*","delay_ms":1}"#).is_ok());
    assert_eq!(accepted.count(), 1000);
}
