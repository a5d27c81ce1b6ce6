//! Vault's routes for mounts, batches, signatures and the versions of a KV path.
#![allow(clippy::unwrap_used)]

use keystead_review_api::stored_keys::CHANGE_SERVICE;
use serde_json::{Value, json};

use crate::endpoint::Endpoint;

const DATA: &str = "dGhlIGRhdGE=";

#[tokio::test(flavor = "multi_thread")]
async fn a_mount_is_declared_and_tuned_and_can_be_removed_only_without_keys() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let mount = json!({"type": "transit", "description": "Payments"});
    owner.vault("POST", "sys/mounts/pay", mount.clone()).await.ok();
    assert_eq!(owner.vault("POST", "sys/mounts/pay", mount).await.status, 400);
    owner.vault("POST", "sys/mounts/pay/tune", json!({"max_lease_ttl": "2h"})).await.ok();
    let tuning = owner.vault("GET", "sys/mounts/pay/tune", json!({})).await.ok();
    assert_eq!(tuning["data"]["max_lease_ttl"], 7200);
    assert_eq!(tuning["data"]["description"], "Payments");
    let mounts = owner.vault("GET", "sys/mounts", json!({})).await.ok();
    assert_eq!(mounts["data"]["pay/"]["type"], "transit");
    owner.vault("POST", "pay/keys/cards", json!({})).await.ok();

    assert_eq!(owner.vault("DELETE", "sys/mounts/pay", json!({})).await.status, 400);
    owner.kms("DeleteAlias", json!({"AliasName": "alias/pay/cards"})).await.ok();
    owner.vault("DELETE", "sys/mounts/pay", json!({})).await.ok();
    assert_eq!(owner.vault("GET", "sys/mounts/pay", json!({})).await.status, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_change_of_a_mount_changes_nothing() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let user = endpoint.user("alice", &["kms:ListAliases", "kms:CreateKey"]).await;
    let alias = json!({"AliasName": "alias/taken/key", "TargetKeyId": endpoint.fixture.key});
    owner.kms("CreateAlias", alias).await.ok();
    let transit = json!({"type": "transit"});
    let before = endpoint.log_index();
    for (method, path, input) in [
        ("POST", "new", json!({"type": "pki"})),
        ("POST", "new", json!({"type": "transit", "seal_wrap": true})),
        ("POST", "new", json!({"type": "transit", "description": "x".repeat(1025)})),
        ("POST", "new", json!({"type": "transit", "config": {"max_lease_ttl": "soon"}})),
        ("POST", "new/below", transit.clone()),
        ("POST", "sys", transit.clone()),
        ("POST", "taken", transit.clone()),
        ("POST", "missing/tune", json!({"description": "x"})),
        ("DELETE", "transit", json!({})),
    ] {
        let reply = owner.vault(method, &format!("sys/mounts/{path}"), input.clone()).await;
        assert_eq!(reply.status, 400, "{method} {path} {input}");
    }
    for client in [user, endpoint.stranger()] {
        assert_eq!(client.vault("POST", "sys/mounts/new", transit.clone()).await.status, 403);
    }
    assert_eq!(endpoint.log_index(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_item_of_a_batch_leaves_the_others_in_their_places() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    owner.vault("POST", "transit/keys/app", json!({})).await.ok();
    let output = owner.vault("POST", "transit/encrypt/app", json!({"plaintext": DATA})).await.ok();
    let good = json!({"ciphertext": output["data"]["ciphertext"], "reference": "good"});
    let bad = json!({"ciphertext": "vault:v1:AAAA", "reference": "bad"});
    for (input, status) in [
        (json!({"batch_input": [good, good]}), 200),
        (json!({"batch_input": [bad, good, bad]}), 400),
        (json!({"batch_input": [good, bad], "partial_failure_response_code": 207}), 207),
        (json!({"batch_input": [bad, bad], "partial_failure_response_code": 207}), 400),
    ] {
        let reply = owner.vault("POST", "transit/decrypt/app", input.clone()).await;
        assert_eq!(reply.status, status, "{input}");
        for (index, item) in input["batch_input"].as_array().unwrap().iter().enumerate() {
            let result = &reply.body["data"]["batch_results"][index];
            assert_eq!(result["reference"], item["reference"]);
            assert_eq!(result["plaintext"] == DATA, *item == good, "{result}");
            assert_eq!(result["error"].is_string(), *item == bad, "{result}");
        }
    }
    let unprivileged = endpoint.user("unprivileged", &[]).await;
    let reply =
        unprivileged.vault("POST", "transit/decrypt/app", json!({"batch_input": [good]})).await;
    assert_eq!(reply.status, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signature_is_valid_only_for_its_input_and_its_hash() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    owner.vault("POST", "transit/keys/app", json!({"type": "ecdsa-p256"})).await.ok();
    for (option, value) in [
        ("hash_algorithm", "sha2-224"),
        ("hash_algorithm", "sha2-512"),
        ("marshaling_algorithm", "jws"),
    ] {
        let mut input = json!({"input": DATA, option: value});
        let output = owner.vault("POST", "transit/sign/app", input.clone()).await.ok();
        input["signature"] = output["data"]["signature"].clone();
        for (member, text, is_valid) in
            [("input", DATA, true), ("input", "AAAA", false), ("hash_algorithm", "sha2-384", false)]
        {
            let mut input = input.clone();
            input[member] = text.into();
            let output = owner.vault("POST", "transit/verify/app", input.clone()).await.ok();
            assert_eq!(output["data"]["valid"], is_valid, "{input}");
        }
    }
    for input in [
        json!({"input": DATA, "marshaling_algorithm": "raw"}),
        json!({"input": DATA, "signature_algorithm": "oaep"}),
        json!({"input": DATA, "salt_length": "long"}),
        json!({"input": DATA, "hash_algorithm": "md5"}),
        json!({"input": DATA, "prehashed": true}),
        json!({"input": DATA, "signature_context": DATA}),
    ] {
        assert_eq!(
            owner.vault("POST", "transit/sign/app", input.clone()).await.status,
            400,
            "{input}"
        );
    }
}

/// The mount `kv` has the path `db/key`, whose versions 1 and 2 hold their own numbers.
async fn start_with_two_versions() -> Endpoint {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let mount = json!({"Name": "kv", "KeyArn": endpoint.fixture.key});
    owner.call(&CHANGE_SERVICE, "CreateKvMount", &mount).await.ok();
    for number in [1, 2] {
        owner.vault("POST", "kv/data/db/key", json!({"data": {"number": number}})).await.ok();
    }
    endpoint
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_version_shows_only_its_metadata_until_it_is_undeleted() {
    let endpoint = start_with_two_versions().await;
    let owner = endpoint.owner();
    let read = async |path: &str| owner.vault("GET", path, json!({})).await;
    owner.vault("DELETE", "kv/data/db/key", json!({})).await.ok();
    let hidden = read("kv/data/db/key").await;
    assert_eq!(hidden.status, 404);
    assert_eq!(hidden.body["data"]["data"], Value::Null);
    assert_eq!(hidden.body["data"]["metadata"]["version"], 2);
    assert_eq!(read("kv/data/db/key?version=1").await.ok()["data"]["data"]["number"], 1);
    let metadata = read("kv/metadata/db/key").await.ok();
    assert_eq!(metadata["data"]["current_version"], 2);
    assert_eq!(metadata["data"]["versions"]["1"]["deletion_time"], "");
    assert!(!metadata["data"]["versions"]["2"]["deletion_time"].as_str().unwrap().is_empty());
    assert_eq!(read("kv/metadata?list=true").await.ok()["data"]["keys"], json!(["db/"]));

    owner.vault("POST", "kv/undelete/db/key", json!({"versions": [2, 9]})).await.ok();
    assert_eq!(read("kv/data/db/key").await.ok()["data"]["data"]["number"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_deletion_of_a_path_also_covers_its_destroyed_and_erased_versions() {
    let endpoint = start_with_two_versions().await;
    let owner = endpoint.owner();
    let send = async |method: &str, path: &str, input| owner.vault(method, path, input).await;
    let first_write = json!({"data": {}, "options": {"cas": 0}});
    let destroyer = endpoint.user("destroyer", &["kms:DestroyStoredKey"]).await;
    let erased = json!({"version": 3, "created_time": "2020-01-01T00:00:00Z", "destroyed": true});
    send("POST", "kv/migration/gone", erased).await.ok();
    let oldest = json!({"KeyArn": endpoint.fixture.key, "Id": "db/key?version=1"});
    owner.call(&CHANGE_SERVICE, "DestroyStoredKey", &oldest).await.ok();

    for (path, next_number) in [("gone", 4), ("db/key", 3)] {
        let data = format!("kv/data/{path}");
        let metadata = format!("kv/metadata/{path}");
        assert_eq!(send("POST", &data, first_write.clone()).await.status, 400);
        assert_eq!(destroyer.vault("DELETE", &metadata, json!({})).await.status, 204);
        assert_eq!(send("GET", &metadata, json!({})).await.status, 404);
        let written = send("POST", &data, first_write.clone()).await.ok();
        assert_eq!(written["data"]["version"], next_number);
    }
    let events = endpoint.fixture.events();
    let destructions = events.iter().filter(|event| event["eventName"] == "DestroyKvVersions");
    let ids = destructions.map(|event| &event["responseElements"]["otherStoredKeyIds"]);
    assert_eq!(Vec::from_iter(ids), [&json!(["db/key?version=2"])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_destruction_of_all_versions_by_an_operator_deletes_no_path() {
    let endpoint = start_with_two_versions().await;
    let owner = endpoint.owner();
    owner.vault("DELETE", "kv/metadata/db/key", json!({})).await.ok();
    for operation in ["RestoreStoredKey", "DestroyStoredKey"] {
        let latest = json!({"KeyArn": endpoint.fixture.key, "Id": "db/key?version=2"});
        owner.call(&CHANGE_SERVICE, operation, &latest).await.ok();
    }
    let first_write = json!({"data": {}, "options": {"cas": 0}});
    assert_eq!(owner.vault("POST", "kv/data/db/key", first_write).await.status, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_kv_request_changes_no_version() {
    let endpoint = start_with_two_versions().await;
    let owner = endpoint.owner();
    let unprivileged = endpoint.user("unprivileged", &[]).await;
    let before = owner.vault("GET", "kv/metadata/db/key", json!({})).await.ok();
    for (client, method, path, input, status) in [
        (&owner, "POST", "data/db/key", json!({"data": {"a": 1}, "options": {"cas": 1}}), 400),
        (&owner, "POST", "data/db/key", json!({}), 400),
        (&owner, "POST", "delete/db/key", json!({"versions": []}), 400),
        (&owner, "POST", "delete/db/key", json!({"versions": [1, "two"]}), 400),
        (&owner, "DELETE", "data/db/key?versions=1", json!({}), 412),
        (&owner, "POST", "destroy/db/key", json!({"versions": [1]}), 412),
        (&owner, "DELETE", "metadata/db/key/", json!({}), 412),
        (&owner, "POST", "data/db/%2e%2e/key", json!({"data": {}}), 412),
        (&owner, "GET", "data/db%252Fkey", json!({}), 400),
        (&owner, "GET", "metadata/db?scan=true", json!({}), 400),
        (&unprivileged, "DELETE", "metadata/db/key", json!({}), 403),
        (&unprivileged, "DELETE", "metadata/db/other", json!({}), 403),
        (&owner, "GET", "data/db/key?version=3", json!({}), 404),
        (&owner, "GET", "metadata/db/other", json!({}), 404),
        (&unprivileged, "GET", "data/db/key", json!({}), 403),
        (&unprivileged, "GET", "data/db/other", json!({}), 403),
        (&unprivileged, "GET", "metadata/db/key", json!({}), 403),
        (&unprivileged, "DELETE", "data/db/key", json!({}), 403),
    ] {
        let reply = client.vault(method, &format!("kv/{path}"), input.clone()).await;
        assert_eq!(reply.status, status, "{method} {path} {input}");
    }
    let after = owner.vault("GET", "kv/metadata/db/key", json!({})).await.ok();
    assert_eq!(after["data"], before["data"]);
}
