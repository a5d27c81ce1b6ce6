//! Sends the transit API the requests that it must refuse.
#![allow(clippy::unwrap_used)]

use keystead_api::kms::ListKeysRequest;
use keystead_crypto::bearer_token;
use keystead_kms::operations::list_keys::ListKeys;
use keystead_region::region::RequestSettings;
use keystead_transit::{Mounts, Services};
use serde_json::{Value, json};

use crate::fixture::{Fixture, request_context};

const DATA: &str = "dGhlIGRhdGE=";
const MAX_PLAINTEXT_BYTES: usize = 640 << 10;

/// Sends a request as the owner of the mount, and returns the status and the body of the reply.
async fn send(fixture: &Fixture, method: &str, path: &str, body: &Value) -> (u16, Value) {
    let Fixture { owner, region: served, .. } = fixture;
    let token = bearer_token::of_access_key(owner.access_key_id.as_str(), &owner.secret);
    let request = http::Request::builder().method(method).uri(format!("/v1/transit/{path}"));
    let (head, ()) = request.header("x-vault-token", token).body(()).unwrap().into_parts();
    let services = Services {
        kms: &served.kms,
        region: &served.server,
        audit: &served.audit,
        mounts: &Mounts::of_account("111111111111".parse().unwrap()),
        certificate: None,
        reserve: &|_| Ok(()),
    };
    let (body, mut context) = (Ok(body.to_string().into()), request_context(owner));
    let reply = Box::pin(keystead_transit::serve(services, &head, body, &mut context)).await;
    (reply.status, serde_json::from_slice(&reply.body).unwrap_or_default())
}

#[tokio::test]
async fn a_refusal_names_its_cause_and_changes_nothing() {
    let fixture = Fixture::new(RequestSettings::default(), Vec::new()).await;
    assert_eq!(send(&fixture, "POST", "keys/old", &json!({})).await.0, 200);
    let state = async || {
        let owner = request_context(&fixture.owner);
        let keys = fixture.region.kms.invoke::<ListKeys>(&owner, ListKeysRequest::default()).await;
        let (status, mut key) = send(&fixture, "GET", "keys/old", &json!({})).await;
        assert_eq!(status, 200);
        (keys.result.unwrap(), key["data"].take())
    };
    let before = state().await;

    let item = json!({"plaintext": DATA});
    // In base64, this is one byte more than the limit.
    let too_long = "AAAA".repeat(MAX_PLAINTEXT_BYTES / 3) + "AAA=";
    for (path, body, cause) in [
        ("export/encryption-key/old", json!({}), "never leaves"),
        ("backup/old", json!({}), "never leaves"),
        ("keys/new", json!({"exportable": true}), "never leaves"),
        ("keys/new", json!({"convergent_encryption": "true"}), "random salt"),
        ("keys/new", json!({"auto_rotate_period": "12h"}), "1 to 2560"),
        (
            "keys/old/config",
            json!({"deletion_allowed": true, "min_decryption_version": 2}),
            "1 to 1",
        ),
        ("keys/old/trim", json!({}), "min_decryption_version"),
        ("encrypt/new", json!({"plaintext": DATA, "type": "ed25519"}), "not found"),
        ("encrypt/old", json!({"plaintext": DATA, "nonce": DATA}), "nonce"),
        ("encrypt/old", json!({"plaintext": DATA, "key_version": 2}), "latest"),
        ("encrypt/old", json!({"batch_input": [item], "context": DATA}), "each item"),
        ("encrypt/old", json!({"batch_input": vec![&item; 1001]}), "1 to 1000"),
        ("encrypt/old", json!({"plaintext": too_long}), "more than 655360"),
        ("encrypt/old", json!({"plaintext": vec![0; 20_000]}), "10000 values"),
    ] {
        let (status, reply) = send(&fixture, "POST", path, &body).await;
        assert_eq!(status, 400, "{path}: {cause}");
        assert!(reply["errors"][0].as_str().unwrap().contains(cause), "{path}: {reply}");
        assert_eq!(state().await, before, "{path}: {cause}");
    }
}

#[tokio::test]
async fn an_older_version_encrypts_unless_it_is_below_a_minimum() {
    let fixture = Fixture::new(RequestSettings::default(), Vec::new()).await;
    let post = async |path: &str, body: Value| send(&fixture, "POST", path, &body).await;
    for path in ["keys/old", "keys/old/rotate"] {
        assert_eq!(post(path, json!({})).await.0, 200);
    }
    let request = json!({"plaintext": DATA, "key_version": 1});
    assert_eq!(post("encrypt/old", request.clone()).await.1["data"]["key_version"], 1);
    let record = fixture.events().into_iter().find(|event| event["eventName"] == "Encrypt");
    assert!(record.unwrap()["additionalEventData"]["keyMaterialId"].is_string());

    for minimum in ["min_encryption_version", "min_decryption_version"] {
        assert!(post("keys/old/config", json!({minimum: 2})).await.0 < 300);
        let (status, reply) = post("encrypt/old", request.clone()).await;
        assert_eq!(status, 400);
        assert!(reply["errors"][0].as_str().unwrap().contains(minimum), "{reply}");
    }
}
